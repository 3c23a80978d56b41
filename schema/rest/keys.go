package rest

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/gregor-broker/gregor/schema/registry"
)

const (
	keksPath = "dek-registry/v1/keks"
	kekPath  = keksPath + "/{kek}"
	dekPath  = kekPath + "/deks/{subject}"
)

// keyRoutes serve the keys of serializers that encrypt. Producers may make keys but not delete
// them, since records cannot be read without.
var keyRoutes = []route{
	{"GET", keksPath, read, someSubjects, onKeys(listKEKs)},
	{"POST", keksPath, write, wholeRegistry, onKeys(createKEK)},
	{"GET", kekPath, read, someSubjects, onKeys(getKEK)},
	{"PUT", kekPath, configure, wholeRegistry, onKeys(updateKEK)},
	{"DELETE", kekPath, configure, wholeRegistry, onKeys(removeKey)},
	{"POST", kekPath + "/undelete", configure, wholeRegistry, onKeys(removeKey)},
	{"GET", kekPath + "/deks", read, someSubjects, onKeys(listDEKSubjects)},
	{"POST", kekPath + "/deks", write, someSubjects, onKeys(createDEK)},
	{"POST", dekPath, write, oneSubject, onKeys(createDEK)},
	{"GET", dekPath, read, oneSubject, onKeys(getDEK)},
	{"DELETE", dekPath, configure, wholeRegistry, onKeys(removeKey)},
	{"POST", dekPath + "/undelete", configure, wholeRegistry, onKeys(removeKey)},
	{"GET", dekPath + "/versions", read, oneSubject, onKeys(listDEKVersions)},
	{"GET", dekPath + "/versions/{version}", read, oneSubject, onKeys(getDEK)},
	{"DELETE", dekPath + "/versions/{version}", configure, wholeRegistry, onKeys(removeKey)},
	{"POST", dekPath + "/versions/{version}/undelete", configure, wholeRegistry, onKeys(removeKey)},
}

// endangersKeys says that a route can make records unreadable for good. Where Kafka's clients log in,
// it needs a login even without an authorizer.
func (r *route) endangersKeys() bool {
	return r.needs == configure && strings.HasPrefix(r.path, keksPath)
}

// mostKeyBytes bounds a request about a key, which is decoded while the state waits.
const mostKeyBytes = 64 << 10

func onKeys(f func(*registry.Keys, *request) (any, []registry.Record, error)) func(*api, context.Context, *request) (any, error) {
	return func(_ *api, ctx context.Context, r *request) (any, error) {
		if len(r.Body) > mostKeyBytes {
			return nil, &registry.Error{Code: http.StatusRequestEntityTooLarge, Message: "The key is larger than 64 KiB"}
		}
		return r.run(ctx, func(s *registry.State) (any, []registry.Record, error) { return f(&s.Keys, r) })
	}
}

func listKEKs(keys *registry.Keys, r *request) (any, []registry.Record, error) {
	return page(r, keys.KEKNames(r.flag("deleted")), 0), nil, nil
}

func getKEK(keys *registry.Keys, r *request) (any, []registry.Record, error) {
	k, err := keys.KEK(r.names["kek"], r.flag("deleted"))
	return k, nil, err
}

func createKEK(keys *registry.Keys, r *request) (any, []registry.Record, error) {
	var k registry.KEK
	if err := r.decode(&k); err != nil {
		return nil, nil, err
	}
	k.Time = time.Now().UnixMilli()
	records, err := keys.CreateKEK(k)
	return k, records, err
}

// updateKEK never changes which key of the key service is meant.
func updateKEK(keys *registry.Keys, r *request) (any, []registry.Record, error) {
	k, err := keys.KEK(r.names["kek"], false)
	in := registry.KEK{Doc: k.Doc}
	if err := cmp.Or(err, r.decode(&in)); err != nil {
		return nil, nil, err
	}
	if k.Doc, k.Shared = in.Doc, in.Shared; in.KMSProps != nil {
		k.KMSProps = in.KMSProps
	}
	records, err := k.Put()
	return k, records, err
}

func (r *request) series() registry.DEKSeries {
	return registry.DEKSeries{KEK: r.names["kek"], Subject: r.subject(), Algorithm: cmp.Or(r.Query.Get("algorithm"), registry.DefaultAlgorithm)}
}

// numberOr is the version in the path, if the path has one.
func (r *request) numberOr(otherwise int32) (int32, error) {
	if _, named := r.names["version"]; !named {
		return otherwise, nil
	}
	return r.number()
}

func listDEKSubjects(keys *registry.Keys, r *request) (any, []registry.Record, error) {
	_, err := keys.KEK(r.names["kek"], r.flag("deleted"))
	return page(r, slices.DeleteFunc(keys.Subjects(r.names["kek"], r.flag("deleted")), r.permissions.hides), 0), nil, err
}

func listDEKVersions(keys *registry.Keys, r *request) (any, []registry.Record, error) {
	all, _ := keys.DEKs(r.series(), 0, r.flag("deleted")) // None is an empty list.
	versions := make([]int32, len(all))
	for i, d := range all {
		versions[i] = d.Version
	}
	_, err := keys.KEK(r.names["kek"], r.flag("deleted"))
	return page(r, versions, 0), nil, err
}

func getDEK(keys *registry.Keys, r *request) (any, []registry.Record, error) {
	version, err := r.numberOr(1) // Records that name no version were encrypted with the first.
	if err != nil {
		return nil, nil, err
	}
	all, err := keys.DEKs(r.series(), version, r.flag("deleted"))
	if err != nil {
		return nil, nil, err
	}
	return all[0], nil, nil
}

func createDEK(keys *registry.Keys, r *request) (any, []registry.Record, error) {
	var d registry.DEK
	if err := r.decode(&d); err != nil {
		return nil, nil, err
	}
	d.KEK, d.Subject = r.names["kek"], registry.JoinSubject(r.context, cmp.Or(r.names["subject"], d.Subject))
	if err := r.permissions.require(d.Subject); err != nil { // the subject may come from the body
		return nil, nil, err
	}
	d.Algorithm, d.Version, d.Time = cmp.Or(d.Algorithm, registry.DefaultAlgorithm), cmp.Or(d.Version, 1), time.Now().UnixMilli()
	records, err := keys.CreateDEK(d)
	return d, records, err
}

func (r *request) removal() registry.Removal {
	switch {
	case r.Method != http.MethodDelete:
		return registry.Undelete
	case r.flag("permanent"):
		return registry.PermanentDelete
	}
	return registry.SoftDelete
}

func removeKey(keys *registry.Keys, r *request) (_ any, records []registry.Record, err error) {
	version, err := r.numberOr(0)
	switch _, isDEK := r.names["subject"]; {
	case err != nil:
	case version == registry.Latest: // A repeated request would take the next one, too.
		err = &registry.Error{Code: registry.InvalidVersion, Message: "A key is deleted by the number of its version"}
	case isDEK:
		records, err = keys.RemoveDEKs(r.series(), version, r.removal())
	default:
		records, err = keys.RemoveKEK(r.names["kek"], r.removal())
	}
	var own *registry.Error
	if r.Again && r.removal() == registry.PermanentDelete && errors.As(err, &own) && own.Code == registry.KeyNotFound {
		err = nil
	}
	return nothingElse{}, records, err
}

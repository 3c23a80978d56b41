package rest

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/gregor-broker/gregor/schema/registry"
)

// mostSchemas is how many schemas one answer has.
const mostSchemas = 1000

func (a *api) listSchemas(ctx context.Context, r *request) (any, error) {
	prefix := registry.JoinSubject(r.context, r.Query.Get("subjectPrefix"))
	list, err := lookUp(ctx, r, func(s *registry.State) ([]*schemaResponse, error) {
		var aliases map[string][]string
		if r.flag("aliases") {
			aliases = s.Aliases(prefix)
		}
		subjects := slices.AppendSeq(s.WithPrefix(prefix, which(r)), maps.Keys(aliases))
		slices.Sort(subjects)
		var all []*registry.Version
		for _, subject := range slices.DeleteFunc(slices.Compact(subjects), r.permissions.hides) {
			versions, _ := s.Versions(subject, which(r)) // An alias may stand for a subject without any.
			if r.flag("latestOnly") {
				versions = versions[max(0, len(versions)-1):]
			}
			all = append(all, versions...)
		}
		if kind := r.Query.Get("ruleType"); kind != "" {
			all = slices.DeleteFunc(all, func(v *registry.Version) bool { return !v.RuleSet.HasType(kind) })
		}
		if r.Remainder != nil {
			all = r.Remainder.of(all)
		} else {
			all = page(r, all, mostSchemas)
		}
		out := []*schemaResponse{}
		for _, v := range all {
			response := responseOf(v)
			response.Aliases = slices.DeleteFunc(slices.Clone(aliases[v.Subject]), r.permissions.hides)
			out = append(out, response)
		}
		return out, nil
	})
	if r.InParts {
		return listInParts(list), err
	}
	return list, err
}

func (a *api) listTypes(context.Context, *request) (any, error) {
	return slices.Sorted(maps.Keys(a.parser.formats)), nil
}

// byID finds a version by the id in the path.
func (a *api) byID(ctx context.Context, r *request) (found, error) {
	id, err := strconv.ParseInt(r.names["id"], 10, 32)
	if err != nil {
		return found{}, &registry.Error{Code: 404, Message: "HTTP 404 Not Found"}
	}
	return lookUp(ctx, r, func(s *registry.State) (found, error) {
		subject := s.Resolve(registry.JoinSubject(r.context, r.Query.Get("subject")))
		v := s.ByID(int32(id), subject)
		if v == nil {
			return found{}, &registry.Error{Code: registry.SchemaNotFound, Message: "Schema " + r.names["id"] + " not found"}
		}
		_, wanted := registry.SplitSubject(subject)
		if _, has := registry.SplitSubject(v.Subject); r.incomplete != nil && wanted != "" && has != wanted {
			return found{}, r.incomplete // The subject may have another schema under this id.
		}
		readable := r.permissions.readable(s, v)
		if readable == nil {
			return found{}, r.permissions.denyID(v)
		}
		f := withSource(s, readable, r)
		f.lastID = s.LastID(v.Subject)
		return f, nil
	})
}

func (a *api) getByID(ctx context.Context, r *request) (any, error) {
	f, err := a.byID(ctx, r)
	if err != nil {
		return nil, err
	}
	out, err := a.show(ctx, r, f)
	if err != nil {
		return nil, err
	}
	out.ID = nil
	if r.flag("fetchMaxId") {
		out.MaxID = f.lastID
	}
	return out, nil
}

func (a *api) getTextByID(ctx context.Context, r *request) (any, error) {
	f, err := a.byID(ctx, r)
	if err != nil {
		return nil, err
	}
	return textOf(a.show(ctx, r, f))
}

// subjectVersion names a version.
type subjectVersion struct {
	Subject string `json:"subject"`
	Version int32  `json:"version"`
}

func (a *api) sharing(ctx context.Context, r *request) ([]subjectVersion, error) {
	f, err := a.byID(ctx, r)
	if err != nil {
		return nil, err
	}
	return lookUp(ctx, r, func(s *registry.State) ([]subjectVersion, error) {
		out := []subjectVersion{}
		for _, v := range slices.DeleteFunc(s.Sharing(f.Version, r.flag("deleted")), r.permissions.hidesVersion) {
			out = append(out, subjectVersion{v.Subject, v.Number})
		}
		return out, nil
	})
}

func (a *api) getVersionsByID(ctx context.Context, r *request) (any, error) {
	all, err := a.sharing(ctx, r)
	return page(r, all, 0), err
}

func (a *api) getSubjectsByID(ctx context.Context, r *request) (any, error) {
	all, err := a.sharing(ctx, r)
	subjects := []string{}
	for _, v := range all {
		subjects = append(subjects, v.Subject)
	}
	return page(r, slices.Compact(subjects), 0), err
}

func (a *api) getByGUID(ctx context.Context, r *request) (any, error) {
	f, err := lookUp(ctx, r, func(s *registry.State) (found, error) {
		all := s.ByGUID(r.names["guid"])
		if len(all) == 0 {
			return found{}, &registry.Error{Code: registry.SchemaNotFound, Message: "Schema " + shorten(r.names["guid"]) + " not found"}
		}
		for _, v := range all {
			if readable := r.permissions.readable(s, v); readable != nil {
				return withSource(s, readable, r), nil
			}
		}
		return found{}, r.permissions.denyID(all[0])
	})
	if err != nil {
		return nil, err
	}
	out, err := a.show(ctx, r, f)
	if err != nil {
		return nil, err
	}
	out.ID = nil
	return out, nil
}

// contextID is an id with the context that gave it.
type contextID struct {
	Context string `json:"context"`
	ID      int32  `json:"id"`
}

func (a *api) getIDsByGUID(ctx context.Context, r *request) (any, error) {
	return lookUp(ctx, r, func(s *registry.State) ([]contextID, error) {
		out := []contextID{}
		for _, v := range s.ByGUID(r.names["guid"]) {
			if context, _ := registry.SplitSubject(v.Subject); r.permissions.readable(s, v) != nil {
				out = append(out, contextID{context, v.ID})
			}
		}
		return out, nil
	})
}

func (a *api) listContexts(ctx context.Context, r *request) (any, error) {
	all, err := lookUp(ctx, r, func(s *registry.State) ([]string, error) {
		if r.permissions == nil {
			return s.Contexts(), nil
		}
		// The ACLs of a context's name show the context while it has no subject.
		shown := map[string]bool{registry.DefaultContext: true}
		for _, subject := range s.Subjects() {
			context, _ := registry.SplitSubject(subject)
			shown[context] = shown[context] || !r.permissions.hides(subject)
		}
		return slices.DeleteFunc(s.Contexts(), func(name string) bool { return !shown[name] && r.permissions.hides(registry.JoinSubject(name, "")) }), nil
	})
	all = slices.DeleteFunc(all, func(name string) bool { return !strings.HasPrefix(name, r.Query.Get("contextPrefix")) })
	return page(r, all, 0), err
}

// nothingElse is the answer to a request that has no other.
type nothingElse struct{}

func (a *api) deleteContext(ctx context.Context, r *request) (any, error) {
	name := registry.ContextName(r.names["context"])
	_, err := r.run(ctx, func(s *registry.State) (any, []registry.Record, error) {
		records, err := s.DeleteContext(name)
		return nil, records, err
	})
	return nothingElse{}, err
}

func (a *api) getClusterID(context.Context, *request) (any, error) {
	return map[string]any{"id": "", "scope": map[string]any{
		"path": []string{}, "clusters": map[string]string{"kafka-cluster": a.clusterID(), "schema-registry-cluster": "schema-registry"},
	}}, nil
}

func (a *api) getServerVersion(context.Context, *request) (any, error) {
	return map[string]string{"version": a.release}, nil
}

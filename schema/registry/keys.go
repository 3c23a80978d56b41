package registry

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"

	"github.com/gregor-broker/gregor/internal/text"
)

// Serializers that encrypt fields keep their keys in the registry. It never sees one in the clear:
// a KEK only names a key in the users' key service, and a DEK is encrypted with that key.

// KEK is a key encryption key.
type KEK struct {
	Name     string            `json:"name"`
	KMSType  string            `json:"kmsType"`
	KMSKeyID string            `json:"kmsKeyId"`
	KMSProps map[string]string `json:"kmsProps,omitempty"`
	Doc      string            `json:"doc,omitempty"`
	// Shared asks the registry to use the key service itself, which this registry rejects.
	Shared  bool  `json:"shared"`
	Time    int64 `json:"ts"`
	Deleted bool  `json:"deleted"`
}

// DEKSeries names the versions of one data encryption key.
type DEKSeries struct {
	KEK       string `json:"kekName"`
	Subject   string `json:"subject"`
	Algorithm string `json:"algorithm"`
}

// DEK is a data encryption key. Its material is never replaced, as records depend on it.
type DEK struct {
	DEKSeries
	Version  int32  `json:"version"`
	Material string `json:"encryptedKeyMaterial"`
	// Time tells clients when to make the next version.
	Time    int64 `json:"ts"`
	Deleted bool  `json:"deleted"`
}

// DefaultAlgorithm is that of a DEK whose client names none.
const DefaultAlgorithm = "AES256_GCM"

var algorithms = []string{"AES128_GCM", DefaultAlgorithm, "AES256_SIV"}

// Keys is the part of a State that has the encryption keys.
type Keys struct {
	keks map[string]KEK
	deks map[DEKSeries]map[int32]DEK
	// endOffsets has State.EndOffset at the latest change of each key.
	endOffsets map[keyID]int64
}

// keyID is the key of a KEK's or DEK's record. Its layout must not change: compaction compares bytes.
type keyID struct {
	Type string `json:"keytype"`
	DEKSeries
	Version int32 `json:"version"`
}

func (k KEK) id() keyID { return keyID{Type: keyKEK, DEKSeries: DEKSeries{KEK: k.Name}} }
func (d DEK) id() keyID { return keyID{keyDEK, d.DEKSeries, d.Version} }

func (k KEK) record() Record { return Record{encode(k.id()), encode(k)} }
func (d DEK) record() Record { return Record{encode(d.id()), encode(d)} }

func (s *Keys) replay(r Record, endOffset int64) {
	var (
		id  keyID
		kek KEK
		dek DEK
	)
	switch {
	case json.Unmarshal(r.Key, &id) != nil:
	case id.Type == keyKEK && r.Value == nil:
		delete(s.keks, id.KEK)
	case id.Type == keyKEK && json.Unmarshal(r.Value, &kek) == nil:
		s.keks[id.KEK] = kek
	case r.Value == nil:
		if delete(s.deks[id.DEKSeries], id.Version); len(s.deks[id.DEKSeries]) == 0 {
			delete(s.deks, id.DEKSeries)
		}
	case id.Type == keyDEK && json.Unmarshal(r.Value, &dek) == nil:
		if s.deks[id.DEKSeries] == nil {
			s.deks[id.DEKSeries] = map[int32]DEK{}
		}
		s.deks[id.DEKSeries][id.Version] = dek
	}
	if s.endOffsets[id] = endOffset; r.Value == nil {
		delete(s.endOffsets, id)
	}
}

// KEKNames lists the KEKs, deleted ones only if asked for.
func (s *Keys) KEKNames(deleted bool) []string {
	names := slices.AppendSeq([]string{}, maps.Keys(s.keks))
	slices.Sort(names)
	return slices.DeleteFunc(names, func(name string) bool { return s.keks[name].Deleted && !deleted })
}

// KEK finds one by its name.
func (s *Keys) KEK(name string, deleted bool) (KEK, error) {
	if k, ok := s.keks[name]; ok && (deleted || !k.Deleted) {
		return k, nil
	}
	return KEK{}, reject(KeyNotFound, "Key '%s' not found", shorten(name))
}

// Subjects lists those that have a DEK under a KEK.
func (s *Keys) Subjects(kek string, deleted bool) []string {
	subjects := []string{}
	for series, versions := range s.deks {
		for _, d := range versions {
			if series.KEK == kek && (deleted || !d.Deleted) {
				subjects = append(subjects, series.Subject)
			}
		}
	}
	slices.Sort(subjects)
	return slices.Compact(subjects)
}

// DEKs finds one version of a series, the Latest, or all in their order for 0.
func (s *Keys) DEKs(series DEKSeries, version int32, deleted bool) ([]DEK, error) {
	all := slices.SortedFunc(maps.Values(s.deks[series]), func(a, b DEK) int { return cmp.Compare(a.Version, b.Version) })
	all = slices.DeleteFunc(all, func(d DEK) bool { return d.Deleted && !deleted || version > 0 && d.Version != version })
	switch {
	case len(all) == 0:
		return nil, reject(KeyNotFound, "Key '%s' not found", shorten(series.Subject))
	case version == Latest:
		return all[len(all)-1:], nil
	}
	return all, nil
}

// CreateKEK adds a KEK, or brings back a deleted one that names the same key.
func (s *Keys) CreateKEK(k KEK) ([]Record, error) {
	if old, ok := s.keks[k.Name]; ok && (!old.Deleted || old.KMSType != k.KMSType || old.KMSKeyID != k.KMSKeyID) {
		return nil, reject(KeyExists, "Key '%s' already exists", k.Name)
	}
	return k.Put()
}

// Put makes the record that stores a KEK.
func (k KEK) Put() ([]Record, error) {
	switch {
	case !isName(k.Name, 256) || k.KMSType == "" || k.KMSKeyID == "":
		return nil, reject(InvalidKey, "A key needs a kmsType, a kmsKeyId, and a name of letters, digits, '_' and '-'")
	case k.Shared:
		return nil, reject(InvalidKey, "A key cannot be shared: this registry calls no key service, so clients need access to it")
	}
	return []Record{k.record()}, nil
}

// CreateDEK adds a DEK. If two producers create the same DEK, the second producer's request is
// rejected, and that producer reads the first producer's DEK.
func (s *Keys) CreateDEK(d DEK) ([]Record, error) {
	if _, err := s.KEK(d.KEK, d.Deleted); err != nil {
		return nil, err
	}
	if d.Subject == "" || !readable(d.Subject) || d.Material == "" || d.Version < 1 || !slices.Contains(algorithms, d.Algorithm) {
		return nil, reject(InvalidKey, "A key needs a subject, encryptedKeyMaterial, a version from 1 on, and one of the algorithms %s", text.Join(algorithms, ", "))
	}
	if old, ok := s.deks[d.DEKSeries][d.Version]; ok && (!old.Deleted || old.Material != d.Material) {
		return nil, reject(KeyExists, "Key '%s' already exists", shorten(d.Subject))
	}
	return []Record{d.record()}, nil
}

// Removal is a step in deleting a key.
type Removal int

// A key is deleted softly first, which can be undone.
const (
	Undelete Removal = iota
	SoftDelete
	PermanentDelete
)

// apply turns the record of a key into its tombstone, if that is what is asked for.
func (how Removal) apply(r Record, wasDeleted bool) (Record, error) {
	switch {
	case how != PermanentDelete:
		return r, nil
	case !wasDeleted:
		return r, reject(KeyNotSoftDeleted, "The key was not deleted first before being permanently deleted")
	}
	return Record{Key: r.Key}, nil
}

// RemoveKEK deletes a KEK that no DEK needs, or brings it back.
func (s *Keys) RemoveKEK(name string, how Removal) ([]Record, error) {
	k, err := s.KEK(name, true)
	if err != nil {
		return nil, err
	}
	if how != Undelete && len(s.Subjects(name, how == PermanentDelete)) > 0 {
		return nil, reject(KeyInUse, "One or more references exist to the key '%s'", name)
	}
	was := k.Deleted
	k.Deleted = how != Undelete
	r, err := how.apply(k.record(), was)
	return []Record{r}, err
}

// RemoveDEKs deletes what [Keys.DEKs] finds, or brings it back.
func (s *Keys) RemoveDEKs(series DEKSeries, version int32, how Removal) ([]Record, error) {
	all, err := s.DEKs(series, version, true)
	if err != nil {
		return nil, err
	}
	if how == Undelete && s.keks[series.KEK].Deleted {
		return nil, reject(KeySoftDeleted, "Key '%s' must be undeleted first", series.KEK)
	}
	records := make([]Record, len(all))
	for i, d := range all {
		d.Deleted = how != Undelete
		if records[i], err = how.apply(d.record(), all[i].Deleted); err != nil {
			return nil, err
		}
	}
	return records, nil
}

package schemas

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/gregor-broker/gregor/schema/avro"
	"github.com/gregor-broker/gregor/schema/decode"
	"github.com/gregor-broker/gregor/schema/jsonschema"
	"github.com/gregor-broker/gregor/schema/protobuf"
	"github.com/gregor-broker/gregor/schema/registry"
)

const (
	// maxReferences limits the schemas that one schema refers to, directly or not.
	maxReferences = 1000
	// maxCached limits the lookups that a Registry remembers. Binary data can look like any number of ids.
	maxCached = 1000
)

var formats = map[sr.SchemaType]registry.Format{sr.TypeAvro: avro.Format{}, sr.TypeProtobuf: protobuf.Format{}, sr.TypeJSON: jsonschema.Format{}}

// definition is a schema as a registry sends and receives it.
type definition struct {
	sr.SubjectSchema
	// RuleSet replaces the client's field, which lacks the encoding rules.
	RuleSet json.RawMessage `json:"ruleSet,omitempty"`
}

// hasRules says that a serializer would also check, change or encrypt the data. Migration rules concern only consumers.
func (d *definition) hasRules() bool {
	var rules struct{ DomainRules, EncodingRules []json.RawMessage }
	return json.Unmarshal(d.RuleSet, &rules) == nil && len(rules.DomainRules)+len(rules.EncodingRules) > 0
}

// draft leaves out the id, the subject and the version, which a registry chooses.
func (d *definition) draft() definition {
	return definition{sr.SubjectSchema{Schema: d.Schema}, d.RuleSet}
}

// request sends a request whose response is a schema.
func (r *Registry) request(ctx context.Context, method, path string, body any) (d definition, _ error) {
	err := r.client.Do(ctx, method, path, body, &d)
	return d, r.explain(err)
}

func subjectPath(subject string) string { return "/subjects/" + url.PathEscape(subject) }

func (r *Registry) definition(ctx context.Context, subject string, version int) (definition, error) {
	name := fmt.Sprint(version)
	if version == Latest {
		name = "latest"
	}
	d, err := r.request(ctx, http.MethodGet, subjectPath(subject)+"/versions/"+name, nil)
	d.Subject = InContextOf(subject, cmp.Or(d.Subject, subject)) // an alias responds with the subject that it stands for
	return d, err
}

// InContextOf puts a subject that names no context into the context of another subject, as registries do with references.
func InContextOf(parent, subject string) string {
	if withoutContext(subject) != subject {
		return subject
	}
	return strings.TrimSuffix(parent, withoutContext(parent)) + subject
}

func withoutContext(subject string) string {
	_, name := registry.SplitSubject(subject)
	return name
}

// recordSchema is the schema that a record names. Its subject and version may be unknown.
type recordSchema struct {
	definition
	parsed registry.Schema
}

type lookup struct {
	schema *recordSchema
	err    error
}

// ofRecord returns the schema that a record names.
func (r *Registry) ofRecord(ctx context.Context, id decode.ID) (*recordSchema, error) {
	if found, ok := r.cache[id]; ok {
		return found.schema, found.err
	}
	if r.cache == nil || len(r.cache) >= maxCached {
		r.cache = map[decode.ID]lookup{}
	}
	schema, err := r.fetch(ctx, id)
	r.cache[id] = lookup{schema, err}
	return schema, err
}

func (r *Registry) fetch(ctx context.Context, id decode.ID) (*recordSchema, error) {
	path := "/schemas/ids/" + id.String()
	if id.GUID != "" {
		path, id.Subject = "/schemas/guids/"+id.GUID, ""
	}
	d, err := r.request(sr.WithParams(ctx, sr.Subject(id.Subject)), http.MethodGet, path, nil)
	if IsNotFound(err) && id.Subject != "" { // the record may have been copied from another topic
		id.Subject = ""
		return r.fetch(ctx, id)
	}
	if err == nil && d.Subject == "" {
		err = r.locate(ctx, id, &d)
	}
	if err != nil {
		return nil, err
	}
	parsed, err := r.parse(ctx, cmp.Or(d.Subject, id.Subject), d.Schema)
	return &recordSchema{d, parsed}, err
}

// locate adds a subject and a version, which many registries leave out of their response for an id. The subject has the
// context of the references.
func (r *Registry) locate(ctx context.Context, id decode.ID, d *definition) error {
	places, err := r.places(ctx, id)
	if lacksRoute(err) || IsForbidden(err) || err != nil && len(d.References) == 0 {
		return nil
	}
	for i, place := range places {
		if i == 0 || withoutContext(place.Subject) == withoutContext(id.Subject) {
			d.Subject, d.Version = place.Subject, place.Version
		}
	}
	return r.explain(err)
}

func (r *Registry) places(ctx context.Context, id decode.ID) ([]sr.SubjectVersion, error) {
	if id.GUID != "" {
		ids, err := r.client.SchemaIDsByGUID(ctx, id.GUID)
		if len(ids) == 0 {
			return nil, err
		}
		id = decode.ID{Number: int32(ids[0].ID), Subject: registry.JoinSubject(ids[0].Context, "")}
	}
	return r.client.SchemaVersionsByID(sr.WithParams(ctx, sr.Subject(id.Subject), sr.ShowDeleted), int(id.Number))
}

// parse reads a schema of a subject, with its references.
func (r *Registry) parse(ctx context.Context, subject string, s sr.Schema) (registry.Schema, error) {
	references, err := r.resolve(sr.WithParams(ctx, sr.ShowDeleted), subject, s.References, map[sr.SubjectVersion]*registry.Source{})
	if IsNotFound(err) {
		return nil, unusableError{err}
	} else if err != nil {
		return nil, err
	}
	parsed, err := formats[s.Type].Parse(s.Schema, references)
	if err != nil {
		return nil, unusableError{fmt.Errorf("invalid %s schema: %w", s.Type, err)}
	}
	return parsed, nil
}

// resolve fetches the references of a schema of the subject parent. A source in seen is nil while its own references are being fetched.
func (r *Registry) resolve(ctx context.Context, parent string, refs []sr.SchemaReference, seen map[sr.SubjectVersion]*registry.Source) (resolved []registry.Reference, _ error) {
	for _, ref := range refs {
		key := sr.SubjectVersion{Subject: InContextOf(parent, ref.Subject), Version: ref.Version}
		if _, known := seen[key]; !known && len(seen) < maxReferences {
			seen[key] = nil
			s, err := r.definition(ctx, key.Subject, ref.Version)
			if err != nil {
				return nil, fmt.Errorf("reference %q: %w", ref.Name, err)
			}
			inner, err := r.resolve(ctx, s.Subject, s.References, seen)
			if err != nil {
				return nil, err
			}
			seen[key] = &registry.Source{Text: s.Schema.Schema, References: inner}
		}
		if seen[key] == nil {
			return nil, fmt.Errorf("reference %q: the references form a cycle, or there are more than %d", ref.Name, maxReferences)
		}
		resolved = append(resolved, registry.Reference{Name: ref.Name, Source: seen[key]})
	}
	return resolved, nil
}

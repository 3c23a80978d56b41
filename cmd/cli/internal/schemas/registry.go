package schemas

import (
	"context"
	"fmt"
	"net/http"
	"slices"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/gregor-broker/gregor/web/registry"
	"github.com/gregor-broker/gregor/web/registry/avro"
	"github.com/gregor-broker/gregor/web/registry/decode"
	"github.com/gregor-broker/gregor/web/registry/jsonschema"
	"github.com/gregor-broker/gregor/web/registry/protobuf"
)

// Latest stands for the latest version of a subject.
const Latest = -1

// maxReferences limits the schemas that one schema refers to, directly or not.
const maxReferences = 1000

var formats = map[sr.SchemaType]registry.Format{sr.TypeAvro: avro.Format{}, sr.TypeProtobuf: protobuf.Format{}, sr.TypeJSON: jsonschema.Format{}}

// Registry is a client of a schema registry.
type Registry struct {
	client *sr.Client
	host   string
}

// SubjectNames returns the subjects in order.
func (r *Registry) SubjectNames(ctx context.Context) ([]string, error) {
	names, err := r.client.Subjects(ctx)
	slices.Sort(names)
	return names, r.explain(err)
}

// Subjects returns the latest version of each subject, sorted by subject.
func (r *Registry) Subjects(ctx context.Context) ([]sr.SubjectSchema, error) {
	names, err := r.SubjectNames(ctx)
	if err != nil {
		return nil, err
	}
	// This listing only saves requests: some registries lack it, and others cut it short.
	listed, _ := r.client.AllSchemas(sr.WithParams(ctx, sr.LatestOnly))
	latest := map[string]sr.SubjectSchema{}
	for _, s := range listed {
		if s.Version > latest[s.Subject].Version {
			latest[s.Subject] = s
		}
	}
	var all []sr.SubjectSchema
	for _, name := range names {
		s, ok := latest[name]
		if !ok {
			if s, err = r.Version(ctx, name, Latest); err != nil {
				return nil, err
			}
		}
		all = append(all, s)
	}
	return all, nil
}

// Versions returns all versions of a subject.
func (r *Registry) Versions(ctx context.Context, subject string) ([]sr.SubjectSchema, error) {
	all, err := r.client.Schemas(ctx, subject)
	return all, r.explain(err)
}

// Version returns one version of a subject.
func (r *Registry) Version(ctx context.Context, subject string, version int) (sr.SubjectSchema, error) {
	s, err := r.client.SchemaByVersion(ctx, subject, version)
	return s, r.explain(err)
}

// IsNotFound says that the registry has no such subject, version or id.
func IsNotFound(err error) bool { return hasStatus(err, http.StatusNotFound) }

// ByID returns the schema with an id.
func (r *Registry) ByID(ctx context.Context, id int) (sr.SubjectSchema, error) {
	s, err := r.client.SchemaByID(ctx, id)
	return sr.SubjectSchema{ID: id, Schema: s}, r.explain(err)
}

// Register adds a version to a subject, unless the subject has this schema already. It returns the schema's id and version.
func (r *Registry) Register(ctx context.Context, subject string, s sr.Schema) (sr.SubjectSchema, error) {
	const unset = -1
	id, err := r.client.RegisterSchema(ctx, subject, s, unset, unset)
	if err != nil {
		return sr.SubjectSchema{}, r.explain(err)
	}
	registered, err := r.client.LookupSchema(ctx, subject, s)
	if err != nil {
		return registered, fmt.Errorf("the schema is registered with the id %d, but its version is unknown: %w", id, r.explain(err))
	}
	return registered, nil
}

// Check tests a schema by the subject's compatibility level. A new subject accepts any valid schema.
func (r *Registry) Check(ctx context.Context, subject string, s sr.Schema) (_ sr.CheckCompatibilityResult, isNew bool, _ error) {
	if _, err := r.Version(ctx, subject, Latest); IsNotFound(err) {
		parsed, err := r.parse(ctx, s)
		if tolerant, ok := parsed.(registry.Tolerant); ok && err == nil {
			err = tolerant.Flaw()
		}
		return sr.CheckCompatibilityResult{Is: err == nil}, true, err
	}
	const byLevel = -2 // the versions that a registration would be compared with
	result, err := r.client.CheckCompatibility(sr.WithParams(ctx, sr.Verbose), subject, byLevel, s)
	return result, false, r.explain(err)
}

// ofRecord returns the schema that a record names.
func (r *Registry) ofRecord(ctx context.Context, id decode.ID) (registry.Schema, error) {
	var found sr.SubjectSchema
	var err error
	if id.GUID != "" {
		found, err = r.client.SchemaByGUID(ctx, id.GUID)
		err = r.explain(err)
	} else if found, err = r.ByID(sr.WithParams(ctx, sr.Subject(id.Subject)), int(id.Number)); IsNotFound(err) {
		found, err = r.ByID(ctx, int(id.Number)) // the record may have been copied from another topic
	}
	if err != nil {
		return nil, err
	}
	return r.parse(ctx, found.Schema)
}

func (r *Registry) parse(ctx context.Context, s sr.Schema) (registry.Schema, error) {
	references, err := r.resolve(sr.WithParams(ctx, sr.ShowDeleted), s.References, map[sr.SubjectVersion]*registry.Source{})
	if err != nil {
		return nil, err
	}
	parsed, err := formats[s.Type].Parse(s.Schema, references)
	if err != nil {
		return nil, fmt.Errorf("invalid %s schema: %w", s.Type, err)
	}
	return parsed, nil
}

// resolve fetches references. A source in seen is nil while its own references are being fetched.
func (r *Registry) resolve(ctx context.Context, refs []sr.SchemaReference, seen map[sr.SubjectVersion]*registry.Source) (resolved []registry.Reference, _ error) {
	for _, ref := range refs {
		key := sr.SubjectVersion{Subject: ref.Subject, Version: ref.Version}
		if _, known := seen[key]; !known && len(seen) < maxReferences {
			seen[key] = nil
			s, err := r.Version(ctx, ref.Subject, ref.Version)
			if err != nil {
				return nil, fmt.Errorf("reference %q: %w", ref.Name, err)
			}
			inner, err := r.resolve(ctx, s.References, seen)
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

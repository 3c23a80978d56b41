package schemas

import (
	"context"
	"fmt"
	"net/http"
	"slices"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/gregor-broker/gregor/schema/decode"
)

// Latest stands for the latest version of a subject.
const Latest = -1

// Registry is a client of a schema registry.
type Registry struct {
	client *sr.Client
	host   string
	cache  map[decode.ID]lookup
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
	latest := r.listLatest(ctx, len(names))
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

// listLatest follows the pages of GET /schemas. It only saves requests, so it reports no error: some registries lack the route, and
// others ignore the offset.
func (r *Registry) listLatest(ctx context.Context, subjects int) map[string]sr.SubjectSchema {
	latest := map[string]sr.SubjectSchema{}
	for offset, before := 0, -1; before < len(latest) && len(latest) < subjects; {
		page, _ := r.client.AllSchemas(sr.WithParams(ctx, sr.LatestOnly, sr.Offset(offset)))
		offset, before = offset+len(page), len(latest)
		for _, s := range page {
			if s.Version > latest[s.Subject].Version {
				latest[s.Subject] = s
			}
		}
	}
	return latest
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

// ByID returns the schema with an id.
func (r *Registry) ByID(ctx context.Context, id int) (sr.SubjectSchema, error) {
	s, err := r.client.SchemaByID(ctx, id)
	return sr.SubjectSchema{ID: id, Schema: s}, r.explain(err)
}

// Register adds a version to a subject, unless the subject has this schema already. It returns the schema's id and version.
func (r *Registry) Register(ctx context.Context, subject string, s sr.Schema) (sr.SubjectSchema, error) {
	registered, err := r.register(ctx, subject, definition{SubjectSchema: sr.SubjectSchema{Schema: s}})
	return registered.SubjectSchema, err
}

func (r *Registry) register(ctx context.Context, subject string, draft definition) (definition, error) {
	added, err := r.request(ctx, http.MethodPost, subjectPath(subject)+"/versions", draft)
	if err != nil {
		return definition{}, err
	}
	registered, err := r.request(ctx, http.MethodPost, subjectPath(subject), draft)
	if err != nil {
		return registered, fmt.Errorf("the schema is registered with the id %d, but its version is unknown: %w", added.ID, err)
	}
	return registered, nil
}

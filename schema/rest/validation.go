package rest

import (
	"context"
	"encoding/json"
	"fmt"
	"hash/fnv"
	"net/http"

	"github.com/gregor-broker/gregor/internal/background"
	"github.com/gregor-broker/gregor/schema/registry"
	"github.com/gregor-broker/gregor/schema/schemacheck"
)

// validationRequest is what a broker asks the leader for schema validation. It has no route, so no client can send it.
type validationRequest struct {
	Queries []schemacheck.Query `json:"queries,omitempty"`
	// SourceOf asks for the texts of a version instead.
	SourceOf *schemacheck.Version `json:"sourceOf,omitempty"`
}

// flatSource is a registry.Source in a list, in which each source comes after those that it refers to.
type flatSource struct {
	Text       string          `json:"text"`
	References []flatReference `json:"references,omitempty"`
}

type flatReference struct {
	Name  string `json:"name"`
	Index int    `json:"index"`
}

// ListVersions responds to each query with all that the registry had acknowledged before the call. It checks no permission.
func (s *Server) ListVersions(ctx context.Context, queries []schemacheck.Query) ([]schemacheck.Listing, error) {
	var listings []schemacheck.Listing
	if err := s.askForValidation(ctx, &validationRequest{Queries: queries}, &listings); err != nil {
		return nil, err
	}
	if len(listings) != len(queries) {
		return nil, fmt.Errorf("the schema registry has responded to %d of %d queries", len(listings), len(queries))
	}
	return listings, nil
}

// LoadValidator gets the texts of a version, and parses them. It returns nil and no error if the version cannot be parsed or is gone.
func (s *Server) LoadValidator(ctx context.Context, v schemacheck.Version) (validator schemacheck.Validator, _ error) {
	var flat []flatSource
	if err := s.askForValidation(ctx, &validationRequest{SourceOf: &v}, &flat); err != nil || len(flat) == 0 {
		return nil, err
	}
	source, err := unflatten(flat)
	if err != nil {
		return nil, err
	}
	background.Run(func() {
		schema, err := s.calls.api.parser.Parse(v.Type, source.Text, source.References)
		if err != nil {
			s.calls.log.Warn().Err(err).Str("subject", v.Subject).Int32("version", v.Number).Msg("cannot parse a schema, so its records are not validated")
		} else if compiler, ok := schema.(schemacheck.Compiler); ok {
			validator = compiler.Validator()
		}
	})
	return validator, nil
}

func (s *Server) askForValidation(ctx context.Context, q *validationRequest, response any) error {
	r := s.calls.do(ctx, &call{Method: http.MethodGet, Path: []string{"validation"}, Validation: q})
	if r.Status != http.StatusOK {
		return fmt.Errorf("the schema registry responds with status %d: %s", r.Status, r.Body)
	}
	return json.Unmarshal(r.Body, response)
}

// serveValidation runs on the leader.
func serveValidation(ctx context.Context, r *request) (any, error) {
	if r.incomplete != nil {
		return nil, r.incomplete // The broker would reject the ids of the missing partition.
	}
	if wanted := r.Validation.SourceOf; wanted != nil {
		return lookUp(ctx, r, func(s *registry.State) ([]flatSource, error) { return sourcesOf(s, wanted), nil })
	}
	listings := make([]schemacheck.Listing, len(r.Validation.Queries))
	for i, q := range r.Validation.Queries { // one at a time, so that the registry's clients can pass
		versions, err := lookUp(ctx, r, func(s *registry.State) ([]schemacheck.Version, error) { return versionsOf(s, q.Subjects), nil })
		if err != nil {
			return nil, err
		}
		listings[i].Digest = digestOf(versions)
		if listings[i].Digest != q.Digest {
			listings[i].Versions = versions
		}
	}
	return listings, nil
}

func versionsOf(s *registry.State, subjects []string) (all []schemacheck.Version) {
	listed := map[*registry.Version]bool{}
	for _, subject := range subjects {
		for _, v := range s.Matching(subject) {
			if listed[v] {
				continue
			}
			listed[v] = true
			all = append(all, schemacheck.Version{
				Subject: v.Subject, Number: v.Number, ID: v.ID, GUID: v.GUID, Type: v.Type, RegisteredMs: v.Time, SoftDeleted: v.Deleted,
				EncodesPayload: v.RuleSet != nil && len(v.RuleSet.EncodingRules) > 0, EncryptsFields: v.RuleSet.HasType("ENCRYPT"),
			})
		}
	}
	return all
}

func digestOf(versions []schemacheck.Version) uint64 {
	h := fnv.New64a()
	for _, v := range versions {
		fmt.Fprint(h, v)
	}
	return h.Sum64()
}

// sourcesOf returns nothing if the version or one of its references is gone.
func sourcesOf(s *registry.State, wanted *schemacheck.Version) []flatSource {
	v := s.ByID(wanted.ID, wanted.Subject)
	if v == nil || v.GUID != wanted.GUID {
		return nil
	}
	source, err := s.Source(v)
	if err != nil {
		return nil
	}
	return appendFlat(nil, source, map[*registry.Source]int{})
}

func appendFlat(all []flatSource, source *registry.Source, indexes map[*registry.Source]int) []flatSource {
	if _, listed := indexes[source]; listed {
		return all
	}
	flat := flatSource{Text: source.Text}
	for _, r := range source.References {
		all = appendFlat(all, r.Source, indexes)
		flat.References = append(flat.References, flatReference{r.Name, indexes[r.Source]})
	}
	indexes[source] = len(all)
	return append(all, flat)
}

// unflatten returns the last source of a list.
func unflatten(all []flatSource) (*registry.Source, error) {
	sources := make([]registry.Source, len(all))
	for i, flat := range all {
		sources[i].Text = flat.Text
		for _, r := range flat.References {
			if r.Index < 0 || r.Index >= i {
				return nil, fmt.Errorf("the schema registry has sent the reference %q without its text", r.Name)
			}
			sources[i].References = append(sources[i].References, registry.Reference{Name: r.Name, Source: &sources[r.Index]})
		}
	}
	return &sources[len(sources)-1], nil
}

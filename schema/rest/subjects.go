package rest

import (
	"context"
	"slices"

	"github.com/gregor-broker/gregor/schema/registry"
)

// schemaResponse is a schema as clients get it. Empty fields are left out.
type schemaResponse struct {
	Subject    string             `json:"subject,omitempty"`
	Version    int32              `json:"version,omitempty"`
	ID         *int32             `json:"id,omitempty"`
	GUID       string             `json:"guid,omitempty"`
	Type       string             `json:"schemaType,omitempty"`
	References []registry.Ref     `json:"references,omitempty"`
	Metadata   *registry.Metadata `json:"metadata,omitempty"`
	RuleSet    *registry.RuleSet  `json:"ruleSet,omitempty"`
	Schema     string             `json:"schema"`
	MaxID      int32              `json:"maxId,omitempty"`
	Deleted    bool               `json:"deleted"`
	Time       int64              `json:"ts,omitempty"`
	Tags       []entityTags       `json:"schemaTags,omitempty"`
	Aliases    []string           `json:"aliases,omitempty"`
}

func responseOf(v *registry.Version) *schemaResponse {
	return &schemaResponse{
		Subject: v.Subject, Version: v.Number, ID: &v.ID, GUID: v.GUID, Type: v.Type, References: v.References,
		Metadata: v.Metadata, RuleSet: v.RuleSet, Schema: v.Text, Deleted: v.Deleted, Time: v.Time,
	}
}

func which(r *request) registry.Which {
	switch {
	case r.flag("deletedOnly"):
		return registry.DeletedOnly
	case r.flag("deleted"):
		return registry.All
	}
	return registry.Live
}

func (a *api) listSubjects(ctx context.Context, r *request) (any, error) {
	prefix := registry.JoinSubject(r.context, r.Query.Get("subjectPrefix"))
	if prefix == "" && !r.Query.Has("subjectPrefix") && r.Path[0] != "contexts" {
		prefix = registry.AllContexts
	}
	all, err := lookUp(ctx, r, func(s *registry.State) ([]string, error) { return s.WithPrefix(prefix, which(r)), nil })
	return page(r, slices.DeleteFunc(all, r.permissions.hides), 0), err
}

func (a *api) listVersions(ctx context.Context, r *request) (any, error) {
	all, err := lookUp(ctx, r, func(s *registry.State) ([]*registry.Version, error) { return s.Versions(r.aliased(s), which(r)) })
	if err != nil {
		return nil, err
	}
	numbers := make([]int32, len(all))
	for i, v := range all {
		if numbers[i] = v.Number; v.Deleted && r.flag("deletedAsNegative") {
			numbers[i] = -v.Number
		}
	}
	return page(r, numbers, 0), nil
}

// found is a version with what is needed to show it in another form.
type found struct {
	*registry.Version
	source *registry.Source
	lastID int32
	// denied is set if the requested form is made from a referenced schema that is missing, or closed to the client.
	denied error
}

// findVersion finds a version of the subject in the path. The search in other contexts skips subjects that are closed to the client.
func (r *request) findVersion(s *registry.State, number int32, deleted bool) (*registry.Version, error) {
	return s.VersionAmong(r.aliased(s), number, deleted, r.permissions.allowsRequest)
}

func (a *api) version(ctx context.Context, r *request) (found, error) {
	number, err := r.number()
	if err != nil {
		return found{}, err
	}
	return lookUp(ctx, r, func(s *registry.State) (found, error) {
		v, err := r.findVersion(s, number, r.flag("deleted"))
		return withSource(s, v, r), err
	})
}

func withSource(s *registry.State, v *registry.Version, r *request) found {
	f := found{Version: v}
	if v != nil && (r.format != "" || r.Query.Has("findTags")) {
		var err error
		f.source, err = s.Source(v)
		f.denied = r.permissions.requireReferences(s, v.Subject, v.References)
		if f.denied == nil && err != nil && v.Type == registry.Protobuf && r.format == "serialized" {
			// The client cannot parse a text. It retries after this status, and the reference may still arrive.
			f.denied = &registry.Error{Code: 50001, Message: err.Error()}
		}
	}
	return f
}

// show writes a version as the client wants to have it.
func (a *api) show(ctx context.Context, r *request, f found) (*schemaResponse, error) {
	if f.denied != nil {
		return nil, f.denied
	}
	out := responseOf(f.Version)
	if f.source != nil {
		done, err := a.worker(ctx)
		if err != nil {
			return nil, err
		}
		defer done()
		parsed, err := a.parser.Registered(f.Type, f.source)
		if err != nil {
			return nil, &registry.Error{Code: registry.InvalidSchema, Message: err.Error()}
		}
		out.Tags = findTags(parsed, r.Query["findTags"])
		if other, ok := parsed.(registry.Formatter); ok {
			if text, ok := other.InFormat(r.format); ok {
				out.Schema = text
			}
		}
	}
	if context, _ := registry.SplitSubject(f.Subject); r.Query.Get("referenceFormat") == "qualified" && context != registry.DefaultContext {
		out.References = slices.Clone(out.References)
		for i := range out.References {
			out.References[i].Subject = registry.JoinSubject(context, out.References[i].Subject)
		}
	}
	return out, nil
}

func (a *api) getVersion(ctx context.Context, r *request) (any, error) {
	v, err := a.version(ctx, r)
	if err != nil {
		return nil, err
	}
	return a.show(ctx, r, v)
}

func (a *api) getVersionText(ctx context.Context, r *request) (any, error) {
	v, err := a.version(ctx, r)
	if err != nil {
		return nil, err
	}
	return textOf(a.show(ctx, r, v))
}

// schemaText is an answer that is no JSON of ours but a schema as it is.
type schemaText string

func textOf(s *schemaResponse, err error) (any, error) {
	if err != nil {
		return nil, err
	}
	return schemaText(s.Schema), nil
}

func (a *api) getReferrers(ctx context.Context, r *request) (any, error) {
	number, err := r.number()
	if err != nil {
		return nil, err
	}
	all, err := lookUp(ctx, r, func(s *registry.State) ([]int32, error) {
		v, err := r.findVersion(s, number, true)
		if err != nil {
			return nil, err
		}
		ids := []int32{}
		for _, by := range slices.DeleteFunc(s.ReferredBy(v, r.flag("deleted")), r.permissions.hidesVersion) {
			ids = append(ids, by.ID)
		}
		slices.Sort(ids)
		return slices.Compact(ids), nil
	})
	return page(r, all, 0), err
}

func (a *api) findMetadata(ctx context.Context, r *request) (any, error) {
	keys, values := r.Query["key"], r.Query["value"]
	v, err := lookUp(ctx, r, func(s *registry.State) (found, error) {
		all, err := s.Versions(r.aliased(s), which(r))
		if err != nil {
			return found{}, err
		}
		for _, v := range slices.Backward(all) {
			has := v.Metadata != nil
			for i := range min(len(keys), len(values)) {
				has = has && v.Metadata.Properties[keys[i]] == values[i]
			}
			if has {
				return withSource(s, v, r), nil
			}
		}
		return found{}, schemaNotFound
	})
	if err != nil {
		return nil, err
	}
	return a.show(ctx, r, v)
}

var schemaNotFound = &registry.Error{Code: registry.SchemaNotFound, Message: "Schema not found"}

func (a *api) deleteSubject(ctx context.Context, r *request) (any, error) {
	return r.runInBatches(ctx, func(s *registry.State) (any, []registry.Record, error) {
		return s.DeleteSubject(r.aliased(s), r.flag("permanent"), r.Again)
	})
}

func (a *api) deleteVersion(ctx context.Context, r *request) (any, error) {
	number, err := r.number()
	if err != nil {
		return nil, err
	}
	return r.run(ctx, func(s *registry.State) (any, []registry.Record, error) {
		return s.DeleteVersion(r.aliased(s), number, r.flag("permanent"), r.Again)
	})
}

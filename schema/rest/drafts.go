package rest

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"strings"
	"time"

	"github.com/gregor-broker/gregor/schema/registry"
)

// draftRequest is what clients send to register, to find or to compare a schema.
type draftRequest struct {
	Schema     string             `json:"schema"`
	Type       string             `json:"schemaType"`
	References []registry.Ref     `json:"references"`
	Metadata   *registry.Metadata `json:"metadata"`
	RuleSet    *registry.RuleSet  `json:"ruleSet"`
	ID         *int32             `json:"id"`
	Version    *int32             `json:"version"`

	TagsToAdd     []entityTags `json:"schemaTagsToAdd"`
	TagsToRemove  []entityTags `json:"schemaTagsToRemove"`
	PropagateTags bool         `json:"propagateSchemaTags"`
}

func (r *request) draft() (registry.Draft, error) {
	var in draftRequest
	if err := r.decode(&in); err != nil {
		return registry.Draft{}, err
	}
	d := registry.Draft{ID: -1, Normalize: r.flag("normalize"), Force: r.flag("force")}
	d.Type, d.Text, d.References = strings.ToUpper(in.Type), in.Schema, in.References
	d.Metadata, d.RuleSet = in.Metadata, in.RuleSet
	d.Tags, d.PropagateTags = tagChanges(in.TagsToAdd, in.TagsToRemove), in.PropagateTags
	if d.Type == "" {
		d.Type = registry.Avro
	}
	if in.ID != nil {
		d.ID = max(-1, *in.ID)
	}
	if in.Version != nil {
		d.Number = max(registry.Latest, *in.Version)
	} else if len(d.Tags) > 0 {
		d.Number = registry.Latest
	}
	return d, nil
}

// maxAvroBytes is the largest Avro schema that the topic can store, and that can be parsed in a quarter of the memory.
func (a *api) maxAvroBytes() int {
	const memoryForEachByte = 128 // measured with an array of zeros, and with many small fields
	if a.maxRecordBytes == nil {
		return 0
	}
	if a.memoryLimit <= 0 {
		return a.maxRecordBytes()
	}
	return int(min(int64(a.maxRecordBytes()), a.memoryLimit/4/memoryForEachByte))
}

// drafter makes a draft from the state in which it is judged, so that a draft that derives from a version misses no concurrent change.
type drafter func(*registry.State) (registry.Draft, error)

func asSent(d registry.Draft) drafter {
	return func(*registry.State) (registry.Draft, error) { return d, nil }
}

// judge parses a draft, with what the State knows of it.
func (a *api) judge(ctx context.Context, r *request, draft drafter, then func(*registry.Verdict) error) error {
	maxAvroBytes := a.maxAvroBytes()
	c, err := lookUp(ctx, r, func(s *registry.State) (*registry.Case, error) {
		d, err := draft(s)
		if err != nil {
			return nil, err
		}
		d.Subject, d.Again, d.Time = r.aliased(s), r.Again, time.Now().UnixMilli()
		d.MaxAvroBytes, d.SkipsMapEntries = maxAvroBytes, r.SkipsMapEntries
		d.IgnoresReturnedRules, d.CountsMapEntries = r.IgnoresReturnedRules, r.CountsMapEntries
		if err := r.permissions.requireReferences(s, d.Subject, d.References); err != nil {
			return nil, err
		}
		return s.Consider(d)
	})
	if err != nil {
		return err
	}
	done, err := a.worker(ctx)
	if err != nil {
		return err
	}
	defer done()
	v, err := c.Judge(a.parser)
	if err != nil {
		return err
	}
	return then(v)
}

func (a *api) register(ctx context.Context, r *request) (any, error) {
	d, err := r.draft()
	if err != nil {
		return nil, err
	}
	if err := r.misplacedSchema(d); err != nil {
		return nil, err
	}
	d.Amends, d.Deleted = true, d.ID >= 0 && r.flag("deleted")
	return a.registerDraft(ctx, r, asSent(d))
}

// misplacedSchema refuses a request that has nothing to register but unknown members, as a file with a schema has.
// It would stand for the latest version, and its sender would be told of a success.
func (r *request) misplacedSchema(d registry.Draft) error {
	if d.Text != "" || d.Metadata != nil || d.RuleSet != nil || len(d.Tags) > 0 {
		return nil
	}
	if err := r.decodeStrictly(new(draftRequest)); err != nil {
		return &registry.Error{
			Code:    registry.InvalidSchema,
			Message: `The request has no "schema" with the schema's text as a string, but an ` + shorten(strings.TrimPrefix(err.Error(), "json: ")),
		}
	}
	return nil
}

func (r *request) decodeStrictly(into any) error {
	strict := json.NewDecoder(bytes.NewReader(r.Body))
	strict.DisallowUnknownFields()
	return strict.Decode(into)
}

func (a *api) registerDraft(ctx context.Context, r *request, d drafter) (any, error) {
	for {
		var plan *registry.Verdict
		var made *registry.Version
		err := a.judge(ctx, r, d, func(v *registry.Verdict) (err error) {
			plan = v
			made, err = v.Plan()
			return err
		})
		if err != nil {
			return nil, err
		}
		if made == nil {
			v, err := r.run(ctx, func(s *registry.State) (any, []registry.Record, error) { return s.Register(plan) })
			if errors.Is(err, registry.ErrStale) {
				continue // somebody else was quicker
			}
			if err != nil {
				return nil, err
			}
			made = v.(*registry.Version)
		}
		// Serializers go on with the schema of the answer and apply its rules.
		r.format = cmp.Or(r.format, plan.Format)
		return a.showVersion(ctx, r, made)
	}
}

func (a *api) findSchema(ctx context.Context, r *request) (any, error) {
	d, err := r.draft()
	if err != nil {
		return nil, err
	}
	contexts, err := lookUp(ctx, r, r.contextsOfSubject)
	if err != nil {
		return nil, err
	}
	var match *registry.Version
	for i, name := range contexts {
		in := *r
		in.context = name
		err := a.judge(ctx, &in, asSent(d), func(v *registry.Verdict) error {
			match = v.Find(r.flag("deleted"))
			return nil
		})
		if err != nil && i == 0 {
			return nil, err
		}
		if match != nil {
			break
		}
	}
	if match == nil {
		_, err := lookUp(ctx, r, func(s *registry.State) ([]*registry.Version, error) { return s.Versions(r.aliased(s), which(r)) })
		if err == nil {
			err = schemaNotFound
		}
		return nil, err
	}
	return a.showVersion(ctx, r, match)
}

func (a *api) showVersion(ctx context.Context, r *request, v *registry.Version) (any, error) {
	f, err := lookUp(ctx, r, func(s *registry.State) (found, error) { return withSource(s, v, r), nil })
	if err != nil {
		return nil, err
	}
	return a.show(ctx, r, f)
}

type contextsToSearch []string

// contextsOfSubject lists where the subject is to be looked for: a client that knows no
// contexts means it in whichever has the schema.
func (r *request) contextsOfSubject(s *registry.State) (contextsToSearch, error) {
	out := contextsToSearch{r.context}
	if context, _ := registry.SplitSubject(r.subject()); context != registry.DefaultContext {
		return out, nil
	}
	for _, name := range s.Contexts()[1:] {
		subject := registry.JoinSubject(name, r.names["subject"])
		if _, err := s.Versions(subject, registry.All); err == nil && !r.permissions.hides(s.Resolve(subject)) {
			out = append(out, name)
		}
	}
	return out, nil
}

// comparison is the answer to whether a schema would do.
type comparison struct {
	Compatible bool      `json:"is_compatible"`
	Messages   *[]string `json:"messages,omitempty"`
}

func (a *api) compare(ctx context.Context, r *request) (any, error) {
	var number int32
	d, err := r.draft()
	if err == nil && r.names["version"] != "" {
		number, err = r.number()
	}
	if err != nil {
		return nil, err
	}
	problems := []string{}
	err = a.judge(ctx, r, asSent(d), func(v *registry.Verdict) error {
		found, err := v.Problems(number)
		problems = append(problems, found...)
		return err
	})
	var own *registry.Error
	if errors.As(err, &own) && own.Code == registry.InvalidSchema && r.flag("verbose") {
		problems, err = []string{own.Message}, nil
	}
	if err != nil {
		return nil, err
	}
	out := comparison{Compatible: len(problems) == 0}
	if r.flag("verbose") {
		out.Messages = &problems
	}
	return out, nil
}

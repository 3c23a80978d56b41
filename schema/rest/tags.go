package rest

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/gregor-broker/gregor/schema/registry"
)

// tagRequest changes a version in what does not change its records: a new version comes of it.
type tagRequest struct {
	NewVersion    int32              `json:"newVersion"`
	TagsToAdd     []entityTags       `json:"tagsToAdd"`
	TagsToRemove  []entityTags       `json:"tagsToRemove"`
	Metadata      *registry.Metadata `json:"metadata"`
	RuleSet       *registry.RuleSet  `json:"ruleSet"`
	RulesToMerge  *registry.RuleSet  `json:"rulesToMerge"`
	RulesToRemove []string           `json:"rulesToRemove"`
}

// tagMembers are the members that a tagRequest may have. Any other would be a change that is reported as done, and is not made.
// Newer clients may add members to a single rule or tag.
type tagMembers struct {
	NewVersion, TagsToAdd, TagsToRemove, RulesToRemove any
	Metadata                                           struct{ Tags, Properties, Sensitive any }
	RuleSet, RulesToMerge                              struct{ MigrationRules, DomainRules, EncodingRules, EnableAt any }
}

// entityTags are tags of one part of a schema.
type entityTags struct {
	Entity struct {
		Path string `json:"entityPath"`
		Type string `json:"entityType"`
	} `json:"schemaEntity"`
	Tags []string `json:"tags"`
}

const recordEntity, fieldEntity = "sr_record", "sr_field"

func tagChanges(add, remove []entityTags) (changes []registry.TagChange) {
	for i, e := range slices.Concat(remove, add) {
		changes = append(changes, registry.TagChange{
			Path: e.Entity.Path, Field: !strings.EqualFold(e.Entity.Type, recordEntity), Tags: e.Tags, Remove: i < len(remove),
		})
	}
	return changes
}

// findTags lists the parts of a schema that have one of some tags; "*" is any tag.
func findTags(s registry.Schema, wanted []string) (out []entityTags) {
	tagger, ok := s.(registry.Tagger)
	if !ok || len(wanted) == 0 {
		return nil
	}
	for _, e := range tagger.Entities() {
		if slices.ContainsFunc(e.Tags, func(tag string) bool { return slices.Contains(wanted, tag) || slices.Contains(wanted, "*") }) {
			found := entityTags{Tags: e.Tags}
			found.Entity.Path, found.Entity.Type = e.Paths[0], recordEntity
			if e.Field {
				found.Entity.Type = fieldEntity
			}
			out = append(out, found)
		}
	}
	return out
}

func (a *api) tag(ctx context.Context, r *request) (any, error) {
	var in tagRequest
	if err := r.decode(&in); err != nil {
		return nil, err
	}
	if err := r.decodeStrictly(new(tagMembers)); err != nil {
		return nil, &registry.Error{Code: registry.InvalidSchema, Message: "The request has an " + shorten(strings.TrimPrefix(err.Error(), "json: ")) +
			`. Tags belong in "tagsToAdd" or "tagsToRemove", and rules in a list such as "domainRules" of "rulesToMerge"`}
	}
	number, err := r.number()
	if err != nil {
		return nil, err
	}
	return a.registerDraft(ctx, r, func(s *registry.State) (registry.Draft, error) {
		old, err := r.findVersion(s, number, false)
		if err != nil {
			return registry.Draft{}, err
		}
		last, err := s.Version(old.Subject, registry.Latest, false)
		if err != nil {
			return registry.Draft{}, err
		}
		return in.draft(old, last), nil
	})
}

// draft has the schema of the version that is tagged, and the rules of the last one.
func (in *tagRequest) draft(old, last *registry.Version) registry.Draft {
	return registry.Draft{
		ID: -1, Number: cmp.Or(max(0, in.NewVersion), registry.Latest), Tags: tagChanges(in.TagsToAdd, in.TagsToRemove),
		OmitsMigrations: in.RuleSet == nil && len(in.RulesToRemove) == 0,
		Content: registry.Content{
			Type: old.Type, Text: old.Text, References: old.References, Metadata: cmp.Or(in.Metadata, old.Metadata),
			RuleSet: cmp.Or(in.RuleSet, last.RuleSet.WithoutMigrations()).Merge(in.RulesToMerge).Without(in.RulesToRemove),
		},
	}
}

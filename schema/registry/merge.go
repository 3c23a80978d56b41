package registry

import (
	"maps"
	"slices"
)

// metadata lays a version's between the defaults and the overrides of the settings.
func (c ConfigView) metadata(m *Metadata) *Metadata {
	return mergeMetadata(mergeMetadata(c.DefaultMetadata, m), c.OverrideMetadata).sorted()
}

// rules lays a version's between the defaults and the overrides of the settings.
func (c ConfigView) rules(s *RuleSet) *RuleSet {
	return mergeRules(mergeRules(c.DefaultRuleSet, s), c.OverrideRuleSet).complete()
}

// mergeMetadata lays one over the other.
func mergeMetadata(below, above *Metadata) *Metadata {
	if below == nil || above == nil {
		if above == nil {
			return below
		}
		return above
	}
	out := &Metadata{Tags: merge(below.Tags, above.Tags), Properties: merge(below.Properties, above.Properties)}
	out.Sensitive = slices.Compact(slices.Sorted(slices.Values(slices.Concat(below.Sensitive, above.Sensitive))))
	return out
}

func merge[V any](below, above map[string]V) map[string]V {
	if len(below) == 0 {
		return above
	}
	out := maps.Clone(below)
	maps.Copy(out, above)
	return out
}

// mergeRules lays one set over the other: rules with the same name are one.
func mergeRules(below, above *RuleSet) *RuleSet {
	if below == nil || above == nil {
		if above == nil {
			return below
		}
		return above
	}
	out := &RuleSet{
		MigrationRules: mergeList(below.MigrationRules, above.MigrationRules), DomainRules: mergeList(below.DomainRules, above.DomainRules),
		EncodingRules: mergeList(below.EncodingRules, above.EncodingRules), EnableAt: above.EnableAt,
	}
	if out.EnableAt == "" {
		out.EnableAt = below.EnableAt
	}
	return out
}

func mergeList(below, above []Rule) []Rule {
	out := slices.DeleteFunc(slices.Clone(below), func(r Rule) bool {
		return slices.ContainsFunc(above, func(a Rule) bool { return a.Name == r.Name })
	})
	return append(out, above...)
}

// Merge lays other rules over these.
func (s *RuleSet) Merge(above *RuleSet) *RuleSet { return mergeRules(s, above) }

// Without leaves out the rules with some names.
func (s *RuleSet) Without(names []string) *RuleSet {
	if s == nil || len(names) == 0 {
		return s
	}
	rest := func(rules []Rule) []Rule {
		return slices.DeleteFunc(slices.Clone(rules), func(r Rule) bool { return slices.Contains(names, r.Name) })
	}
	return &RuleSet{MigrationRules: rest(s.MigrationRules), DomainRules: rest(s.DomainRules), EncodingRules: rest(s.EncodingRules), EnableAt: s.EnableAt}
}

// WithoutMigrations is for a version that repeats a schema. Consumers run the migration rules of every version that a record passes.
func (s *RuleSet) WithoutMigrations() *RuleSet {
	if s == nil {
		return nil
	}
	rest := *s
	rest.MigrationRules = nil
	return &rest
}

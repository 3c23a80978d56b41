package registry

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/gregor-broker/gregor/internal/text"
)

var (
	ruleKinds      = []string{"TRANSFORM", "CONDITION"}
	migrationModes = []string{"UPGRADE", "DOWNGRADE", "UPDOWN"}
	recordModes    = []string{"WRITE", "READ", "WRITEREAD"}
	environments   = []string{"ALL", "CLIENT", "GATEWAY", "SERVER", "NONE"}
)

// nameForm does not count: regexp copies the table of all letters for each repetition, which takes megabytes.
var nameForm = regexp.MustCompile(`^[\pL_][\pL\p{Nd}_-]*$`)

// isName reports whether s can name a rule or a key, and has at most the given number of characters.
func isName(s string, most int) bool {
	return utf8.RuneCountInString(s) <= most && nameForm.MatchString(s)
}

// check refuses rules that clients cannot read. They would fail on every record of the schema.
func (s *RuleSet) check() error {
	if s = s.complete(); s == nil {
		return nil
	}
	if s.EnableAt != "" && !slices.Contains(environments, s.EnableAt) {
		return reject(InvalidRuleSet, "Invalid ruleSet: enableAt is %q, not one of %s", shorten(s.EnableAt), text.Join(environments, ", "))
	}
	named := map[string]bool{}
	for i, r := range slices.Concat(s.MigrationRules, s.DomainRules, s.EncodingRules) {
		modes := recordModes
		if i < len(s.MigrationRules) {
			modes = migrationModes
		}
		if err := r.check(modes); err != nil {
			return reject(InvalidRuleSet, "Invalid ruleSet: rule %q: %v", shorten(r.Name), err)
		}
		if named[r.Name] {
			return reject(InvalidRuleSet, "Invalid ruleSet: two rules have the name %q", r.Name)
		}
		named[r.Name] = true
	}
	return nil
}

func (r *Rule) check(modes []string) error {
	switch {
	case !isName(r.Name, 64):
		return errors.New("a name has 1 to 64 letters, digits, '_' and '-', and begins with a letter or '_'")
	case r.Type == "":
		return errors.New("it has no type")
	case !slices.Contains(ruleKinds, r.Kind):
		return fmt.Errorf("its kind is %q, not one of %s", shorten(r.Kind), text.Join(ruleKinds, ", "))
	case !slices.Contains(modes, r.Mode):
		return fmt.Errorf("its mode is %q, not one of %s", shorten(r.Mode), text.Join(modes, ", "))
	case r.Mode != "WRITEREAD" && r.Mode != "UPDOWN" && strings.Contains(r.OnSuccess+r.OnFailure, ","):
		return errors.New("two actions need the mode WRITEREAD or UPDOWN")
	}
	return nil
}

// complete returns the set as Confluent's registry keeps it. Only Java's client knows the defaults
// of kind and mode by itself. The others pass over a rule without them.
func (s *RuleSet) complete() *RuleSet {
	if s == nil {
		return nil
	}
	each := func(rules []Rule) (out []Rule) {
		for _, r := range rules {
			r.Kind, r.Mode, r.Tags = cmp.Or(r.Kind, "TRANSFORM"), cmp.Or(r.Mode, "WRITEREAD"), sortedSet(r.Tags)
			out = append(out, r)
		}
		return out
	}
	return &RuleSet{each(s.MigrationRules), each(s.DomainRules), each(s.EncodingRules), s.EnableAt}
}

// sorted returns the metadata with its sets in order, as Java's client sends them.
func (m *Metadata) sorted() *Metadata {
	if m == nil {
		return nil
	}
	out := &Metadata{Tags: maps.Clone(m.Tags), Properties: m.Properties, Sensitive: sortedSet(m.Sensitive)}
	for path, tags := range out.Tags {
		out.Tags[path] = append([]string{}, sortedSet(tags)...) // Java's client cannot read a null here.
	}
	return out
}

func sortedSet(all []string) []string { return slices.Compact(slices.Sorted(slices.Values(all))) }

// sameRules and sameMetadata compare by meaning: an empty list is no list.
func sameRules(a, b *RuleSet) bool {
	return a == b || bytes.Equal(encode(a.Clean().complete()), encode(b.Clean().complete()))
}

func sameMetadata(a, b *Metadata) bool {
	return a == b || bytes.Equal(encode(a.Clean().sorted()), encode(b.Clean().sorted()))
}

// HasType says whether the set has a rule of a type.
func (s *RuleSet) HasType(ruleType string) bool {
	return s != nil && slices.ContainsFunc(slices.Concat(s.MigrationRules, s.DomainRules, s.EncodingRules), func(r Rule) bool { return r.Type == ruleType })
}

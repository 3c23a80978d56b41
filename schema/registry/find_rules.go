package registry

import (
	"cmp"
	"slices"
)

// A request gets the newest version with its schema, and a registration applies the defaults and overrides. This file has the
// exceptions, in which clients would run the wrong rules.

// hasSettings says whether a version has the defaults and overrides, as far as a registration could apply them.
func (v *Verdict) hasSettings(old *Version) bool {
	return v.of.mode != ReadWrite || v.of.draft.ID >= 0 ||
		aboutTheSame(v.view.metadata(old.Metadata), old.Metadata) && sameRules(v.view.rules(old.RuleSet), old.RuleSet)
}

// needsSettings says whether a version is to be repeated with the defaults and overrides.
func (v *Verdict) needsSettings(old *Version) bool {
	d, rules := &v.of.draft, v.view.rules(old.RuleSet)
	switch {
	case v.hasSettings(old) || d.RuleSet.migrates():
		return false
	case d.Amends || d.Number != 0:
		return true
	case d.IgnoresReturnedRules && rules.encrypts() && !old.RuleSet.encrypts():
		return false
	}
	// An older schema becomes the latest only for a rule that its producer would run.
	return v.repeats(v.of.history.latest()) || !d.IgnoresReturnedRules && !sameRules(rules, old.RuleSet)
}

// unencrypted prefers a version whose consumers do not try to decrypt the plain text of a producer that has no rules.
func (v *Verdict) unencrypted(found *Version, counts func(*Version) bool) *Version {
	if !found.RuleSet.encrypts() || v.of.draft.RuleSet.encrypts() {
		return found
	}
	return cmp.Or(v.find(func(old *Version) bool {
		return counts(old) && !old.RuleSet.encrypts() && !v.miscounts(old) && !v.of.migratesBetween(old.Number, found.Number)
	}), found)
}

// versionOfRecord is for consumers, which look up the content of a record's id to learn which migration rules to run.
func (v *Verdict) versionOfRecord(found *Version) *Version {
	m, r := v.of.draft.Metadata, v.of.draft.RuleSet
	isExact := func(old *Version) bool {
		return (m == nil) == (old.Metadata == nil) && (r == nil) == (old.RuleSet == nil) && sameMetadata(m, old.Metadata) && sameRules(r, old.RuleSet)
	}
	if isExact(found) {
		return found
	}
	if exact := v.find(isExact); exact != nil && v.of.migratesBetween(exact.Number, found.Number) {
		return exact
	}
	return found
}

// migratesBetween says whether consumers run a migration rule on the way from one version to another.
func (c *Case) migratesBetween(a, b int32) bool {
	return slices.ContainsFunc(c.history.all(), func(v *Version) bool {
		return min(a, b) < v.Number && v.Number <= max(a, b) && v.RuleSet.migrates()
	})
}

func (s *RuleSet) encrypts() bool { return s.HasType("ENCRYPT") || s.HasType("ENCRYPT_PAYLOAD") }
func (s *RuleSet) migrates() bool { return s != nil && len(s.MigrationRules) > 0 }

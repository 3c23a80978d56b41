package registry

import (
	"cmp"
	"slices"
	"strconv"
)

// Find returns the version of the subject that the draft stands for, or nil. Deleted ones count only if asked for.
func (v *Verdict) Find(deleted bool) *Version {
	counts := func(old *Version) bool { return deleted || !old.Deleted }
	found := v.find(func(old *Version) bool { return counts(old) && !v.miscounts(old) })
	if found == nil && v.of.draft.Normalize {
		found = v.find(counts) // Only nested messages are miscounted, and few producers write those.
	}
	switch {
	case found == nil:
		return v.findEquivalent(counts)
	case deleted:
		return v.versionOfRecord(found)
	}
	return v.unencrypted(found, counts) // No serializer takes rules from the response to a lookup.
}

// registered is the version that a registration asks for, or nil if it has to be made. outdated is a version that it would get
// but for the defaults and overrides.
func (v *Verdict) registered() (found, outdated *Version) {
	found = v.findToRegister(func(old *Version) bool { return v.matches(old) && v.hasSettings(old) })
	if found == nil {
		if found = v.findToRegister(v.matches); found == nil {
			found = v.equivalentToRegister()
		}
		if found == nil || v.needsSettings(found) {
			return nil, found
		}
	}
	if v.of.draft.IgnoresReturnedRules {
		found = v.unencrypted(found, v.matches)
	}
	return found, nil
}

func (v *Verdict) findToRegister(counts func(*Version) bool) *Version {
	found := v.find(func(old *Version) bool { return counts(old) && !v.miscounts(old) })
	if found != nil || !v.of.draft.Normalize {
		return found
	}
	return v.unlessRepeatable(v.find(counts))
}

// unlessRepeatable returns nil for a version that can be repeated in the draft's own form. Only the latest can: an older one
// would take the latest's place, or be refused.
func (v *Verdict) unlessRepeatable(found *Version) *Version {
	if found == v.of.history.latest() && v.of.mode == ReadWrite {
		return nil
	}
	return found
}

// miscounts says whether a client that normalizes would write indexes that mean other messages in a version's text.
func (v *Verdict) miscounts(old *Version) bool {
	if d := &v.of.draft; !d.Normalize || !v.normalized || d.Amends {
		return false
	}
	f := v.fingerprintOfVersion(old, false)
	return f.shiftsIndexes || f.hasPlaceholders && v.Format == "" && !v.of.draft.CountsMapEntries && !v.ownFingerprint().hasPlaceholders
}

func (v *Verdict) find(counts func(*Version) bool) *Version {
	// Texts are compared first, because hasMeaning parses the versions that have no fingerprint yet.
	return v.findBy(counts, v.hasText, v.hasMeaning, v.hasTextAsSent)
}

func (v *Verdict) findBy(counts func(*Version) bool, comparisons ...func(*Version) bool) *Version {
	for _, hasSchema := range comparisons {
		var candidates []*Version
		for _, old := range slices.Backward(v.of.history.all()) {
			if old.Type == v.content.Type && hasSchema(old) && counts(old) {
				candidates = append(candidates, old)
			}
		}
		if found := v.choose(candidates); found != nil {
			return found
		}
	}
	return nil
}

// choose takes one of the versions that have the draft's schema, which come newest first.
func (v *Verdict) choose(candidates []*Version) (found *Version) {
	d := &v.of.draft
	for _, old := range candidates {
		switch {
		case !v.hasContract(old):
			if found == nil && d.takesAwayFrom(old) {
				return nil // An older version would leave the newer one in force.
			}
		case found == nil:
			found = old
		case d.Metadata.property(versionProperty) == "" && found.Metadata.property(versionProperty) != "" &&
			sameMetadata(old.Metadata, found.Metadata.withoutVersion()) && sameRules(old.RuleSet, found.RuleSet) &&
			(d.Metadata == nil) == (old.Metadata == nil):
			return old // The newer one only adds its number.
		}
	}
	return found
}

// takesAwayFrom says whether the draft has empty metadata or rules where a version has some.
func (d *Draft) takesAwayFrom(old *Version) bool {
	return d.Metadata != nil && d.Metadata.Clean() == nil && old.Metadata.withoutVersion().Clean() != nil ||
		d.RuleSet != nil && d.RuleSet.Clean() == nil && old.RuleSet.Clean() != nil
}

// hasContract says whether a version has the draft's metadata and rules. A client that says
// nothing of them means those that are there. That is how a producer learns of its rules.
func (v *Verdict) hasContract(old *Version) bool {
	m, r := v.of.draft.Metadata, v.of.draft.RuleSet
	if number := m.property(versionProperty); number != "" && number != cmp.Or(old.Metadata.property(versionProperty), strconv.Itoa(int(old.Number))) {
		return false
	}
	rules := old.RuleSet
	if v.of.draft.OmitsMigrations && !v.view.rules(r).migrates() {
		rules = rules.WithoutMigrations()
	}
	return (m == nil || aboutTheSame(m, old.Metadata) || aboutTheSame(v.view.metadata(m), old.Metadata)) &&
		(r == nil || sameRules(r, rules) || sameRules(v.view.rules(r), rules))
}

func (v *Verdict) hasText(old *Version) bool {
	if v.withPlaceholders != "" && v.ownFingerprint().hasPlaceholders { // The subject may have the schema in both forms.
		return old.Text == v.withPlaceholders && slices.Equal(old.References, v.content.References)
	}
	same := old.Text == v.content.Text || v.schema != nil && old.Text == v.schema.Canonical() || v.withPlaceholders != "" && old.Text == v.withPlaceholders
	return same && slices.Equal(old.References, v.content.References)
}

// hasTextAsSent finds what another registry wrote, even if this one cannot parse it.
func (v *Verdict) hasTextAsSent(old *Version) bool {
	d := &v.of.draft
	return !d.changesTags() && old.Text == d.Text && slices.Equal(old.References, d.References)
}

// hasMeaning compares with a version as this registry would write it.
func (v *Verdict) hasMeaning(old *Version) bool {
	inlined := len(v.content.References) == 0 && len(old.References) > 0
	if v.schema == nil || !inlined && !slices.Equal(normalRefs(v.content.References), normalRefs(old.References)) {
		return false
	}
	// A client may send the schema with all that it refers to inside.
	f := v.fingerprintOfVersion(old, inlined)
	if v.normalized {
		return f.normalized == v.ownFingerprint().normalized
	}
	return f.canonical == v.ownFingerprint().canonical
}

// matches reports whether a version with the draft's schema is the version that a registration asks for.
func (v *Verdict) matches(old *Version) bool {
	d := &v.of.draft
	numbered := old.Metadata.property(versionProperty) != ""
	switch {
	case old.Deleted && !d.Deleted || d.ID >= 0 && d.ID != old.ID || d.Number > 0 && d.Number != old.Number:
		return false
	case d.Amends && old != v.of.history.latest():
		return false
	case v.of.mode != ReadWrite || d.ID >= 0:
		return true
	case old == v.of.conflicting:
		return false
	case d.Number > 0 && numbered && !d.Again:
		return false // A client names the version to learn that another one was quicker.
	case d.Number == Latest && (old != v.of.history.latest() || !numbered && !sameMetadata(d.Metadata, old.Metadata)):
		return false
	}
	return true
}

// normalRefs puts references into an order of their own.
func normalRefs(refs []Ref) []Ref {
	return slices.Compact(slices.SortedFunc(slices.Values(refs), func(a, b Ref) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Subject, b.Subject), cmp.Compare(a.Version, b.Version))
	}))
}

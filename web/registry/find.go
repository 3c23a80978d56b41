package registry

import (
	"cmp"
	"slices"
	"strconv"
)

// Find returns the newest version of the subject that has the draft's schema, nil if none
// does. Deleted ones count only if asked for.
func (v *Verdict) Find(deleted bool) *Version {
	counts := func(old *Version) bool { return deleted || !old.Deleted }
	found := v.findInClientsForm(counts)
	if found == nil {
		return v.find(counts) // Only nested messages are miscounted, and few producers write those.
	}
	return found
}

// registered is the version that a registration asks for, or nil if it has to be made.
func (v *Verdict) registered() *Version {
	found := v.findInClientsForm(func(old *Version) bool { return v.answers(old) && old != v.of.conflicting })
	if found != nil || !v.of.draft.Normalize && !v.wasWrittenOut && v.of.conflicting == nil {
		return found
	}
	// Only the latest version can get a twin that consumers read correctly. That of an older one would take the latest's place, or be refused.
	if found = v.find(v.answers); found == v.of.history.latest() && v.of.mode == ReadWrite {
		return nil
	}
	return found
}

func (v *Verdict) find(counts func(*Version) bool) *Version {
	// Texts are compared first, because hasMeaning parses the versions that have no fingerprint yet.
	tests := []func(*Version) bool{v.hasText, v.repeats, v.hasTextAsSent}
	if v.wasWrittenOut {
		tests = tests[1:] // An equal text must not hide a newer version in the other form.
	}
	for _, hasSchema := range tests {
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
	return (m == nil || aboutTheSame(m, old.Metadata) || aboutTheSame(v.view.metadata(m), old.Metadata)) &&
		(r == nil || sameRules(r, old.RuleSet) || sameRules(v.view.rules(r), old.RuleSet))
}

func (v *Verdict) hasText(old *Version) bool {
	same := old.Text == v.content.Text || v.schema != nil && old.Text == v.schema.Canonical()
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

// answers says whether a version with the draft's schema is the one that a registration asks for.
func (v *Verdict) answers(old *Version) bool {
	d := &v.of.draft
	numbered := old.Metadata.property(versionProperty) != ""
	switch {
	case old.Deleted || d.ID >= 0 && d.ID != old.ID || d.Number > 0 && d.Number != old.Number:
		return false
	case v.of.mode != ReadWrite || d.ID >= 0:
		return true
	case d.Number > 0 && numbered && !d.Again:
		return false // A client names the version to learn that another one was quicker.
	case d.Number == Latest && (old != v.of.history.latest() || !numbered && !sameMetadata(d.Metadata, old.Metadata)):
		return false
	}
	// Rules that the settings got after this version have to reach its producers, too.
	return aboutTheSame(v.view.metadata(old.Metadata), old.Metadata) && sameRules(v.view.rules(old.RuleSet), old.RuleSet)
}

// normalRefs puts references into an order of their own.
func normalRefs(refs []Ref) []Ref {
	return slices.Compact(slices.SortedFunc(slices.Values(refs), func(a, b Ref) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Subject, b.Subject), cmp.Compare(a.Version, b.Version))
	}))
}

package registry

import (
	"cmp"
	"reflect"
	"slices"
	"strconv"
)

// Find returns the version of the subject that the draft stands for, or nil. Deleted ones count only if asked for.
func (v *Verdict) Find(deleted bool) *Version {
	if deleted { // Consumers ask so for the version of a record, which decides the migration rules that they run.
		for _, isDeleted := range []bool{false, true} {
			if found := v.newest(func(old *Version) bool {
				return old.Deleted == isDeleted && v.hasExactContract(old) && !v.miscounts(old)
			}); found != nil {
				return found
			}
		}
	}
	counts := func(old *Version) bool { return deleted || !old.Deleted }
	found := v.find(func(old *Version) bool { return counts(old) && !v.miscounts(old) })
	if found == nil && v.of.draft.Normalize {
		return v.find(counts) // Only nested messages are miscounted, and few producers write those.
	}
	return found
}

// registered is the version that a registration asks for, or nil if it has to be made.
func (v *Verdict) registered() *Version {
	found := v.find(func(old *Version) bool { return v.answers(old) && !v.miscounts(old) })
	if found != nil || !v.of.draft.Normalize {
		return found
	}
	// Only the latest version can be repeated with a normalized text. An older one would take the latest's place, or be refused.
	if found = v.find(v.answers); found == v.of.history.latest() && v.of.mode == ReadWrite {
		return nil
	}
	return found
}

// find prefers the version that equals the draft, because most producers apply only the rules that they sent. Next comes a version
// whose consumers do not try to decrypt what such a producer writes.
func (v *Verdict) find(counts func(*Version) bool) *Version {
	newest := v.newest(counts)
	if newest == nil || v.hasExactContract(newest) || v.of.draft.AppliesReturnedRules && !sameRules(v.of.draft.RuleSet, newest.RuleSet) {
		return newest
	}
	return cmp.Or(
		v.newest(func(old *Version) bool { return counts(old) && v.hasExactContract(old) }),
		v.newest(func(old *Version) bool {
			return counts(old) && !old.RuleSet.HasType("ENCRYPT") && !old.RuleSet.HasType("ENCRYPT_PAYLOAD")
		}),
		newest)
}

// newest returns the newest version that has the draft's schema, and the metadata and rules that the draft names.
func (v *Verdict) newest(counts func(*Version) bool) *Version {
	// Texts are compared first, because repeats parses the versions that have no fingerprint yet.
	for _, hasSchema := range []func(*Version) bool{v.hasTextWithEntries, v.hasText, v.repeats, v.hasTextAsSent} {
		for _, old := range slices.Backward(v.of.history.all()) {
			if old.Type != v.content.Type || !hasSchema(old) || !counts(old) {
				continue
			}
			if v.hasContract(old) {
				return old
			}
			if v.of.draft.takesAwayFrom(old) {
				break // An older version would leave this one in force.
			}
		}
	}
	return nil
}

// hasExactContract tells absent metadata and rules from empty ones, as ids do.
func (v *Verdict) hasExactContract(old *Version) bool {
	m, r := v.of.draft.Metadata, v.of.draft.RuleSet
	return (m == nil) == (old.Metadata == nil) && (r == nil) == (old.RuleSet == nil) && sameMetadata(m, old.Metadata) && sameRules(r, old.RuleSet)
}

// takesAwayFrom says whether the draft has empty metadata or rules where a version has some.
func (d *Draft) takesAwayFrom(old *Version) bool {
	return d.Metadata != nil && d.Metadata.Clean() == nil && old.Metadata.withoutVersion().Clean() != nil ||
		d.RuleSet != nil && d.RuleSet.Clean() == nil && old.RuleSet.Clean() != nil
}

// hasContract says whether a version has the draft's metadata and rules. A client that says
// nothing of them means those that are there.
func (v *Verdict) hasContract(old *Version) bool {
	m, r := v.of.draft.Metadata, v.of.draft.RuleSet
	if number := m.property(versionProperty); number != "" && number != cmp.Or(old.Metadata.property(versionProperty), strconv.Itoa(int(old.Number))) {
		return false
	}
	return (m == nil || aboutTheSame(m, old.Metadata) || aboutTheSame(v.view.metadata(m), old.Metadata)) &&
		(r == nil || sameRules(r, old.RuleSet) || sameRules(v.view.rules(r), old.RuleSet) || sameRules(v.content.RuleSet, old.RuleSet))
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
	if v.schema == nil || !inlined && !v.hasReferences(old) {
		return false
	}
	// A client may send the schema with all that it refers to inside.
	f := v.fingerprintOfVersion(old, inlined)
	if v.normalized {
		return f.normalized == v.ownFingerprint().normalized
	}
	return f.canonical == v.ownFingerprint().canonical
}

// hasReferences accepts any version of a Protobuf import that has the same file, because serializers look those numbers up.
func (v *Verdict) hasReferences(old *Version) bool {
	if slices.Equal(normalRefs(v.content.References), normalRefs(old.References)) {
		return true
	}
	source := v.of.sourceOf(old)
	return old.Type == Protobuf && source != nil && (v.Format != "" || v.of.draft.AppliesReturnedRules) &&
		slices.EqualFunc(v.content.References, old.References, func(a, b Ref) bool { return a.Subject == b.Subject }) &&
		reflect.DeepEqual(v.of.refs, source.References)
}

// answers says whether a version with the draft's schema is the one that a registration asks for.
func (v *Verdict) answers(old *Version) bool {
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
	case !d.Amends:
		return true
	}
	// A request without a schema asks for a change, so it also applies the current defaults and overrides.
	return aboutTheSame(v.view.metadata(old.Metadata), old.Metadata) &&
		(sameRules(v.view.rules(old.RuleSet), old.RuleSet) || sameRules(v.content.RuleSet, old.RuleSet))
}

// normalRefs puts references into an order of their own.
func normalRefs(refs []Ref) []Ref {
	return slices.Compact(slices.SortedFunc(slices.Values(refs), func(a, b Ref) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Subject, b.Subject), cmp.Compare(a.Version, b.Version))
	}))
}

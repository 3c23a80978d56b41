package registry

import (
	"slices"
	"strings"
)

// Most clients that send a Protobuf descriptor count its map entries in message indexes, and Java counts the messages of the text.
// They agree if the text has the entries written out, but KafkaJS reads such a map as a list. So only new schemas get that form.
// Both forms are one schema in every search. The form only decides between versions that have the same metadata and rules.

// entriesNote begins a text in which the registry wrote the entries out. A text that a client sent in that form is another schema.
const entriesNote = "// Map entries are written out, because the producer counts them in its indexes.\n"

func writtenOut(text string) bool { return strings.HasPrefix(text, entriesNote) }

// textWithEntries returns the text that the client's indexes need, or "" if the usual text will do.
func (v *Verdict) textWithEntries() string {
	s, ok := v.schema.(interface{ WithMapEntries() string })
	if d := &v.of.draft; ok && v.Format != "" && d.ID < 0 && !d.SkipsMapEntries {
		if text := s.WithMapEntries(); text != "" {
			return entriesNote + text
		}
	}
	return ""
}

// newContent is the content of a new version. A subject that has maps keeps them, since its consumers may depend on that.
func (v *Verdict) newContent() *Content {
	last := v.of.history.latest()
	keepsMaps := v.of.draft.KeepsMaps || last != nil && !writtenOut(last.Text) && strings.Contains(last.Text, "map<")
	if v.withEntries == "" || keepsMaps && !v.wasWrittenOut {
		return v.content
	}
	c := *v.content
	c.Text = v.withEntries
	return &c
}

// hasOtherForm says whether a version is the draft's schema with its entries written out by the registry.
func (v *Verdict) hasOtherForm(old *Version) bool {
	return v.schema != nil && writtenOut(old.Text) && slices.Equal(normalRefs(v.content.References), normalRefs(old.References)) &&
		v.fingerprintOfVersion(old, false).normalized == v.ownFingerprint().normalized
}

// miscounts says whether the client would write indexes that mean other messages in the text of a version with its schema.
func (v *Verdict) miscounts(old *Version) bool {
	switch d := &v.of.draft; {
	case d.Amends:
		return false
	case v.withEntries != "" && v.wasWrittenOut:
		return !writtenOut(old.Text) || !v.normalized && old.Text != v.withEntries
	case d.Normalize && v.normalized:
		return v.fingerprintOfVersion(old, false).shiftsIndexes
	}
	return v.hasOtherForm(old) && !v.hasMeaning(old)
}

// findInClientsForm is find among the versions in which the client's indexes are right.
func (v *Verdict) findInClientsForm(counts func(*Version) bool) *Version {
	var newest *Version
	if v.wasWrittenOut {
		newest = v.find(counts)
	}
	return v.find(func(old *Version) bool {
		return counts(old) && !v.miscounts(old) && (newest == nil || aboutTheSame(old.Metadata, newest.Metadata) &&
			sameRules(old.RuleSet.WithoutMigrations(), newest.RuleSet.WithoutMigrations()))
	})
}

package registry

import (
	"slices"
	"strings"
)

// Most clients that send a Protobuf descriptor count its map entries in message indexes, and Java counts the messages of the text.
// They agree if the text has the entries written out, but KafkaJS reads such a map as a list. So only new schemas get that form.

// entriesNote begins a text in which the registry wrote the entries out. A text that a client sent in that form is another schema.
const entriesNote = "// Map entries are written out, because the producer counts them in its indexes.\n"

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
	if v.withEntries == "" || last != nil && !strings.HasPrefix(last.Text, entriesNote) && strings.Contains(last.Text, "map<") {
		return v.content
	}
	c := *v.content
	c.Text = v.withEntries
	return &c
}

// hasOtherForm says whether a version is the draft's schema with its entries written out by the registry.
func (v *Verdict) hasOtherForm(old *Version) bool {
	return v.schema != nil && strings.HasPrefix(old.Text, entriesNote) && slices.Equal(normalRefs(v.content.References), normalRefs(old.References)) &&
		v.fingerprintOfVersion(old, false).normalized == v.ownFingerprint().normalized
}

// hasEntries says whether a version was written out for a client like the draft's.
func (v *Verdict) hasEntries(old *Version) bool {
	return v.withEntries != "" && (v.normalized || old.Text == v.withEntries) && v.hasOtherForm(old)
}

package registry

import (
	"slices"
	"strings"
)

// Most clients that send a Protobuf descriptor count its map entries in message indexes, and Java counts the messages of the text.
// They agree if the text has the entries written out. The first producer of a schema decides its text, and a descriptor matches either form.

// MapPrinter is a Schema whose text can have the entries of maps written out as messages.
type MapPrinter interface {
	// WithMaps returns the canonical text with no entry written out. It depends only on the descriptor.
	WithMaps() string
	// WithMapEntries returns the text that has the descriptor's message indexes, or "" if the canonical text will do.
	WithMapEntries() string
}

// entriesNote begins a text in which the registry wrote the entries out.
const entriesNote = "// Map entries are written out, because the producer counts them in its indexes.\n"

// EntriesWrittenOut says whether the registry, and not a client, wrote the map entries of the text out.
func (c *Content) EntriesWrittenOut() bool { return strings.HasPrefix(c.Text, entriesNote) }

// textWithEntries returns the text that the client's indexes need, or "" if the usual text will do.
func (v *Verdict) textWithEntries() string {
	s, ok := v.schema.(MapPrinter)
	if d := &v.of.draft; ok && v.Format != "" && d.ID < 0 && !d.SkipsMapEntries {
		if text := s.WithMapEntries(); text != "" {
			return entriesNote + text
		}
	}
	return ""
}

func (v *Verdict) hasTextWithEntries(old *Version) bool {
	return v.withEntries != "" && old.Text == v.withEntries && slices.Equal(old.References, v.content.References)
}

// newContent is the content of a new version.
func (v *Verdict) newContent() *Content {
	c, last := *v.content, v.of.history.latest()
	switch {
	case v.of.draft.ID >= 0 || v.of.draft.KeepsMaps:
	case last != nil && v.hasDescriptor(last) && !v.miscounts(last):
		c.Text = last.Text // New metadata or rules change no index.
	case last != nil && !last.EntriesWrittenOut() && strings.Contains(last.Text, "map<"):
		// The subject's consumers may depend on its maps.
	case v.withEntries != "":
		c.Text = v.withEntries
	}
	return &c
}

// hasDescriptor compares without regard to the form of maps, if the draft or the version was sent as a descriptor. Two texts that
// clients sent in different forms stay two schemas, because each client counts the messages of its own text.
func (v *Verdict) hasDescriptor(old *Version) bool {
	return v.schema != nil && old.Type == v.content.Type && (v.Format != "" || old.EntriesWrittenOut()) && v.hasReferences(old) &&
		v.fingerprintOfVersion(old, false).withMaps == v.ownFingerprint().withMaps
}

// miscounts says whether a client that normalizes its text would write indexes that mean other messages in a version's text.
func (v *Verdict) miscounts(old *Version) bool {
	d := &v.of.draft
	return d.Normalize && v.normalized && !d.Amends && v.Format == "" && v.fingerprintOfVersion(old, false).shiftsIndexes
}

package registry

import (
	"slices"
	"strings"
)

// Most clients that send a Protobuf descriptor count its map entries in message indexes, and Java counts the messages of the text.
// They agree if the text has an empty message as a placeholder for each entry. Parsing removes the placeholders, so both texts are one schema.

// MapPrinter is a Schema whose maps have several forms.
type MapPrinter interface {
	// WithMaps returns the canonical text with no entry written out. It depends only on the descriptor.
	WithMaps() string
	// WithPlaceholders returns the text that has the descriptor's message indexes, or "" if the usual text will do.
	WithPlaceholders(normalized bool) string
	// HasPlaceholders says whether the parsed text had any.
	HasPlaceholders() bool
}

// newContent is the content of a new version.
func (v *Verdict) newContent() *Content {
	c := *v.content
	if v.withPlaceholders != "" && !v.keepsText() && v.needsPlaceholders() {
		c.Text = v.withPlaceholders
	}
	return &c
}

func (v *Verdict) needsPlaceholders() bool {
	d, last := &v.of.draft, v.of.history.latest()
	switch {
	case v.ownFingerprint().hasPlaceholders:
		return true
	case d.ID >= 0:
		return false
	}
	for _, old := range slices.Backward(v.of.history.all()) {
		if v.repeats(old) && !v.miscounts(old) {
			return v.fingerprintOfVersion(old, false).hasPlaceholders // New metadata or rules change no index.
		}
	}
	if last != nil && strings.Contains(last.Text, "map<") && !v.fingerprintOfVersion(last, false).hasPlaceholders {
		return false // The subject's other producers may depend on its indexes.
	}
	return v.Format != "" && !d.SkipsMapEntries
}

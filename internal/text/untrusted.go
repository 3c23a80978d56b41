package text

import (
	"regexp"
	"strconv"
	"strings"
	"unicode/utf8"
)

// Clip returns a copy of a client's text that is short enough to keep and to log. Each topic name fits.
func Clip(text string) string { return ClipTo(text, 300) }

// ClipTo is Clip with another limit. The mark "…" follows the limit.
func ClipTo(text string, bytes int) string {
	if len(text) > bytes {
		return Cut(text, bytes) + "…"
	}
	return strings.Clone(text)
}

// Cut shortens a text without a mark, and without leaving half a character.
func Cut(text string, bytes int) string {
	if len(text) <= bytes {
		return text
	}
	return strings.ToValidUTF8(text[:bytes], "")
}

// OneLine escapes line ends, control characters and invalid bytes, so that a name can neither write lines into a log nor command a
// terminal.
func OneLine(text string) string {
	var b strings.Builder
	for len(text) > 0 {
		r, size := utf8.DecodeRuneInString(text)
		if char := text[:size]; strconv.IsGraphic(r) && utf8.ValidString(char) {
			b.WriteString(char)
		} else {
			b.WriteString(strings.Trim(strconv.Quote(char), `"`))
		}
		text = text[size:]
	}
	return b.String()
}

var plainWord = regexp.MustCompile(`^[\w/][\w.:@/=,+-]*$`)

// ShellWord quotes a text unless a shell takes it as it is.
func ShellWord(text string) string {
	if plainWord.MatchString(text) {
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}

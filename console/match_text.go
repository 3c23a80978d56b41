package console

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"slices"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// showing looks for a text in bytes, and in what the console prints for them: text or JSON with other blanks, a number, or hex.
func showing(text string) func([]byte) bool {
	has := containing(text)
	inFormatted, inBinary := showingFormatted(text, has), showingAsBinary(text)
	return func(b []byte) bool { return has(b) || inFormatted(b) || inBinary(b) }
}

// showingFormatted formats only the values that have all words of the text, because formatting changes nothing but the blanks between them.
func showingFormatted(text string, has func([]byte) bool) func([]byte) bool {
	const between = " \t:,{}[]"
	if !strings.ContainsAny(text, between) {
		return func([]byte) bool { return false }
	}
	var words []func([]byte) bool
	for word := range strings.FieldsFuncSeq(text, func(r rune) bool { return strings.ContainsRune(between, r) }) {
		words = append(words, containing(word))
	}
	hasBlank := strings.Contains(text, " ")
	var line bytes.Buffer
	return func(b []byte) bool {
		isJSON := looksLikeJSON(b)
		if !isJSON && !hasBlank || slices.ContainsFunc(words, func(has func([]byte) bool) bool { return !has(b) }) {
			return false
		}
		if line.Reset(); isJSON && json.Compact(&line, b) == nil {
			return has(line.Bytes()) || hasBlank && (has(asInList(line.Bytes())) || has(asPasted(indented(line.String()))))
		}
		return hasBlank && (has(asInList(b)) || has(asPasted(string(b))))
	}
}

// asInList has one blank for each run of white space, as a browser shows it.
func asInList(b []byte) []byte { return bytes.Join(bytes.Fields(b), []byte(" ")) }

var lineEnds = strings.NewReplacer("\r\n", " ", "\n", " ")

// asPasted is what a search field makes of several lines.
func asPasted(lines string) []byte { return []byte(lineEnds.Replace(lines)) }

// parseHex also reads the bytes of a dump, which have blanks between them.
func parseHex(typed string) ([]byte, error) {
	return hex.DecodeString(strings.Join(strings.Fields(typed), ""))
}

func showingAsBinary(text string) func([]byte) bool {
	want, err := parseHex(text)
	return func(b []byte) bool {
		if n, ok := binaryNumber(b); ok && strings.Contains(n, text) {
			return read(b, "", previewBytes).Kind == "number"
		}
		return err == nil && bytes.Contains(b, want) && read(b, "", previewBytes).Kind == "hex"
	}
}

// containing looks for a text, also where JSON has escaped it. A text without capitals also finds capitals.
func containing(text string) func([]byte) bool {
	want, anyCase := []byte(text), strings.ToLower(text) == text
	var lower []byte
	has := func(b []byte) bool {
		if anyCase {
			lower = lowerInto(lower, skipMisses(b, want))
			b = lower
		}
		return containsWord(b, want)
	}
	return func(b []byte) bool { return has(b) || bytes.IndexByte(b, '\\') >= 0 && has(unescaped(b)) }
}

// unescaped has the characters that JSON's escapes stand for, except \n and its like.
// Python writes all beyond ASCII as \u00fc, Go does so with & and <, and PHP writes \/.
func unescaped(b []byte) []byte {
	const unitSize = len(`\u00fc`)
	out := make([]byte, 0, len(b))
	for len(b) > 0 {
		size := 1
		switch r, ok := escapedUnit(b); {
		case ok:
			size = unitSize
			if low, _ := escapedUnit(b[size:]); utf16.DecodeRune(r, low) != utf8.RuneError {
				r, size = utf16.DecodeRune(r, low), 2*unitSize
			}
			out = utf8.AppendRune(out, r)
		case len(b) > 1 && b[0] == '\\' && strings.IndexByte(`\/"`, b[1]) >= 0:
			out, size = append(out, b[1]), 2
		default:
			out = append(out, b[0])
		}
		b = b[size:]
	}
	return out
}

// escapedUnit reads \u and four hexadecimal digits.
func escapedUnit(b []byte) (unit rune, ok bool) {
	var n [2]byte
	if len(b) < 6 || b[0] != '\\' || b[1] != 'u' {
		return 0, false
	}
	_, err := hex.Decode(n[:], b[2:6])
	return rune(n[0])<<8 | rune(n[1]), err == nil
}

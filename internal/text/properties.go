package text

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// Property is one key of a properties file with the place it was found at, so
// that an error can name the line that a person has to mend.
type Property struct {
	Key, Value string
	// Line is the first line of the entry, counted from 1.
	Line int
}

// ParseProperties reads the format of java.util.Properties.load: comments with
// # and !, keys ended by =, : or blanks, logical lines continued by a
// backslash, \t \n \r \f and \uXXXX escapes. A later entry
// for a key replaces an earlier one, as in Java, but both are returned in
// order of appearance. No ${...} expansion takes place: Kafka has none, and JAAS
// lines may contain it.
//
// Keys and values must be UTF-8 after Decode. Comments may have any encoding.
func ParseProperties(data []byte) ([]Property, error) {
	text, err := Decode(data)
	if err != nil {
		return nil, err
	}
	text = strings.ReplaceAll(text, "\r\n", "\n")
	text = strings.ReplaceAll(text, "\r", "\n")
	lines := strings.Split(text, "\n")

	var props []Property
	for i := 0; i < len(lines); i++ {
		first := i + 1
		line := strings.TrimLeft(lines[i], " \t\f")
		if line == "" || line[0] == '#' || line[0] == '!' {
			continue
		}
		for continued(line) {
			line = line[:len(line)-1]
			i++
			if i == len(lines) {
				break
			}
			line += strings.TrimLeft(lines[i], " \t\f")
		}
		rawKey, rawValue := splitProperty(line)
		if !utf8.ValidString(line) {
			what := "the key"
			if utf8.ValidString(rawKey) {
				what = rawKey + ": the value"
			}
			offset, invalid, _ := firstInvalid(strings.Join(lines[first-1:min(i+1, len(lines))], "\n"))
			// The message has only one character, because the value may be a secret.
			return nil, fmt.Errorf(`line %d: %s is not UTF-8: save the file as UTF-8, or use \u escapes, such as \u%04x for the byte 0x%X of ISO-8859-1`,
				first+offset, what, invalid, invalid)
		}
		key, err := unescape(rawKey)
		if err != nil {
			return nil, fmt.Errorf("line %d: %w", first, err)
		}
		value, err := unescape(rawValue)
		if err != nil {
			return nil, fmt.Errorf("line %d: %s: %w", first, key, err)
		}
		if key == "" {
			return nil, fmt.Errorf("line %d: no key before the separator", first)
		}
		props = append(props, Property{Key: key, Value: value, Line: first})
	}
	return props, nil
}

// continued reports whether the line ends in an odd number of backslashes,
// that is, in one that is not itself escaped.
func continued(line string) bool {
	n := len(line) - len(strings.TrimRight(line, `\`))
	return n%2 == 1
}

// splitProperty cuts a logical line at the first unescaped separator. Blanks
// around the separator belong to neither side; blanks after the value do.
func splitProperty(line string) (key, value string) {
	end := len(line)
	for i := 0; i < len(line); i++ {
		if line[i] == '\\' {
			i++
			continue
		}
		if strings.IndexByte("=: \t\f", line[i]) >= 0 {
			end = i
			break
		}
	}
	rest := strings.TrimLeft(line[end:], " \t\f")
	if rest != "" && (rest[0] == '=' || rest[0] == ':') {
		rest = strings.TrimLeft(rest[1:], " \t\f")
	}
	return line[:end], rest
}

func unescape(s string) (string, error) {
	if strings.IndexByte(s, '\\') < 0 {
		return s, nil
	}
	var b strings.Builder
	high := rune(-1) // the first half of a pair of \u escapes that make one character
	for i := 0; i < len(s); i++ {
		if s[i] != '\\' {
			b.WriteByte(s[i])
			continue
		}
		i++
		if i == len(s) {
			break
		}
		switch s[i] {
		case 't':
			b.WriteByte('\t')
		case 'n':
			b.WriteByte('\n')
		case 'r':
			b.WriteByte('\r')
		case 'f':
			b.WriteByte('\f')
		case 'u':
			if i+4 >= len(s) {
				return "", errEscape
			}
			code, err := strconv.ParseUint(s[i+1:i+5], 16, 16)
			if err != nil {
				return "", errEscape
			}
			i += 4
			switch r := rune(code); {
			case high >= 0:
				b.WriteRune(utf16.DecodeRune(high, r))
				high = -1
			case r >= 0xd800 && r < 0xdc00 && strings.HasPrefix(s[i+1:], `\u`):
				high = r
			default:
				b.WriteRune(r)
			}
		default:
			b.WriteByte(s[i])
		}
	}
	return b.String(), nil
}

// errEscape leaves the text out, as it may be a secret.
var errEscape = errors.New(`malformed \uXXXX escape: write \\ for a backslash`)

// EscapeValue writes a value so that Java's properties and ParseProperties
// read it back. Kafka reads its file as ISO-8859-1, so other characters are escaped.
func EscapeValue(s string) string {
	var b strings.Builder
	for i, r := range s {
		switch {
		case r == ' ' && i > 0:
			b.WriteByte(' ')
		case r == ' ' || r == '\\':
			b.WriteByte('\\')
			b.WriteRune(r)
		case r == '\n':
			b.WriteString(`\n`)
		case r == '\r':
			b.WriteString(`\r`)
		case r == '\t':
			b.WriteString(`\t`)
		case r < ' ' || r > '~':
			for _, unit := range utf16.AppendRune(nil, r) {
				fmt.Fprintf(&b, `\u%04X`, unit)
			}
		default:
			b.WriteRune(r)
		}
	}
	return b.String()
}

var separators = strings.NewReplacer("=", `\=`, ":", `\:`, " ", `\ `)

// EscapeKey is EscapeValue for a key, which a separator would end.
func EscapeKey(key string) string { return separators.Replace(EscapeValue(key)) }

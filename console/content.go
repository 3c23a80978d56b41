package console

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"math"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"
)

// content is a key, a value or a header as people read it.
type content struct {
	Text string
	// Kind is null, empty, JSON, text, number or hex; or the name of a schema.
	Kind string
	// Size is that of the bytes, Cut says that Text is only their beginning.
	Size int64
	Cut  bool
}

// Null says that there is nothing, which is not the same as an empty text.
func (c content) Null() bool { return c.Kind == "null" }

// How much of a record is shown: in a list, and on its own page.
const (
	previewBytes = 300
	shownBytes   = 64 << 10
)

// read makes text of bytes: as somebody wishes ("text", "hex", "json"), or with "" as it
// looks. At most as much of it is looked at as is shown, but for small JSON.
func read(b []byte, as string, most int) content {
	c := content{Size: int64(len(b))}
	switch {
	case b == nil:
		c.Kind = "null"
		return c
	case len(b) == 0:
		c.Kind = "empty"
		return c
	}
	shown := b[:min(len(b), most)]
	c.Cut = len(b) > most
	if as == "" || as == "json" {
		if len(b) <= shownBytes && looksLikeJSON(b) && json.Valid(b) {
			return c.json(b, most)
		}
	}
	if as != "hex" {
		if whole := wholeRunes(shown, c.Cut); as == "text" || readable(whole) {
			c.Kind, c.Text = "text", strings.ToValidUTF8(string(whole), "\ufffd")
			return c
		}
		if n, ok := binaryNumber(b); ok && as == "" {
			c.Kind, c.Text = "number", n
			return c
		}
	}
	c.Kind = "hex"
	if most > previewBytes {
		const perByte = 5 // hex.Dump writes about as many characters
		c.Text, c.Cut = hex.Dump(b[:min(len(b), most/perByte)]), len(b) > most/perByte
		return c
	}
	c.Text, c.Cut = hex.EncodeToString(b[:min(len(b), most/2)]), len(b) > most/2
	return c
}

func looksLikeJSON(b []byte) bool {
	b = bytes.TrimLeft(b, " \t\r\n")
	return len(b) > 0 && (b[0] == '{' || b[0] == '[')
}

// json is one line in a list, and indented where there is room.
func (c content) json(b []byte, most int) content {
	var out bytes.Buffer
	if most > previewBytes {
		_ = json.Indent(&out, b, "", "  ") // b is valid
	} else {
		_ = json.Compact(&out, b)
	}
	c.Kind, c.Cut = "JSON", out.Len() > most
	c.Text = strings.ToValidUTF8(string(wholeRunes(out.Bytes()[:min(out.Len(), most)], c.Cut)), "\ufffd")
	return c
}

// wholeRunes leaves out a character that was cut at the end.
func wholeRunes(b []byte, truncated bool) []byte {
	for i := 1; truncated && i < utf8.UTFMax && i <= len(b); i++ {
		if at := len(b) - i; utf8.RuneStart(b[at]) {
			if !utf8.FullRune(b[at:]) {
				return b[:at]
			}
			break
		}
	}
	return b
}

func readable(b []byte) bool {
	if !utf8.Valid(b) {
		return false
	}
	for _, r := range string(b) {
		if unicode.IsControl(r) && !strings.ContainsRune("\n\r\t", r) {
			return false
		}
	}
	return true
}

// binaryNumber reads what Kafka's serializers of numbers write.
func binaryNumber(b []byte) (string, bool) {
	switch len(b) {
	case 4:
		return strconv.Itoa(int(int32(binary.BigEndian.Uint32(b)))), true
	case 8:
		n := binary.BigEndian.Uint64(b)
		if f := math.Float64frombits(n); b[0]&0x7f >= 0x3e && b[0]&0x7f < 0x44 && !math.IsNaN(f) {
			return strconv.FormatFloat(f, 'g', -1, 64), true // a whole number would be beyond 10^18
		}
		return strconv.FormatInt(int64(n), 10), true
	}
	return "", false
}

// millis is a time of Kafka's, which is -1 where there is none.
func millis(ms int64) time.Time {
	if ms < 0 {
		return time.Time{}
	}
	return time.UnixMilli(ms).UTC()
}

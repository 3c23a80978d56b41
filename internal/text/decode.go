package text

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// NewReader drops a byte order mark, and converts UTF-16 that has such a mark, as Windows PowerShell writes it. All other bytes pass
// unchanged, because a guess at the encoding would let one line change the meaning of another.
func NewReader(in io.Reader) io.Reader {
	buffered := bufio.NewReaderSize(in, 64<<10)
	// The transformer waits for three bytes, which a short first line at a terminal does not have.
	switch first, err := buffered.Peek(1); {
	case errors.Is(err, io.EOF): // a terminal reports Ctrl-D only once
		return strings.NewReader("")
	case err == nil && first[0] < byteOrderMark[0]:
		return buffered
	}
	return transform.NewReader(buffered, unicode.BOMOverride(transform.Nop))
}

// Convert is NewReader for bytes in memory.
func Convert(data []byte) []byte {
	converted, _, _ := transform.Bytes(unicode.BOMOverride(transform.Nop), data) // with complete input, neither decoder fails
	return converted
}

var errNoText = errors.New("it has NUL bytes: it is no text, or UTF-16 without a byte order mark; save it as UTF-8")

// Decode is Convert for a format that has no NUL bytes. The result need not be UTF-8, so that a parser can skip comments in any encoding.
func Decode(data []byte) (string, error) {
	data = Convert(data)
	if bytes.IndexByte(data, 0) >= 0 {
		return "", errNoText
	}
	return string(data), nil
}

// Secret is Decode for data that is one value as a whole, and so must be UTF-8. Its errors repeat nothing of the data. It trims nothing,
// because each source documents its own trimming, and stored passwords depend on that.
func Secret(data []byte) (string, error) {
	secret, err := Decode(data)
	if offset, _, found := firstInvalid(secret); found {
		return "", fmt.Errorf("line %d is not UTF-8; save it as UTF-8", 1+offset)
	}
	return secret, err
}

// firstInvalid finds the first byte that is not UTF-8, and counts the lines before its line.
func firstInvalid(text string) (linesBefore int, invalid byte, found bool) {
	for i, r := range text {
		if r == utf8.RuneError && !strings.HasPrefix(text[i:], string(utf8.RuneError)) {
			return strings.Count(text[:i], "\n"), text[i], true
		}
	}
	return 0, 0, false
}

const byteOrderMark = "\ufeff"

// TrimMark drops the byte order mark of a text that did not come from a file directly, such as a form's field or a stored schema.
func TrimMark[T string | []byte](text T) T {
	if n := len(byteOrderMark); len(text) >= n && string(text[:n]) == byteOrderMark {
		return text[n:]
	}
	return text
}

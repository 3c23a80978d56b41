package text

import (
	"encoding/binary"
	"io"
	"slices"
	"strings"
	"testing"
	"unicode/utf16"
	"unicode/utf8"
)

func TestDecodeAsEditorsSave(t *testing.T) {
	const text = "listeners=PLAINTEXT://:9092\r\nbroker.rack=café \U0001f40c\r\n"
	little, big := []byte("\xff\xfe"), []byte("\xfe\xff")
	for _, u := range utf16.Encode([]rune(text)) {
		little, big = binary.LittleEndian.AppendUint16(little, u), binary.BigEndian.AppendUint16(big, u)
	}
	want := []Property{{"listeners", "PLAINTEXT://:9092", 1}, {"broker.rack", "café \U0001f40c", 2}}
	for name, data := range map[string][]byte{
		"UTF-8": []byte(text), "UTF-8 with a mark": []byte("\ufeff" + text), "UTF-16, little end first": little, "UTF-16, big end first": big,
	} {
		got, err := ParseProperties(data)
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("%s: %+v, %v", name, got, err)
		}
	}
	for name, data := range map[string][]byte{"UTF-16 without a mark": little[2:], "an archive": []byte("PK\x03\x04\x00\x00")} {
		if _, err := ParseProperties(data); err == nil || strings.Contains(err.Error(), "\n") || !strings.Contains(err.Error(), "UTF-16") {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestEscapedPairs(t *testing.T) {
	got, err := ParseProperties([]byte(`a=\uD83D\uDC0C\u00e9` + "\n" + `b=\uD83Dx`))
	if err != nil || got[0].Value != "\U0001f40cé" || got[1].Value != "\ufffdx" {
		t.Errorf("%+v, %v", got, err)
	}
}

// FuzzEscapeValue holds what is written against what is read.
func FuzzEscapeValue(f *testing.F) {
	f.Add(" v\\\n\t\r=:#! é\U0001f40c ")
	f.Fuzz(func(t *testing.T, value string) {
		value = strings.ToValidUTF8(value, "")
		got, err := ParseProperties([]byte("k=" + EscapeValue(value)))
		if err != nil || len(got) != 1 || got[0].Value != value {
			t.Errorf("%q is read as %+v, %v", value, got, err)
		}
	})
}

// FuzzDecode wants a stream to give the same as bytes in memory, and UTF-8 without a mark to stay as it is.
func FuzzDecode(f *testing.F) {
	for _, seed := range []string{"", "a", "\xef", "\ufeffä", "\xff\xfea\x00", "\xfe\xff\xd8", "\xe4\ufffd"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, in string) {
		converted := string(Convert([]byte(in)))
		if streamed, err := io.ReadAll(NewReader(strings.NewReader(in))); err != nil || string(streamed) != converted {
			t.Errorf("%q is %q in memory, and %q, %v as a stream", in, converted, streamed, err)
		}
		if utf8.ValidString(in) && converted != TrimMark(in) {
			t.Errorf("%q became %q", in, converted)
		}
		if secret, err := Secret([]byte(in)); (err == nil) != (utf8.ValidString(converted) && !strings.Contains(converted, "\x00")) {
			t.Errorf("%q is the secret %q, %v", in, secret, err)
		}
	})
}

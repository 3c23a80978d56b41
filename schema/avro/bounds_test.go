package avro

import (
	"fmt"
	"strings"
	"testing"

	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// TestJSONIsBounded has short schemas and payloads that stand for much.
func TestJSONIsBounded(t *testing.T) {
	doubling := `{"type":"record","name":"r0","fields":[{"name":"n","type":"null"}]}`
	for i := range 40 {
		doubling = fmt.Sprintf(`{"type":"record","name":"r%d","fields":[{"name":"a","type":%s},{"name":"b","type":"r%d"}]}`, i+1, doubling, i)
	}
	var nulls strings.Builder
	for i := range 200 {
		fmt.Fprintf(&nulls, `,{"name":"%s%d","type":"null"}`, strings.Repeat("x", 1000), i)
	}
	list := func(item string) string { return `{"type":"array","items":` + item + `}` }
	thousand := append(append([]byte{0xd0, 0x0f}, make([]byte, 1000)...), 0)
	for name, tc := range map[string]struct {
		schema  string
		payload []byte
		fits    bool
	}{
		"records that double":   {doubling, nil, false},
		"in a list":             {list(doubling), []byte{2, 0}, false},
		"in a union":            {`["null",` + doubling + `]`, []byte{2}, false},
		"long names":            {list(`{"type":"record","name":"r","fields":[{"name":"b","type":"boolean"}` + nulls.String() + `]}`), thousand, false},
		"a long list":           {list(`"boolean"`), thousand, true},
		"a megabyte of numbers": {list(`"int"`), append(append([]byte{0x80, 0x80, 0x80, 0x01}, make([]byte, 1<<20)...), 0), true},
	} {
		t.Run(name, func(t *testing.T) {
			if strings.Contains(tc.schema, doubling) {
				testutil.OnlyInFull(t, "it writes 16 MB of text in pieces of a few bytes")
			}
			s, err := Format{}.Parse(tc.schema, nil)
			if err != nil {
				t.Fatal(err)
			}
			text, err := s.(*Schema).JSON(tc.payload)
			if tc.fits != (err == nil) || len(text) > maxJSON {
				t.Fatalf("%d bytes of text, error %v", len(text), err)
			}
		})
	}
}

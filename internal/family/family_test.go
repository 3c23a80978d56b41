package family

import (
	"strings"
	"testing"
	"unicode/utf8"
)

var stems = map[string]string{
	"":                             "",
	"billing":                      "billing",
	"console-consumer-83917":       "console-consumer",
	"connector-consumer-s3-sink-0": "connector-consumer-s3-sink",
	"orders.v2":                    "orders.v2",
	"mailer@host (github.com/segmentio/kafka-go)":    "mailer",
	"anonymous.5b0c6a1e-77d2-4c0e-9a51-0d6f3e1b2c44": "anonymous",
	"fraud-deadbeef-77d2-StreamThread-1":             "fraud",
	"5b0c6a1e-77d2-4c0e-9a51-0d6f3e1b2c44":           "",
	"job_run#K7QWZ2MNB4":                             "job_run",
	"größe-1":                                        "größe",
	"__consumer_offsets":                             "__consumer_offsets",
	strings.Repeat("x", 1000):                        strings.Repeat("x", longestStem),
}

func TestStem(t *testing.T) {
	for id, want := range stems {
		var got string
		allocations := testing.AllocsPerRun(10, func() { got = Stem(id) })
		if got != want || allocations > 0 {
			t.Errorf("%q: got %q with %v allocations, want %q", id, got, allocations, want)
		}
	}
}

func FuzzStem(f *testing.F) {
	for id := range stems {
		f.Add(id)
	}
	f.Fuzz(func(t *testing.T, id string) {
		stem := Stem(id)
		if !strings.HasPrefix(id, stem) || len(stem) > longestStem || Stem(stem) != stem || !utf8.ValidString(Pattern(stem)) {
			t.Errorf("%q has the stem %q", id, stem)
		}
	})
}

package rest

import (
	"strings"
	"testing"

	"github.com/gregor-broker/gregor/schema/registry"
)

func TestFingerprintsAreTakenOnce(t *testing.T) {
	p, source, taken := newParser(nil), &registry.Source{Text: `"int"`}, 0
	for i := range 10 {
		p.Fingerprint(source, i%2 == 0, func() registry.Fingerprint { taken++; return registry.Fingerprint{} })
	}
	if taken != 2 {
		t.Errorf("%d fingerprints were taken, want the written and the resolved one", taken)
	}
}

// formatFunc is a format that parses nothing.
type formatFunc func()

func (f formatFunc) Parse(string, []registry.Reference) (registry.Schema, error) {
	f()
	return struct{ registry.Schema }{}, nil
}

// TestCacheCountsReferences: many small schemas import a large one, and each has its own parsed copy of it.
func TestCacheCountsReferences(t *testing.T) {
	for _, size := range []int{100 << 10, 1500 << 10, 3500 << 10} {
		p := newParser(map[string]registry.Format{"": formatFunc(func() {})})
		large := []registry.Reference{{Source: &registry.Source{Text: strings.Repeat("x", size)}}}
		through := []registry.Reference{{Source: &registry.Source{References: large}}}
		for range 100 {
			if _, err := p.Registered("", &registry.Source{References: through}); err != nil {
				t.Fatal(err)
			}
			if kept := len(p.recent) + len(p.former); kept*size*parsedFactor > mostParsed {
				t.Fatalf("the cache has %d schemas with %d KB of imports each", kept, size>>10)
			}
		}
	}
}

func TestLargeSchemasAreParsedOneAtATime(t *testing.T) {
	var p *parser
	alone := false
	p = newParser(map[string]registry.Format{"": formatFunc(func() {
		if alone = !p.large.TryLock(); !alone {
			p.large.Unlock()
		}
	})})
	for size, want := range map[int]bool{largeText: false, largeText + 1: true} {
		if _, err := p.Parse("", "", []registry.Reference{{Source: &registry.Source{Text: strings.Repeat("x", size)}}}); err != nil || alone != want {
			t.Errorf("%d bytes are parsed alone: %v, %v", size, alone, err)
		}
	}
}

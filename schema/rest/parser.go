package rest

import (
	"errors"
	"runtime"
	"slices"
	"sync"
	"weak"

	"github.com/gregor-broker/gregor/schema/registry"
)

// parser parses schemas and remembers those that are registered. It is a registry.Parser.
type parser struct {
	formats map[string]registry.Format

	// large is held while a schema with more than largeText is parsed.
	large sync.Mutex

	mu sync.Mutex
	// recent and former are what was parsed, by its source. When recent is full it becomes
	// former, and what is not asked for again is forgotten with that.
	recent, former map[*registry.Source]registry.Schema
	cost           int

	// fingerprints has a registry.Fingerprint by fingerprintKey, until the source is garbage.
	fingerprints sync.Map
}

type fingerprintKey struct {
	source   weak.Pointer[registry.Source]
	resolved bool
}

var _ registry.FingerprintKeeper = (*parser)(nil)

// What schemas take in parsed form is estimated: so much each, and so many times their text.
const (
	mostParsed   = 32 << 20
	parsedBytes  = 8 << 10
	parsedFactor = 16
)

// largeText is the text, references included, beyond which schemas are parsed one at a time. Parsing Protobuf takes more
// than 40 times the memory of the text.
const largeText = 256 << 10

// textBytes is the size of a text and of all that it refers to. A parsed schema has its own copy of each reference.
func textBytes(text string, refs []registry.Reference) int {
	n, seen := len(text), map[*registry.Source]bool{}
	for next := slices.Clone(refs); len(next) > 0; next = next[1:] {
		if source := next[0].Source; !seen[source] {
			seen[source], n, next = true, n+len(source.Text), append(next, source.References...)
		}
	}
	return n
}

func parsedCost(text string, refs []registry.Reference) int {
	return parsedBytes + parsedFactor*textBytes(text, refs)
}

func newParser(formats map[string]registry.Format) *parser {
	return &parser{formats: formats, recent: map[*registry.Source]registry.Schema{}}
}

func (p *parser) Parse(kind, text string, refs []registry.Reference) (registry.Schema, error) {
	format := p.formats[kind]
	if format == nil {
		return nil, errors.New("there is no such type")
	}
	if textBytes(text, refs) > largeText {
		p.large.Lock()
		defer p.large.Unlock()
	}
	return format.Parse(text, refs)
}

func (p *parser) Registered(kind string, source *registry.Source) (registry.Schema, error) {
	if s := p.known(source); s != nil {
		return s, nil
	}
	s, err := p.Parse(kind, source.Text, source.References)
	if err != nil {
		return nil, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.remember(source, s)
	return s, nil
}

func (p *parser) Fingerprint(source *registry.Source, resolved bool, take func() registry.Fingerprint) registry.Fingerprint {
	key := fingerprintKey{weak.Make(source), resolved}
	if known, ok := p.fingerprints.Load(key); ok {
		return known.(registry.Fingerprint)
	}
	f := take()
	if _, raced := p.fingerprints.LoadOrStore(key, f); !raced {
		// The cleanup must not keep the parser alive, because the parser's cache refers to the source.
		runtime.AddCleanup(source, func(owner weak.Pointer[parser]) {
			if p := owner.Value(); p != nil {
				p.fingerprints.Delete(key)
			}
		}, weak.Make(p))
	}
	return f
}

func (p *parser) known(source *registry.Source) registry.Schema {
	p.mu.Lock()
	defer p.mu.Unlock()
	s := p.recent[source]
	if s == nil {
		if s = p.former[source]; s != nil {
			p.remember(source, s)
		}
	}
	return s
}

func (p *parser) remember(source *registry.Source, s registry.Schema) {
	cost := parsedCost(source.Text, source.References)
	if cost > mostParsed {
		return
	}
	switch p.cost += cost; {
	case cost > mostParsed/2:
		p.former, p.recent, p.cost = nil, map[*registry.Source]registry.Schema{}, cost
	case p.cost > mostParsed/2:
		p.former, p.recent, p.cost = p.recent, map[*registry.Source]registry.Schema{}, cost
	}
	p.recent[source] = s
}

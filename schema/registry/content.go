package registry

import (
	"crypto/md5" //nolint:gosec // names a schema as other registries do; nothing is kept safe by it
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"hash"
	"maps"
	"slices"
)

// Ref is how a schema refers to another one. Version is -1 for the latest one until it is
// registered.
type Ref struct {
	Name    string `json:"name"`
	Subject string `json:"subject"`
	Version int32  `json:"version"`
}

// Metadata is what users say about a schema.
type Metadata struct {
	Tags       map[string][]string `json:"tags,omitempty"`
	Properties map[string]string   `json:"properties,omitempty"`
	Sensitive  []string            `json:"sensitive,omitempty"`
}

// RuleSet is what clients do to records with a schema. The registry keeps it for them.
type RuleSet struct {
	MigrationRules []Rule `json:"migrationRules,omitempty"`
	DomainRules    []Rule `json:"domainRules,omitempty"`
	EncodingRules  []Rule `json:"encodingRules,omitempty"`
	EnableAt       string `json:"enableAt,omitempty"`
}

// Rule is one of a RuleSet.
type Rule struct {
	Name      string            `json:"name,omitempty"`
	Doc       string            `json:"doc,omitempty"`
	Kind      string            `json:"kind,omitempty"`
	Mode      string            `json:"mode,omitempty"`
	Type      string            `json:"type,omitempty"`
	Tags      []string          `json:"tags,omitempty"`
	Params    map[string]string `json:"params,omitempty"`
	Expr      string            `json:"expr,omitempty"`
	OnSuccess string            `json:"onSuccess,omitempty"`
	OnFailure string            `json:"onFailure,omitempty"`
	Disabled  bool              `json:"disabled,omitempty"`
}

// Content is what an id stands for. It never changes.
type Content struct {
	Type       string
	Text       string
	References []Ref
	Metadata   *Metadata
	RuleSet    *RuleSet
	// sum is what another registry found the guid to be, in base 64. It may have counted
	// what it keeps in another form.
	sum string
}

func (c *Content) equal(other *Content) bool {
	return c.Type == other.Type && c.Text == other.Text && slices.Equal(c.References, other.References) &&
		sameMetadata(c.Metadata, other.Metadata) && sameRules(c.RuleSet, other.RuleSet)
}

// guid is the same for the same content in every registry: a client can find a schema by it
// whose id differs between them.
type guid [md5.Size]byte

func (g guid) String() string {
	return fmt.Sprintf("%x-%x-%x-%x-%x", g[:4], g[4:6], g[6:8], g[8:10], g[10:])
}

func (c *Content) guid() (g guid) {
	if n, err := base64.StdEncoding.Decode(make([]byte, len(c.sum)), []byte(c.sum)); err == nil && n == len(g) {
		_, _ = base64.StdEncoding.Decode(g[:], []byte(c.sum))
		return g
	}
	h := md5.New() //nolint:gosec // see guid
	add(h, c.Text)
	for _, r := range c.References {
		add(h, r.Name, r.Subject)
		_ = binary.Write(h, binary.BigEndian, r.Version) // a hash's Write never fails
	}
	if m := c.Metadata; m != nil {
		add(h, "\x01")
		for _, key := range slices.Sorted(maps.Keys(m.Tags)) {
			add(h, key)
			add(h, m.Tags[key]...)
		}
		addMap(h, m.Properties)
		add(h, m.Sensitive...)
	}
	if s := c.RuleSet; s != nil {
		add(h, "\x01")
		for _, rules := range [][]Rule{s.MigrationRules, s.DomainRules, s.EncodingRules} {
			for i := range rules {
				rules[i].hash(h)
			}
		}
		add(h, s.EnableAt)
	}
	h.Sum(g[:0])
	return g
}

func (r *Rule) hash(h hash.Hash) {
	add(h, r.Name, r.Doc, r.Kind, r.Mode, r.Type)
	add(h, r.Tags...)
	addMap(h, r.Params)
	add(h, r.Expr, r.OnSuccess, r.OnFailure)
	if r.Disabled {
		add(h, "\x01")
	}
}

func add(h hash.Hash, texts ...string) {
	for _, t := range texts {
		_, _ = h.Write([]byte(t)) // a hash's Write never fails
	}
}

func addMap(h hash.Hash, m map[string]string) {
	for _, key := range slices.Sorted(maps.Keys(m)) {
		add(h, key, m[key])
	}
}

// versionProperty is a property in which clients say which version a schema is. Schemas
// that differ in nothing else are the same.
const versionProperty = "confluent:version"

// aboutTheSame compares metadata without versionProperty.
func aboutTheSame(a, b *Metadata) bool {
	return sameMetadata(a.withoutVersion(), b.withoutVersion())
}

func (m *Metadata) property(name string) string {
	if m == nil {
		return ""
	}
	return m.Properties[name]
}

func (m *Metadata) withoutVersion() *Metadata {
	if m == nil || m.Properties[versionProperty] == "" {
		return m
	}
	out := *m
	out.Properties = maps.Clone(m.Properties)
	delete(out.Properties, versionProperty)
	if len(out.Properties) == 0 {
		out.Properties = nil
	}
	if out.Properties == nil && out.Tags == nil && out.Sensitive == nil {
		return nil
	}
	return &out
}

// Clean returns nil for metadata that say nothing.
func (m *Metadata) Clean() *Metadata {
	if m == nil || len(m.Tags) == 0 && len(m.Properties) == 0 && len(m.Sensitive) == 0 {
		return nil
	}
	return m
}

// Clean returns nil for a set without rules.
func (s *RuleSet) Clean() *RuleSet {
	if s == nil || len(s.MigrationRules) == 0 && len(s.DomainRules) == 0 && len(s.EncodingRules) == 0 {
		return nil
	}
	return s
}

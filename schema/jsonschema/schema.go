package jsonschema

import (
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"

	js "github.com/santhosh-tekuri/jsonschema/v6"
	"golang.org/x/text/language"
	"golang.org/x/text/message"

	"github.com/gregor-broker/gregor/schema/registry"
)

const (
	maxReferences = 1000
	// maxWeb bounds a schema with all that it refers to.
	maxWeb = 4 << 20
)

// base is where the schema stands for its relative references. No user's URL has this form.
const base = "schema://registry/"

// Format parses schemas.
type Format struct{}

var _ registry.Format = Format{}

// schema is a parsed schema, with all that it refers to.
type schema struct {
	root       *js.Schema
	canonical  string
	normalized string
	// whole is the text with those of its references, if what a $dynamicRef or $recursiveRef means
	// depends on the way to it. Such schemas are not compared part by part.
	whole string
	// hasLaterKeywords says that the schema, or one that it refers to, may have a keyword that draft 7 ignores.
	hasLaterKeywords bool
	// withNullable parses the schema again, and obeys nullableKeyword. It is nil if the schema does not have that keyword.
	withNullable func() (*schema, error)
	// asLatest parses the schema again, as validators do that assume the latest draft without a $schema, as Python's does.
	asLatest func() *schema
}

// Parse takes a schema of any draft or dialect. One that does not say its draft is of draft 7, as
// in other registries.
func (Format) Parse(text string, references []registry.Reference) (registry.Schema, error) {
	s, err := parseAs(reading{defaultDraft: js.Draft7}, text, references)
	if err != nil {
		return nil, err
	}
	s.asLatest = func() *schema {
		if s.root.DraftVersion == 7 {
			if latest, err := parseAs(reading{defaultDraft: js.Draft2020}, text, references); err == nil {
				return latest
			}
		}
		return s // The schema names another draft, or those validators reject it.
	}
	return s, nil
}

// laterKeywords finds the keywords that restrict records since draft 2019-09, and siblings of $ref, which count since then.
// A false match only costs a second comparison.
var laterKeywords = regexp.MustCompile(`,\s*"\$ref"|"\$ref"\s*:\s*"[^"]*"\s*,|"(prefixItems|dependent(Required|Schemas)|unevaluated(Items|Properties)|(min|max)Contains)"`)

// reading is how a serializer understands a schema.
type reading struct {
	defaultDraft  *js.Draft
	obeysNullable bool
}

func parseAs(how reading, text string, references []registry.Reference) (*schema, error) {
	tree, err := parseTree(text)
	if err != nil {
		return nil, err
	}
	sources, err := newLoader(references, len(text))
	if err != nil {
		return nil, err
	}
	sources.obeysNullable = how.obeysNullable
	compiler := js.NewCompiler()
	compiler.DefaultDraft(how.defaultDraft)
	compiler.UseLoader(sources)
	compiler.UseRegexpEngine(new(patterns).parse)
	if err := compiler.AddResource(base+"this", sources.forCompiler(tree)); err != nil {
		return nil, explain(err)
	}
	root, err := compiler.Compile(base + "this")
	if err != nil {
		return nil, explain(err)
	}
	learnFacts(dropBesideRefs(root))
	s := &schema{root: root, hasLaterKeywords: laterKeywords.MatchString(text) || slices.ContainsFunc(sources.loaded, laterKeywords.MatchString)}
	if nullableKeyword.MatchString(text) || slices.ContainsFunc(sources.loaded, nullableKeyword.MatchString) {
		s.withNullable = func() (*schema, error) { return parseAs(reading{how.defaultDraft, true}, text, references) }
	}
	s.canonical, s.normalized = compact(tree), key(tree.Plain())
	if sources.anchors.count(tree, keywords); sources.anchors.ambiguous() {
		s.whole = s.normalized + "\n" + strings.Join(sources.loaded, "\n")
	}
	return s, nil
}

func (s *schema) Canonical() string  { return s.canonical }
func (s *schema) Normalized() string { return s.normalized }

// loader finds the schemas that a $ref names among the references.
type loader struct {
	named map[string]*registry.Source
	bytes int
	// loaded are the texts that were asked for, and anchors those in them.
	loaded  []string
	anchors anchors
	// obeysNullable is as in reading.
	obeysNullable bool
}

func newLoader(references []registry.Reference, size int) (*loader, error) {
	named, err := registry.ByName(references, maxReferences)
	return &loader{named: named, bytes: size, anchors: anchors{}}, err
}

// Load implements [js.URLLoader]. A reference is named as the $ref that means it, which may be
// relative to the schema or to its $id.
func (l *loader) Load(address string) (any, error) {
	name := strings.TrimPrefix(address, base)
	for rest, found := name, true; found; _, rest, found = strings.Cut(rest, "/") {
		plainName, err := url.PathUnescape(rest)
		if err != nil {
			plainName = rest
		}
		for _, known := range []string{rest, plainName, rest + "#", "/" + rest, "./" + rest} {
			source := l.named[known]
			if source == nil {
				continue
			}
			if l.bytes += len(source.Text); l.bytes > maxWeb {
				return nil, fmt.Errorf("the schema and its references have more than %d bytes", maxWeb)
			}
			tree, err := parseTree(source.Text)
			if err != nil {
				return nil, fmt.Errorf("reference %q: %w", known, err)
			}
			l.loaded = append(l.loaded, source.Text)
			l.anchors.count(tree, keywords)
			return l.forCompiler(tree), nil
		}
	}
	return nil, fmt.Errorf("the schema refers to %q, and has no reference of that name", name)
}

// explain turns an error of the compiler into a sentence for the user.
func explain(err error) error {
	var load *js.LoadURLError
	if errors.As(err, &load) {
		return load.Err
	}
	var schema *js.SchemaValidationError
	var invalid *js.ValidationError
	if errors.As(err, &schema) && errors.As(schema.Err, &invalid) {
		for len(invalid.Causes) > 0 {
			invalid = invalid.Causes[0]
		}
		return fmt.Errorf("%s: %s", pointer(invalid.InstanceLocation), invalid.ErrorKind.LocalizedString(message.NewPrinter(language.English)))
	}
	return errors.New(strings.ReplaceAll(err.Error(), base+"this", ""))
}

func pointer(path []string) string {
	var b strings.Builder
	b.WriteByte('#')
	escape := strings.NewReplacer("~", "~0", "/", "~1")
	for _, part := range path {
		b.WriteString("/" + escape.Replace(part))
	}
	return b.String()
}

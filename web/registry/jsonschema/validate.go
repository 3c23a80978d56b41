package jsonschema

import (
	"encoding/json"
	"errors"
	"regexp"
	"strings"

	js "github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/gregor-broker/gregor/internal/schemacheck"
	"github.com/gregor-broker/gregor/web/registry/jsonschema/internal/jsoncheck"
)

var _ schemacheck.Compiler = (*schema)(nil)

// nullableKeyword is OpenAPI's, which the compiler drops and JavaScript's serializer obeys.
var nullableKeyword = regexp.MustCompile(`"nullable"\s*:\s*true`)

// Validator implements schemacheck.Compiler.
func (s *schema) Validator() schemacheck.Validator {
	if s.hasLaterKeywords {
		if latest := s.asLatest(); latest.root.DraftVersion != s.root.DraftVersion {
			return eitherDraft{s.compileValidator(), latest.compileValidator()}
		}
	}
	return s.compileValidator()
}

func (s *schema) compileValidator() schemacheck.Validator {
	return jsoncheck.Compile(s.root, jsoncheck.Options{
		Regexp:           func(re js.Regexp) *regexp.Regexp { return re.(*pattern).re },
		AmbiguousAnchors: s.whole != "",
		HasNullable:      s.hasNullable,
		CustomDialect:    s.hasCustomDialect(),
	})
}

// hasCustomDialect reports whether $schema names a meta-schema that may switch keywords off.
func (s *schema) hasCustomDialect() bool {
	var root struct {
		Dialect string `json:"$schema"`
	}
	if json.Unmarshal([]byte(s.canonical), &root) != nil || root.Dialect == "" {
		return false
	}
	return !strings.Contains(root.Dialect, "json-schema.org") && draftOf(root.Dialect) == js.Draft7.String()
}

// eitherDraft is for a schema without $schema. Java's serializer reads such a schema as draft 7, and Python's as the latest draft.
type eitherDraft struct{ draft7, latest schemacheck.Validator }

func (e eitherDraft) Validate(payload []byte, budget *schemacheck.Budget) error {
	err := e.draft7.Validate(payload, budget)
	if _, violates := errors.AsType[*schemacheck.Invalid](err); violates {
		return e.latest.Validate(payload, budget)
	}
	return err
}

func (e eitherDraft) Size() int { return e.draft7.Size() + e.latest.Size() }

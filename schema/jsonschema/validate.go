package jsonschema

import (
	"encoding/json"
	"errors"
	"strings"

	js "github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/gregor-broker/gregor/schema/jsonschema/internal/jsoncheck"
	"github.com/gregor-broker/gregor/schema/schemacheck"
)

var _ schemacheck.Compiler = (*schema)(nil)

// Validator implements schemacheck.Compiler.
func (s *schema) Validator() schemacheck.Validator {
	all := anyReading{s.compileValidator()}
	if s.hasLaterKeywords {
		if latest := s.asLatest(); latest.root.DraftVersion != s.root.DraftVersion {
			all = append(all, latest.compileValidator())
		}
	}
	if s.withNullable != nil {
		if nullable, err := s.withNullable(); err == nil {
			all = append(all, nullable.compileValidator())
		}
	}
	return all
}

func (s *schema) compileValidator() schemacheck.Validator {
	return jsoncheck.Compile(s.root, jsoncheck.Options{
		AmbiguousAnchors: s.whole != "",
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

// anyReading accepts what one of the serializers accepts. Without $schema, Java's assumes draft 7 and Python's the latest draft, and
// only JavaScript's knows nullable.
type anyReading []schemacheck.Validator

func (all anyReading) Validate(payload []byte, budget *schemacheck.Budget) (err error) {
	for _, validator := range all {
		err = validator.Validate(payload, budget)
		if _, violates := errors.AsType[*schemacheck.Invalid](err); !violates {
			break
		}
	}
	return err
}

func (all anyReading) Size() (bytes int) {
	for _, validator := range all {
		bytes += validator.Size()
	}
	return bytes
}

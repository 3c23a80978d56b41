package config

import (
	"fmt"
	"strings"
)

// ValidationLevel says how much of a key or a value the broker checks against the schema registry.
type ValidationLevel string

// The values of key.schema.validation and value.schema.validation.
const (
	ValidateNone   ValidationLevel = "none"
	ValidateID     ValidationLevel = "id"
	ValidateRecord ValidationLevel = "record"
	ValidateJSON   ValidationLevel = "json"
)

// SchemaValidation has a topic's settings for schema validation.
type SchemaValidation struct {
	Key, Value ValidationLevel
	// KeySubjects and ValueSubjects are empty for the default subjects, TOPIC-key and TOPIC-value.
	KeySubjects, ValueSubjects []string
	// ReportOnly is true for schema.validation.action=report.
	ReportOnly bool
}

// schemaValidation returns nil for a topic that validates neither keys nor values.
func schemaValidation(get func(name string) Value) *SchemaValidation {
	key := ValidationLevel(get("key.schema.validation").Raw)
	value := ValidationLevel(get("value.schema.validation").Raw)
	if key == ValidateNone && value == ValidateNone {
		return nil
	}
	return &SchemaValidation{
		Key: key, KeySubjects: get("key.schema.subjects").list,
		Value: value, ValueSubjects: get("value.schema.subjects").list,
		ReportOnly: get("schema.validation.action").Raw == "report",
	}
}

// ValidationKeyFor returns gregor's topic setting for one of Confluent's or Redpanda's settings for schema validation, or else "".
//
// Those names are no synonyms on purpose. A link would copy them, and after the cutover the broker would reject all records whose
// schemas are in an external registry.
func ValidationKeyFor(foreign string) string {
	vendor, rest, _ := strings.Cut(foreign, ".")
	part, setting, _ := strings.Cut(rest, ".")
	if vendor != "confluent" && vendor != "redpanda" || part != "key" && part != "value" {
		return ""
	}
	switch setting {
	case "schema.validation", "schema.id.validation":
		return part + ".schema.validation"
	case "subject.name.strategy":
		return part + ".schema.subjects"
	}
	return ""
}

func unknownTopicKey(name string) error {
	if ours := ValidationKeyFor(name); ours != "" {
		return fmt.Errorf("Unknown topic config name: %s. gregor's setting is %s, which uses the built-in schema registry. See docs/schema-validation.md", name, ours)
	}
	return fmt.Errorf("Unknown topic config name: %s", name)
}

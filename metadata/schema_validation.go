package metadata

import (
	"fmt"
	"slices"
)

var schemaValidationKeys = []string{
	"key.schema.validation", "value.schema.validation", "key.schema.subjects", "value.schema.subjects", "schema.validation.action",
}

// schemaValidationProblem names a running broker that would ignore a new or changed setting for schema validation.
// Deleting such a setting is always possible.
func (i *Image) schemaValidationProblem(old, next map[string]string) string {
	at := slices.IndexFunc(schemaValidationKeys, func(key string) bool { return next[key] != "" && next[key] != old[key] })
	if at < 0 {
		return ""
	}
	for _, b := range i.regs {
		if b.liveRev != 0 && !b.live.ValidatesSchemas {
			return fmt.Sprintf("%s needs gregor 0.8.0 or later on all brokers. Upgrade broker %d first.", schemaValidationKeys[at], b.id)
		}
	}
	return ""
}

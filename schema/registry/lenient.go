package registry

import "strings"

// Lenient is a Schema with a second comparison, for subjects whose compatibilityPolicy is LENIENT.
// A connector derives its schemas from a table, so the connector's operator cannot avoid the changes
// that are rejected. The level NONE would disable the other checks as well.
type Lenient interface {
	Schema
	// IncompatibleLeniently is Incompatible without the reasons that the policy waives.
	IncompatibleLeniently(writer Schema) []string
}

// lenientHint ends the reasons of a change that the policy would allow.
const lenientHint = "to allow this change, set compatibilityPolicy to LENIENT by PUT /config/SUBJECT; that is safe if all " +
	"consumers read each record by the schema that it was written with, as Connect's sinks do by default"

func (v ConfigView) lenient() bool { return strings.EqualFold(v.Policy, "LENIENT") }

// incompatible asks the usual comparison first, so that the policy never refuses more than its absence.
func incompatible(reader, writer Schema, lenient bool) []string {
	reasons := reader.Incompatible(writer)
	if r, ok := reader.(Lenient); ok && lenient && len(reasons) > 0 {
		return r.IncompatibleLeniently(writer)
	}
	return reasons
}

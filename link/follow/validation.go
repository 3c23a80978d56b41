package follow

import (
	"fmt"
	"slices"

	"github.com/gregor-broker/gregor/link/source"
)

// validationWithoutSchemas warns of topics whose schema validation the link copies without their schemas.
func (s *Service) validationWithoutSchemas(in *inspection) []string {
	if slices.ContainsFunc(in.topics, func(t *source.Topic) bool { return t.Name == s.o.SchemasTopic }) {
		return nil
	}
	var validated []string
	for _, t := range in.topics {
		values := in.configs[t.Name].Values
		isOn := func(key string) bool { return values[key].Value != "" && values[key].Value != "none" }
		if isOn("key.schema.validation") || isOn("value.schema.validation") {
			validated = append(validated, t.Name)
		}
	}
	if validated == nil {
		return nil
	}
	return []string{fmt.Sprintf("These topics have schema validation, but the link does not copy %s: %s. After the cutover, their records are invalid "+
		"unless this cluster's registry has their schemas, with the same ids. Include %[1]s in --topics, or remove the validation at the source.",
		s.o.SchemasTopic, some(validated))}
}

package follow

import (
	"testing"

	"github.com/gregor-broker/gregor/metadata"
)

func TestACLOfASubjectProtectsOnlyTheSchemasTopic(t *testing.T) {
	subject := map[metadata.ACLResource]bool{topicResource(metadata.ACLPatternLiteral, "_schemas/wages-value"): true}
	if schemas, other := protects(subject, metadata.SchemasTopic), protects(subject, "wages"); !schemas || other {
		t.Errorf("it protects _schemas: %t, and another topic: %t", schemas, other)
	}
}

package metadata

import (
	"fmt"
	"maps"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/internal/text"
)

// SchemasTopic stores the schema registry. Clients create this topic too, such as MirrorMaker or another registry, so the
// controller enforces what every registry needs: one partition, and compaction without retention.
const SchemasTopic = "_schemas"

const (
	schemasPolicyKey    = "cleanup.policy"
	schemasPolicy       = "compact"
	oneSchemasPartition = "The topic " + SchemasTopic + " must have one partition, because a schema registry needs all its records in one order."
	schemasNeedPolicy   = "The topic " + SchemasTopic + " must have cleanup.policy=compact, because retention would delete schemas."
)

// asSchemasTopic fills in what a request to create SchemasTopic leaves open, and rejects a request for anything else.
func asSchemasTopic(t *NewTopic, r *TopicResult) (ok bool) {
	if t.Partitions > 1 || len(t.Assignment) > 1 {
		r.fail(kerr.InvalidPartitions, oneSchemasPartition)
		return false
	}
	if t.Partitions == -1 && len(t.Assignment) == 0 {
		t.Partitions = 1
	}
	configs := map[string]*string{schemasPolicyKey: new(schemasPolicy), uncleanKey: new("false"), "flush.messages": new("1")}
	maps.Copy(configs, t.Configs)
	if policy := configs[schemasPolicyKey]; policy != nil && strings.TrimSpace(*policy) != schemasPolicy {
		r.fail(kerr.InvalidConfig, schemasNeedPolicy)
		return false
	}
	t.Configs = configs
	return true
}

// guardSchemasConfigs says why SchemasTopic cannot get the configs next, or "". A cleanup policy that the change removes
// becomes the default of this topic, not that of the brokers. A value that does not change is never a problem.
func guardSchemasConfigs(img *Image, rules ConfigRules, next map[string]string) (problem string) {
	t := img.Topic(SchemasTopic)
	switch policy, set := next[schemasPolicyKey]; {
	case policy == t.Configs[schemasPolicyKey]:
	case !set:
		next[schemasPolicyKey] = schemasPolicy
	case strings.TrimSpace(policy) != schemasPolicy:
		return schemasNeedPolicy
	}
	least := SchemasMinISR(img, rules.SchemasMinISR)
	if n, ok := text.IntValue(next[minISRKey]); ok && n < least && next[minISRKey] != t.Configs[minISRKey] {
		return fmt.Sprintf("The topic %s must have min.insync.replicas=%d or more while %d replicas are in sync. "+
			"To allow less, lower transaction.state.log.min.isr.", SchemasTopic, least, len(t.Partitions[0].ISR))
	}
	return ""
}

// SchemasMinISR returns the lowest min.insync.replicas that SchemasTopic may have now: the wanted value, as far as one more
// replica can fail. An operator who has lost replicas can therefore lower the minimum until they are back. Replicas on drained
// brokers do not count, because they may be dropped. The topic must exist.
func SchemasMinISR(img *Image, wanted int) int {
	p := img.Topic(SchemasTopic).Partitions[0]
	if p.Reassigning() { // The ISR may have more replicas than will stay.
		return 1
	}
	staying := keep(p.ISR, func(id int32) bool { return img.BrokerMode(id) != ModeDrain })
	return max(1, min(wanted, len(staying)-1))
}

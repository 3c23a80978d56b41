package metadata

import (
	"fmt"
	"strings"

	"github.com/gregor-broker/gregor/internal/text"
	"github.com/gregor-broker/gregor/internal/topicrule"
)

// guardCoordinatorConfigs says why a coordinator's topic cannot get the configs next, or "". A script that gives all topics a retention
// would otherwise delete the offsets of all groups. A setting that the change removes, as the older AlterConfigs does, keeps its value.
func guardCoordinatorConfigs(t *Topic, next map[string]string) (problem string) {
	const policy, compact = "cleanup.policy", "compact"
	if text.IsTrue(next[topicrule.DeleteOwnTopicSetting]) {
		return ""
	}
	for _, key := range []string{policy, "retention.ms", "retention.bytes"} {
		switch value, set := next[key]; {
		case value == t.Configs[key]:
		case !set:
			next[key] = t.Configs[key]
		case strings.TrimSpace(value) != compact && strings.TrimSpace(value) != "-1":
			return fmt.Sprintf("The topic %[1]s is protected, because %[2]s=%[3]s would delete the coordinator's state. "+
				"To set that all the same, first run gregor topic unprotect %[1]s.", t.Name, key, value)
		}
		if strings.TrimSpace(next[policy]) == compact {
			return "" // retention does not apply
		}
	}
	return ""
}

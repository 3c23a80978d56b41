package config

import (
	"regexp"
	"strings"
)

// endsWithPolicy matches an entry of create.topics that ends with one cleanup policy.
var endsWithPolicy = regexp.MustCompile(`(?::|cleanup\.policy\s*=)\s*(compact|delete)$`)

// parseCreateTopics splits create.topics at the commas between topics. The comma of the policy compact,delete is none of them.
func parseCreateTopics(raw string) Value {
	otherPolicy := map[string]string{"compact": "delete", "delete": "compact"}
	var entries []string
	var completion string
	for _, part := range comma.Split(strings.TrimSpace(raw), -1) {
		// Only settings may follow a policy, so delete:3 is a topic.
		fields := strings.Split(part, ":")
		if completion != "" && strings.TrimSpace(fields[0]) == completion && (len(fields) == 1 || strings.Contains(fields[1], "=")) {
			entries[len(entries)-1] += "," + part
		} else {
			entries = append(entries, part)
		}
		completion = ""
		if policy := endsWithPolicy.FindStringSubmatch(part); policy != nil {
			completion = otherPolicy[policy[1]]
		}
	}
	return Value{Raw: strings.Join(entries, ","), list: entries}
}

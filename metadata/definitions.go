package metadata

import (
	"maps"
	"slices"
	"strings"
)

// SameDefinitions says whether two listings of the store have the same topics, settings, quotas, users, tokens, ACLs and links.
func SameDefinitions(a, b []KV) bool { return maps.Equal(definitionsIn(a), definitionsIn(b)) }

func definitionsIn(kvs []KV) map[string]string {
	prefixes := []string{prefixTopics, prefixConfigs, prefixQuotas, prefixScram, prefixTokens, prefixACLs, prefixLinks}
	values := map[string]string{}
	for _, kv := range kvs {
		if slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(kv.Key, prefix) }) {
			values[kv.Key] = string(kv.Value)
		}
	}
	return values
}

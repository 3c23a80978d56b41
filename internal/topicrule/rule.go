// Package topicrule parses and applies topic rules. A rule is a dynamic setting of all brokers that limits the values of some topics, or
// denies actions on them:
//
//	topic.rule.logs=topics:logs.* except:logs.audit deny:delete retention.ms:..604800000
//
// The package is pure, and knows neither the cluster nor the tables of settings. docs/topic-rules.md describes the rules for users.
package topicrule

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
)

const (
	// Prefix begins the key of each rule.
	Prefix = "topic.rule."
	// DescribeKey is the entry of DescribeConfigs that lists the rules of a topic, in the form of Set.Describe. A broker returns the
	// entry only if the request names it.
	DescribeKey = "topic.rules"
)

// IsKey reports whether a broker setting has the key of a rule.
func IsKey(key string) bool { return strings.HasPrefix(key, Prefix) }

// IsMeant reports whether a broker setting is meant as a rule, valid or not. Brokers store unknown settings, so a setting such as
// topic.rule.max.partitions=12 may belong to a plug-in of Kafka, and must not be rejected.
func IsMeant(key, text string) bool {
	return IsKey(key) && (strings.Contains(text, ":") || strings.Contains(text, "topics"))
}

// Action is what a rule can deny.
type Action string

// The actions.
const (
	Create Action = "create"
	Delete Action = "delete"
	Purge  Action = "purge"
	// Shorten is a change of settings after which a topic keeps fewer records.
	Shorten Action = "shorten"
)

// Rule is a parsed rule. It must not be changed.
type Rule struct {
	Key string
	// Effect has the rule's terms without topics and except, which may name topics that a reader may not describe.
	Effect string

	topics, except []string
	deny           []Action
	limits         []limit
}

func (r *Rule) appliesTo(topic string) bool {
	matches := func(pattern string) bool {
		matched, _ := path.Match(pattern, topic) // Parse admits no special character but *
		return matched
	}
	return slices.ContainsFunc(r.topics, matches) && !slices.ContainsFunc(r.except, matches)
}

// Denies reports whether the rule denies an action on its topics.
func (r *Rule) Denies(action Action) bool { return slices.Contains(r.deny, action) }

// Set is a list of rules, sorted by key.
type Set []*Rule

// Stored returns the rules among the settings of all brokers. It leaves out what cannot be parsed, because older releases store any text.
// STORED(0.6)
func Stored(settings map[string]string) (rules Set) {
	for _, key := range slices.Sorted(maps.Keys(settings)) {
		if !IsKey(key) {
			continue
		}
		if rule, err := Parse(key, settings[key], nil); err == nil {
			rules = append(rules, rule)
		}
	}
	return rules
}

// For returns the rules that apply to a topic.
func (s Set) For(topic string) (rules Set) {
	for _, r := range s {
		if r.appliesTo(topic) {
			rules = append(rules, r)
		}
	}
	return rules
}

// Denial says which of a topic's rules denies an action. It returns "" if the action is allowed.
func (s Set) Denial(action Action, topic string) string {
	for _, r := range s {
		if r.Denies(action) {
			return fmt.Sprintf("The rule %s does not allow you to %s the topic %s.", r.Key, action, topic)
		}
	}
	return ""
}

// pinnedSettings are the settings whose own value the rule's topics cannot lose, because a lower default could then remove records.
func (r *Rule) pinnedSettings() (keys []string) {
	if r.Denies(Purge) {
		for _, l := range r.limits {
			keys = append(keys, l.key)
		}
	}
	if r.Denies(Shorten) {
		keys = append(keys, RetentionSettings...)
		keys = append(keys, CompactionSettings...)
		keys = append(keys, TimestampSetting)
	}
	return keys
}

// KeepsOmitted reports whether a topic keeps its own value for a setting that the older AlterConfigs leaves out. That needs deny:shorten:
// without such a rule, the request is rejected.
func (s Set) KeepsOmitted(key string) bool {
	deniesShorten := func(r *Rule) bool { return r.Denies(Shorten) }
	pins := func(r *Rule) bool { return slices.Contains(r.pinnedSettings(), key) }
	return slices.ContainsFunc(s, deniesShorten) && slices.ContainsFunc(s, pins)
}

// RemovalDenial says which rule pins a setting that a change would remove from a topic. It returns "" if the change is allowed.
func (s Set) RemovalDenial(topic string, old, next map[string]string) string {
	for _, r := range s {
		for _, key := range r.pinnedSettings() {
			_, had := old[key]
			_, keeps := next[key]
			if had && !keeps {
				return fmt.Sprintf("The rule %s does not allow you to remove the setting %s from the topic %s.", r.Key, key, topic)
			}
		}
	}
	return ""
}

// OnlyProtection returns what remains of the rules without their limits and without deny:create.
func (s Set) OnlyProtection() (rules Set) {
	for _, r := range s {
		rest := &Rule{Key: r.Key, topics: r.topics, except: r.except}
		var names []string
		for _, action := range r.deny {
			if action != Create {
				rest.deny = append(rest.deny, action)
				names = append(names, string(action))
			}
		}
		if len(names) > 0 {
			rest.Effect = "deny:" + strings.Join(names, "|")
			rules = append(rules, rest)
		}
	}
	return rules
}

// Describe returns a line KEY=EFFECT for each rule.
func (s Set) Describe() string {
	var lines []string
	for _, r := range s {
		lines = append(lines, r.Key+"="+r.Effect)
	}
	return strings.Join(lines, "\n")
}

// Effects reads the result of Describe, and returns the effects by the rules' keys.
func Effects(described string) map[string]string {
	effects := map[string]string{}
	for line := range strings.Lines(described) {
		key, effect, _ := strings.Cut(strings.TrimSpace(line), "=")
		effects[key] = effect
	}
	return effects
}

// DeleteOwnTopicSetting is the topic setting that allows the deletion of a coordinator's topic or of _schemas, which need no rule to be protected.
const DeleteOwnTopicSetting = "delete.internal.topic.enable"

package metadata

import (
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/gregor-broker/gregor/internal/topicrule"
)

// TopicRules returns the topic rules that apply to a topic, which need not exist. Rules can only protect the topics that gregor itself
// creates and maintains, so that no limit and no naming convention stops groups, transactions or the registry.
func (i *Image) TopicRules(topic string) topicrule.Set {
	settings, found := i.configs.get(allBrokers())
	if !found {
		return nil
	}
	rules := settings.topicRules.For(topic)
	if IsInternal(topic) || topic == SchemasTopic {
		return rules.OnlyProtection()
	}
	return rules
}

// RuleViolations returns the present values of a topic that its rules do not allow.
func (i *Image) RuleViolations(t *Topic, keys ConfigRules) (violations []topicrule.Violation) {
	rules := i.TopicRules(t.Name)
	if len(rules) == 0 {
		return nil
	}
	factors := map[int]bool{}
	for _, p := range t.Partitions {
		factors[p.replicationFactor()] = true
	}
	for _, factor := range slices.Sorted(maps.Keys(factors)) {
		violations = append(violations, i.violations(rules, keys, nil, allRuleValues(t.Configs, len(t.Partitions), factor))...)
	}
	return violations
}

// CountViolations returns the rules that reject another value of topicrule.Partitions or topicrule.ReplicationFactor for a topic.
func (i *Image) CountViolations(topic, key string, from, to int) []topicrule.Violation {
	old := map[string]string{key: strconv.Itoa(from)}
	next := map[string]string{key: strconv.Itoa(to)}
	return i.violations(i.TopicRules(topic), ConfigRules{}, old, next)
}

// countRuleProblem, changeRuleProblem and creationRuleProblem return the message of a POLICY_VIOLATION, or "" if the rules allow the request.
func (i *Image) countRuleProblem(topic, key string, from, to int) string {
	return rejection(topic, i.CountViolations(topic, key, from, to))
}

func (i *Image) changeRuleProblem(topic string, keys ConfigRules, old, next map[string]string) string {
	if old == nil {
		old = map[string]string{} // a topic without settings is not a new topic
	}
	rules := i.TopicRules(topic)
	if len(rules) == 0 {
		return ""
	}
	if problem := rejection(topic, i.violations(rules, keys, old, next)); problem != "" {
		return problem
	}
	for _, defaults := range i.allTopicDefaults() {
		if denial := rules.ShorteningDenial(topic, effectiveValues(old, defaults, keys), effectiveValues(next, defaults, keys)); denial != "" {
			return denial
		}
	}
	return rules.RemovalDenial(topic, old, next)
}

func (i *Image) creationRuleProblem(topic string, keys ConfigRules, configs map[string]string, replicas [][]int32) string {
	rules := i.TopicRules(topic)
	if denial := rules.Denial(topicrule.Create, topic); denial != "" {
		return denial
	}
	return rejection(topic, i.violations(rules, keys, nil, allRuleValues(configs, len(replicas), len(replicas[0]))))
}

func rejection(topic string, violations []topicrule.Violation) string {
	if len(violations) == 0 {
		return ""
	}
	return fmt.Sprintf("The topic %s would have %s.", topic, violations[0])
}

func allRuleValues(configs map[string]string, partitions, factor int) map[string]string {
	values := map[string]string{topicrule.Partitions: strconv.Itoa(partitions), topicrule.ReplicationFactor: strconv.Itoa(factor)}
	maps.Copy(values, configs)
	return values
}

// violations checks a topic's own values together with the defaults of each broker, because any broker may get a replica, and a separate
// controller's file says nothing about the brokers. If old is nil, unchanged values count too.
func (i *Image) violations(rules topicrule.Set, keys ConfigRules, old, next map[string]string) (violations []topicrule.Violation) {
	if len(rules) == 0 {
		return nil
	}
	for _, defaults := range i.allTopicDefaults() {
		var before topicrule.Values
		if old != nil {
			before = effectiveValues(old, defaults, keys)
		}
		violations = append(violations, rules.Violations(before, effectiveValues(next, defaults, keys))...)
	}
	return violations
}

// allTopicDefaults returns the defaults of each broker that is ready, or one empty map if there is no such broker.
func (i *Image) allTopicDefaults() (all []map[string]string) {
	for _, b := range i.Brokers() {
		if defaults := i.TopicDefaults(b.ID); defaults != nil {
			all = append(all, defaults)
		}
	}
	if all == nil {
		return []map[string]string{nil}
	}
	return all
}

func effectiveValues(own, ofBroker map[string]string, keys ConfigRules) topicrule.Values {
	return func(key string) (string, bool) {
		if value, found := own[key]; found {
			return value, true
		}
		if value, found := ofBroker[key]; found || keys.Default == nil {
			return value, found
		}
		value := keys.Default(ConfigTopic, key) // brokers report only the keys that have a broker setting
		return value, value != ""
	}
}

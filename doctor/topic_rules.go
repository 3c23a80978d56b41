package doctor

import (
	"context"
	"fmt"
	"slices"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/config/dynamic"
	"github.com/gregor-broker/gregor/doctor/diagnosis"
	"github.com/gregor-broker/gregor/internal/text"
	"github.com/gregor-broker/gregor/internal/topicrule"
	"github.com/gregor-broker/gregor/metadata"
)

// checkTopicRules finds the topics that are older than a rule, have bypassed it, or follow a default that has changed.
func (e *exam) checkTopicRules(context.Context) {
	e.checkStoredRules()
	keys := dynamic.Rules(e.Config)
	beyondLimit, misnamed, uncapped := map[string][]string{}, map[string][]string{}, map[string][]string{} // the topics, by rule
	examples := map[string]string{}
	for _, t := range e.img.Topics() {
		rules := e.img.TopicRules(t.Name)
		if len(rules) == 0 || !e.seesTopic(t.Name) || !e.MayDescribeConfigs(e.who, t.Name) {
			continue
		}
		for _, r := range rules {
			if r.Denies(topicrule.Create) {
				misnamed[r.Key] = append(misnamed[r.Key], t.Name)
			}
			if r.CapsOnlyRetention() && !e.Config.Topic(t.Configs).Delete {
				uncapped[r.Key] = append(uncapped[r.Key], t.Name)
			}
		}
		for _, v := range e.img.RuleViolations(t, keys) {
			beyondLimit[v.Rule] = append(beyondLimit[v.Rule], t.Name)
			if examples[v.Rule] == "" {
				examples[v.Rule] = fmt.Sprintf("%s has %s", t.Name, v)
			}
		}
	}
	for rule, topics := range beyondLimit {
		topics = slices.Compact(topics)
		e.reportRule(diagnosis.Warning, "The rule %s does not allow the values of %s", rule, topics).
			detail("Topics: %s. For example, %s.", text.Few(topics), examples[rule]).
			cure("Change these topics with gregor topic alter, or add them to the rule's term except. See docs/topic-rules.md")
	}
	for rule, topics := range uncapped {
		e.reportRule(diagnosis.Note, "The retention in the rule %s has no effect on %s", rule, topics).
			detail("Topics: %s. Their cleanup.policy lacks delete, so their records never expire.", text.Few(topics)).
			cure("Add cleanup.policy:delete to the rule, or cleanup.policy:delete|compact if compacted topics are intended. See docs/topic-rules.md")
	}
	for rule, topics := range misnamed {
		e.reportRule(diagnosis.Note, "The rule %s does not allow the names of %s", rule, topics).
			detail("Topics: %s. They keep working, but could not be created again.", text.Few(topics)).
			cure("If these topics are to stay, add them to the rule's term except. See docs/topic-rules.md")
	}
}

func (e *exam) reportRule(severity diagnosis.Severity, summary, rule string, topics []string) *finding {
	f := e.report(severity, "topic-rule", summary, rule, text.Count(len(topics), "topic")).filtered()
	f.Topics = topics[:min(len(topics), mostTopics)]
	return f
}

// checkStoredRules finds the settings that look like rules and do nothing. An older release or an import can store invalid rules.
func (e *exam) checkStoredRules() {
	const correctIt = "If the setting is meant as a rule, correct it. See docs/topic-rules.md"
	settings := e.img.Config(metadata.ConfigResource{Type: metadata.ConfigBroker})
	matching := e.rulesWithTopics(settings)
	for key, value := range settings {
		if !topicrule.IsKey(key) {
			if _, err := topicrule.Parse(topicrule.Prefix+"any", value, nil); err == nil {
				e.report(diagnosis.Note, "topic-rule", "The setting %s looks like a topic rule, but has no effect", quoted(key)).
					detail("The key of a rule is %sNAME.", topicrule.Prefix).cure(correctIt)
			}
			continue
		}
		switch rule, err := topicrule.Parse(key, value, config.ValidateTopicConfig); {
		case err != nil:
			e.report(warningIf(topicrule.IsMeant(key, value)), "topic-rule", "The setting %s is not a valid topic rule", quoted(key)).
				detail("%s.", text.Clip(err.Error())).cure(correctIt)
		case !matching[key] && !rule.Denies(topicrule.Create): // a naming convention matches no topic while all topics follow it
			e.report(diagnosis.Note, "topic-rule", "The rule %s matches no topic", key).
				detail("A pattern must match the whole name, so a prefix ends with *, as in topics:shop.*").
				cure("Unless the rule is for future topics, correct its term topics. See docs/topic-rules.md")
		}
	}
}

// rulesWithTopics returns the keys of the rules that match at least one topic.
func (e *exam) rulesWithTopics(settings map[string]string) map[string]bool {
	index := topicrule.NewIndex(topicrule.Stored(settings))
	keys := map[string]bool{}
	for _, t := range e.img.Topics() {
		for _, r := range index.For(t.Name) {
			keys[r.Key] = true
		}
	}
	return keys
}

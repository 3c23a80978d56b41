package doctor

import (
	"context"
	"fmt"
	"slices"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/config/dynamic"
	"github.com/gregor-broker/gregor/internal/diagnosis"
	"github.com/gregor-broker/gregor/internal/topicrule"
	"github.com/gregor-broker/gregor/metadata"
)

// checkTopicRules finds the topics that are older than a rule, have bypassed it, or follow a default that has changed.
func (e *exam) checkTopicRules(context.Context) {
	e.checkStoredRules()
	keys := dynamic.Rules(e.Config)
	beyondLimit, misnamed := map[string][]string{}, map[string][]string{} // the topics, by rule
	examples := map[string]string{}
	for _, t := range e.img.Topics() {
		rules := e.img.TopicRules(t.Name)
		if len(rules) == 0 || !e.seesTopic(t.Name) {
			continue
		}
		for _, r := range rules {
			if r.Denies(topicrule.Create) {
				misnamed[r.Key] = append(misnamed[r.Key], t.Name)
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
			detail("Topics: %s. For example, %s.", diagnosis.List(topics), examples[rule]).
			cure("Change these topics with gregor topic alter, or add them to the rule's term except. See docs/topic-rules.md")
	}
	for rule, topics := range misnamed {
		e.reportRule(diagnosis.Note, "The rule %s does not allow the names of %s", rule, topics).
			detail("Topics: %s. They keep working, but could not be created again.", diagnosis.List(topics)).
			cure("If these topics are to stay, add them to the rule's term except. See docs/topic-rules.md")
	}
}

func (e *exam) reportRule(severity diagnosis.Severity, summary, rule string, topics []string) *finding {
	f := e.report(severity, "topic-rule", summary, rule, diagnosis.Count(len(topics), "topic")).filtered()
	f.Topics = topics[:min(len(topics), mostPerCheck)]
	return f
}

// checkStoredRules finds the invalid rules that an older release or an import has stored.
func (e *exam) checkStoredRules() {
	for key, text := range e.img.Config(metadata.ConfigResource{Type: metadata.ConfigBroker}) {
		if !topicrule.IsKey(key) {
			continue
		}
		if _, err := topicrule.Parse(key, text, config.ValidateTopicConfig); err != nil {
			e.report(warningIf(topicrule.IsMeant(key, text)), "topic-rule", "The setting %s is not a valid topic rule", quoted(key)).
				detail("%s.", diagnosis.Clip(err.Error())).cure("If the setting is meant as a rule, correct it. See docs/topic-rules.md")
		}
	}
}

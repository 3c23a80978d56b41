package short

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/admin/requests"
	"github.com/gregor-broker/gregor/cli"
	"github.com/gregor-broker/gregor/internal/topicrule"
	"github.com/gregor-broker/gregor/metadata"
)

// A protected topic has two rules, whose names the manual shows. Clusters have stored them, and unprotect removes both.
const (
	protectRulePrefix = topicrule.Prefix + "protect."
	shortenRulePrefix = topicrule.Prefix + "protect-records."
	denyShorten       = "deny:" + string(topicrule.Shorten)
)

func newTopicProtect(f *flags) *cobra.Command {
	return &cobra.Command{
		Use:   "protect TOPIC...",
		Short: "Reject the deletion of topics, their purge, and settings that keep fewer records",
		Long: "Stores each topic's present retention and cleanup policy on the topic, and adds the rules topic.rule.protect.TOPIC\n" +
			"and topic.rule.protect-records.TOPIC. Records still expire with that retention. See docs/topic-rules.md.",
		Args: cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, names []string) error {
			return f.changeProtection(cmd, names, (*protection).add)
		},
	}
}

func newTopicUnprotect(f *flags) *cobra.Command {
	return &cobra.Command{
		Use:   "unprotect TOPIC...",
		Short: "Remove the rules of gregor topic protect, and show the rules that remain",
		Long: "Removes the rules of gregor topic protect, and shows the rules that remain. For the cluster's own topics, such as\n" +
			"__consumer_offsets and _schemas, it also sets delete.internal.topic.enable=true, which allows their deletion.",
		Args: cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, names []string) error {
			return f.changeProtection(cmd, names, (*protection).remove)
		},
	}
}

// protection changes the rules of many topics. Each step is one request for all topics, because the cluster stores all rules in one value.
type protection struct {
	// broker gets all requests, so that the last one sees the changes of those before it.
	broker requests.Client
	// topics are those for which no step has failed.
	topics []string
	failed []error
}

// changeProtection changes the topics, and prints the rules that apply afterwards.
func (f *flags) changeProtection(cmd *cobra.Command, names []string, change func(*protection, context.Context) error) error {
	return f.admin(cmd, func(ctx context.Context, admin *cli.Admin) error {
		cluster, err := admin.BrokerMetadata(ctx)
		if err != nil {
			return err
		}
		if len(cluster.Brokers) == 0 {
			return kerr.BrokerNotAvailable
		}
		p := &protection{broker: admin.Broker(cluster.Brokers[0].NodeID), topics: withoutRepeats(names)}
		var described map[string]describedSettings
		if err = change(p, ctx); err == nil {
			described, err = p.describe(ctx, topicrule.DescribeKey)
		}
		if err != nil {
			p.failAll(err)
		}
		type result struct {
			Topic string            `json:"topic"`
			Rules map[string]string `json:"rules"`
		}
		done, lines := []result{}, &table{head: []string{"TOPIC", "RULE", "EFFECT"}, empty: "no rule applies"}
		for _, topic := range p.topics {
			rules := topicrule.Effects(described[topic].values[topicrule.DescribeKey])
			done = append(done, result{topic, rules})
			for _, key := range sortedKeys(rules) {
				lines.add(topic, key, rules[key])
			}
		}
		if len(done) > 0 || f.output == "json" {
			p.failed = append(p.failed, f.print(cmd.OutOrStdout(), done, lines))
		}
		return errors.Join(p.failed...)
	})
}

func withoutRepeats(names []string) (distinct []string) {
	seen := map[string]bool{}
	for _, name := range names {
		if !seen[name] {
			seen[name] = true
			distinct = append(distinct, name)
		}
	}
	return distinct
}

// dropFailed records the errors of single topics, so that the other topics continue.
func (p *protection) dropFailed(errorOf func(topic string) error) {
	var rest []string
	for _, topic := range p.topics {
		if err := errorOf(topic); err != nil {
			p.failed = append(p.failed, of(topic, err))
		} else {
			rest = append(rest, topic)
		}
	}
	p.topics = rest
}

func (p *protection) failAll(err error) {
	subject := fmt.Sprintf("%d topics", len(p.topics))
	if len(p.topics) == 1 {
		subject = p.topics[0]
	}
	p.failed = append(p.failed, of(subject, err))
	p.topics = nil
}

func (p *protection) describe(ctx context.Context, keys ...string) (map[string]describedSettings, error) {
	described, err := topicSettings(ctx, p.broker, p.topics, keys)
	p.dropFailed(func(topic string) error { return described[topic].err })
	return described, err
}

func (p *protection) add(ctx context.Context) error {
	keys := slices.Concat([]string{topicrule.DescribeKey, topicrule.TieredSetting, topicrule.TimestampSetting},
		topicrule.RetentionSettings, topicrule.CompactionSettings)
	described, err := p.describe(ctx, keys...)
	if err != nil || len(p.topics) == 0 {
		return err
	}
	if _, knowsRules := described[p.topics[0]].values[topicrule.DescribeKey]; !knowsRules {
		return errors.New("this cluster would ignore the rule, because only gregor has topic rules")
	}
	// The dry run comes first, so that rejected rules leave the topics unchanged.
	if err := p.alterRules(ctx, p.rules(described), true); err != nil {
		return err
	}
	if err := p.pinSettings(ctx, described); err != nil {
		return err
	}
	return p.alterRules(ctx, p.rules(described), false)
}

func (p *protection) rules(described map[string]describedSettings) (rules []requests.SettingChange) {
	for _, topic := range p.topics {
		text := "topics:" + topic + " deny:delete|purge"
		if !isOwnTopic(topic) {
			text += " " + protectingLimits(described[topic].values)
		}
		rules = append(rules, requests.Set(protectRulePrefix+topic, &text))
		rules = append(rules, requests.Set(shortenRulePrefix+topic, new("topics:"+topic+" "+denyShorten)))
	}
	return rules
}

// isOwnTopic says that a topic has the cluster's own state. Rules cannot limit the settings of such a topic.
func isOwnTopic(topic string) bool {
	return metadata.IsInternal(topic) || topic == metadata.SchemasTopic
}

// protectingLimits allows the values that keep at least the records that the present values keep.
func protectingLimits(values map[string]string) string {
	terms := []string{"cleanup.policy:" + cmp.Or(strings.ReplaceAll(values["cleanup.policy"], ",", "|"), topicrule.Empty)}
	for _, key := range []string{"retention.bytes", "retention.ms"} {
		if strings.HasPrefix(values[key], "-") {
			terms = append(terms, key+":-1")
		} else {
			terms = append(terms, fmt.Sprintf("%s:%s..", key, values[key]))
		}
	}
	if values[topicrule.TieredSetting] == "true" { // turning it off deletes the records in the bucket
		terms = append(terms, topicrule.TieredSetting+":true")
	}
	return strings.Join(terms, " ")
}

// pinSettings gives the topics their own values, because a change of the brokers' defaults passes no rule.
func (p *protection) pinSettings(ctx context.Context, described map[string]describedSettings) error {
	var all []requests.Alteration
	for _, topic := range p.topics {
		if isOwnTopic(topic) {
			continue
		}
		values := described[topic].values
		keys := topicrule.RetentionSettings
		if strings.Contains(values["cleanup.policy"], "compact") {
			keys = slices.Concat(keys, topicrule.CompactionSettings)
		}
		if values[topicrule.TimestampSetting] == "LogAppendTime" {
			keys = append(slices.Clip(keys), topicrule.TimestampSetting)
		}
		pins := requests.Alteration{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic}
		for _, key := range keys {
			pins.Configs = append(pins.Configs, requests.Set(key, new(values[key])))
		}
		all = append(all, pins)
	}
	return p.alterTopics(ctx, all)
}

func (p *protection) alterTopics(ctx context.Context, all []requests.Alteration) error {
	changes, err := requests.AlterSettings(ctx, p.broker, false, all...)
	errs := map[string]error{}
	for _, c := range changes {
		errs[c.Name] = c.Err
	}
	p.dropFailed(func(topic string) error { return errs[topic] })
	return err
}

func (p *protection) remove(ctx context.Context) error {
	var removals []requests.SettingChange
	for _, topic := range p.topics {
		for _, prefix := range []string{protectRulePrefix, shortenRulePrefix} {
			removals = append(removals, requests.Set(prefix+topic, nil))
		}
	}
	if err := p.alterRules(ctx, removals, false); err != nil {
		return err
	}
	return p.allowDeletionOfOwnTopics(ctx)
}

// allowDeletionOfOwnTopics stores its setting on the topic, so that the next topic of the name is protected again.
func (p *protection) allowDeletionOfOwnTopics(ctx context.Context) error {
	var all []requests.Alteration
	for _, topic := range p.topics {
		if isOwnTopic(topic) {
			allow := requests.Set(topicrule.DeleteOwnTopicSetting, new("true"))
			all = append(all, requests.Alteration{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic, Configs: []requests.SettingChange{allow}})
		}
	}
	if len(all) == 0 {
		return nil
	}
	return p.alterTopics(ctx, all)
}

func (p *protection) alterRules(ctx context.Context, changes []requests.SettingChange, validateOnly bool) error {
	allBrokers := requests.Alteration{ResourceType: kmsg.ConfigResourceTypeBroker, Configs: changes}
	err := requests.FirstError(requests.AlterSettings(ctx, p.broker, validateOnly, allBrokers))
	if errors.Is(err, kerr.PolicyViolation) {
		return fmt.Errorf("the cluster has no room for these rules, so use one rule with a pattern, such as topics:shop.* deny:delete|purge|shorten (%s)", err.Error())
	}
	return err
}

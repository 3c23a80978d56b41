package short

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/admin/requests"
	"github.com/gregor-broker/gregor/cmd/cli"
)

// alteration is what gregor topic alter does to each topic.
type alteration struct {
	// partitions is 0 to keep their number.
	partitions int32
	configs    []requests.SettingChange
	timeout    time.Duration
}

// alterStep is one request for one topic, with the changes that the request makes.
type alterStep struct {
	topic   string
	changes []topicChange
	send    func(validateOnly bool) error
}

type topicChange struct {
	Topic   string `json:"topic"`
	Setting string `json:"setting"`
	Old     string `json:"old"`
	// New is nil for the broker's default.
	New *string `json:"new"`
}

func newTopicAlter(f *flags) *cobra.Command {
	var a alteration
	var set, remove []string
	var dry bool
	var factor *factorTask
	cmd := &cobra.Command{
		Use:        "alter TOPIC...",
		SuggestFor: []string{"update", "edit", "set", "config"},
		Short:      "Change the settings or the replication factor of topics, or add partitions",
		Example: `  gregor topic alter orders -c retention.ms=3d -c retention.bytes=10GB --delete-config max.message.bytes
  gregor topic alter orders -p 6 --dry-run
  gregor topic alter --all --replicas 3 --wait`,
		Args: func(cmd *cobra.Command, names []string) error {
			if factor.All {
				return nil
			}
			return cobra.MinimumNArgs(1)(cmd, names)
		},
		RunE: func(cmd *cobra.Command, names []string) (err error) {
			if slices.ContainsFunc([]string{"replicas", "all", "wait", "yes"}, cmd.Flags().Changed) {
				return factor.run(names, dry)
			}
			a.timeout = f.timeout
			switch a.configs, err = configChanges(set, remove); {
			case err != nil:
				return err
			case cmd.Flags().Changed("partitions") && a.partitions < 1:
				return fmt.Errorf("-p %d: a topic has at least one partition", a.partitions)
			case a.partitions == 0 && len(a.configs) == 0:
				return errors.New("name a change with -c key=value, --delete-config key, -p PARTITIONS or -r REPLICAS")
			}
			return f.admin(cmd, func(ctx context.Context, admin *cli.Admin) error {
				steps, err := a.plan(ctx, admin, slices.Compact(slices.Sorted(slices.Values(names))))
				if err != nil {
					return err
				}
				// The broker validates all steps first, because added partitions cannot be removed again.
				changes, err := sendSteps(steps, true)
				if err != nil {
					return err
				}
				if !dry {
					changes, err = sendSteps(steps, false)
				}
				if err != nil && len(changes) == 0 {
					return err
				}
				return errors.Join(err, f.print(cmd.OutOrStdout(), changes, changesTable(changes)))
			})
		},
	}
	cmd.Flags().Int32VarP(&a.partitions, "partitions", "p", 0, "the new total number of partitions; most keys then go to another partition")
	cmd.Flags().StringArrayVarP(&set, "topic-config", "c", nil, "a setting of the topic, as key=value; may be repeated")
	cmd.Flags().StringSliceVar(&remove, "delete-config", nil, "a setting that returns to the broker's default; may be repeated")
	cmd.Flags().BoolVar(&dry, "dry-run", false, "only validate and show the changes")
	factor = newFactorTask(f, cmd)
	return cmd
}

func configChanges(set, remove []string) (changes []requests.SettingChange, _ error) {
	for _, pair := range set {
		key, value, err := parseSetting(pair)
		if err != nil {
			return nil, fmt.Errorf("-c %w", err)
		}
		changes = append(changes, requests.Set(key, &value))
	}
	for _, key := range remove {
		changes = append(changes, requests.Set(strings.TrimSpace(key), nil))
	}
	return changes, nil
}

func (a *alteration) plan(ctx context.Context, admin *cli.Admin, names []string) (steps []alterStep, _ error) {
	topics, err := admin.ListTopicsWithInternal(ctx, names...)
	if err != nil {
		return nil, err
	}
	for _, t := range topics.Sorted() {
		if t.Err != nil {
			return nil, of(t.Topic, t.Err)
		}
		if len(a.configs) > 0 {
			step, err := a.configStep(ctx, admin, t.Topic)
			if err != nil {
				return nil, of(t.Topic, err)
			}
			steps = append(steps, step)
		}
		if a.partitions != 0 && int(a.partitions) < len(t.Partitions) {
			return nil, fmt.Errorf("%s has %d partitions, and partitions cannot be removed; -p is the new total", t.Topic, len(t.Partitions))
		}
		if int(a.partitions) > len(t.Partitions) {
			steps = append(steps, a.partitionStep(ctx, admin, t))
		}
	}
	return steps, nil
}

func (a *alteration) configStep(ctx context.Context, admin *cli.Admin, topic string) (alterStep, error) {
	step := alterStep{topic: topic}
	current, err := requests.SettingsQuery{Kind: kmsg.ConfigResourceTypeTopic}.Of(ctx, admin, topic)
	if err != nil {
		return step, err
	}
	for _, c := range a.configs {
		change := topicChange{Topic: topic, Setting: c.Name, New: c.Value}
		if i := slices.IndexFunc(current, func(old requests.Setting) bool { return old.Name == c.Name }); i >= 0 {
			change.Old = valueOf(current[i])
		} else if c.Op == kmsg.IncrementalAlterConfigOpDelete { // a misspelt key must not look like a success
			return step, fmt.Errorf("the topic has no setting %s", c.Name)
		}
		step.changes = append(step.changes, change)
	}
	step.send = func(validateOnly bool) error {
		change := requests.Alteration{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic, Configs: a.configs}
		return requests.FirstError(requests.AlterSettings(ctx, admin, validateOnly, change))
	}
	return step, nil
}

// valueOf is empty for a setting without a value.
func valueOf(s requests.Setting) string {
	if s.Value == nil {
		return ""
	}
	return *s.Value
}

func (a *alteration) partitionStep(ctx context.Context, admin *cli.Admin, t kadm.TopicDetail) alterStep {
	change := topicChange{Topic: t.Topic, Setting: "partitions", Old: strconv.Itoa(len(t.Partitions)), New: new(strconv.Itoa(int(a.partitions)))}
	return alterStep{topic: t.Topic, changes: []topicChange{change}, send: func(validateOnly bool) error {
		return requests.FirstError(requests.AddPartitions(ctx, admin, a.timeout, validateOnly, requests.Growth{Topic: t.Topic, Count: a.partitions}))
	}}
}

// sendSteps stops at the first error, and returns the changes that the broker has accepted until then.
func sendSteps(steps []alterStep, validateOnly bool) ([]topicChange, error) {
	accepted := []topicChange{}
	for _, step := range steps {
		if err := step.send(validateOnly); err != nil {
			return accepted, of(step.topic, err)
		}
		accepted = append(accepted, step.changes...)
	}
	return accepted, nil
}

func changesTable(changes []topicChange) *table {
	lines := &table{head: []string{"TOPIC", "SETTING", "OLD", "NEW"}, empty: "nothing to change"}
	for _, c := range changes {
		value := "(default)"
		if c.New != nil {
			value = *c.New
		}
		lines.add(c.Topic, c.Setting, c.Old, value)
	}
	return lines
}

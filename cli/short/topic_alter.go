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

	"github.com/gregor-broker/gregor/admin/requests"
	"github.com/gregor-broker/gregor/cli"
	"github.com/gregor-broker/gregor/internal/text"
)

// alteration is what gregor topic alter does to each topic.
type alteration struct {
	// partitions is 0 to keep their number.
	partitions int32
	configs    []requests.SettingChange
	timeout    time.Duration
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
			if slices.ContainsFunc([]string{"replicas", "all", "wait"}, cmd.Flags().Changed) {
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
				if !dry && !factor.AllowRemoval && f.session.Interactive() {
					if err := f.confirmGrowth(ctx, admin, steps); err != nil {
						return err
					}
				}
				return f.alter(cmd, topicResource, steps, dry)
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
			step, err := topicResource.configStep(ctx, admin, t.Topic, a.configs)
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

// partitionsSetting stands for the number of partitions among the changes.
const partitionsSetting = "partitions"

// confirmGrowth asks before compacted topics get more partitions. Their keys then move, and compaction never removes the values that
// stay in a key's former partition.
func (f *flags) confirmGrowth(ctx context.Context, admin *cli.Admin, steps []alterStep) error {
	var compacted []settingChange
	for _, step := range steps {
		if step.changes[0].Setting != partitionsSetting {
			continue
		}
		policy, err := requests.SettingsQuery{Kind: topicResource.code, Keys: []string{"cleanup.policy"}}.Of(ctx, admin, step.name)
		if err != nil || slices.ContainsFunc(policy, func(s requests.Setting) bool { return strings.Contains(valueOf(s), "compact") }) {
			compacted = append(compacted, step.changes...) // a user who may not see the settings is asked too
		}
	}
	if len(compacted) == 0 {
		return nil
	}
	fmt.Fprintln(f.session.Err, "Most keys will go to another partition. In a compacted topic, their old values stay behind, and new tombstones miss them. See docs/grow-topic.md")
	return f.confirmChange(ctx, "Add", "partitions to "+text.Count(len(compacted), "topic"), topicResource.changesTable(compacted))
}

func (a *alteration) partitionStep(ctx context.Context, admin *cli.Admin, t kadm.TopicDetail) alterStep {
	change := settingChange{Topic: t.Topic, Setting: partitionsSetting, Old: strconv.Itoa(len(t.Partitions)), New: new(strconv.Itoa(int(a.partitions)))}
	return alterStep{name: t.Topic, changes: []settingChange{change}, send: func(validateOnly bool) error {
		return requests.FirstError(requests.AddPartitions(ctx, admin, a.timeout, validateOnly, requests.Growth{Topic: t.Topic, Count: a.partitions}))
	}}
}

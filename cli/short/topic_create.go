package short

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/admin/requests"
	"github.com/gregor-broker/gregor/cli"
)

// topicCreation is what gregor topic create asks for. partitions and replicas are -1 for the broker's default.
type topicCreation struct {
	*flags
	partitions int32
	replicas   int16
	settings   []kmsg.CreateTopicsRequestTopicConfig
	mayExist   bool
}

func newTopicCreate(f *flags) *cobra.Command {
	c := &topicCreation{flags: f}
	var configs []string
	cmd := &cobra.Command{
		Use:               "create TOPIC...",
		Short:             "Create topics",
		Example:           "  gregor topic create orders -p 3 -c retention.ms=1h",
		Args:              cobra.MinimumNArgs(1),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, names []string) error {
			for _, pair := range configs {
				key, value, err := parseSetting(pair)
				if err != nil {
					return fmt.Errorf("-c %w", err)
				}
				c.settings = append(c.settings, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: &value})
			}
			return f.admin(cmd, func(ctx context.Context, admin *cli.Admin) error { return c.run(ctx, admin, names, cmd.OutOrStdout()) })
		},
	}
	cmd.Flags().Int32VarP(&c.partitions, "partitions", "p", -1, "how many partitions; -1 for the broker's default")
	cmd.Flags().Int16VarP(&c.replicas, "replicas", "r", -1, "how many replicas of each; -1 for the broker's default")
	cmd.Flags().StringArrayVarP(&configs, "topic-config", "c", nil, "a configuration of the topic, as key=value; may be repeated")
	cmd.Flags().BoolVar(&c.mayExist, "if-not-exists", false, "do not fail if a topic exists, but say how it differs from the options")
	return cmd
}

func (c *topicCreation) run(ctx context.Context, admin *cli.Admin, names []string, out io.Writer) error {
	var topics []requests.NewTopic
	for _, name := range names {
		topics = append(topics, requests.NewTopic{Topic: name, NumPartitions: c.partitions, ReplicationFactor: c.replicas, Configs: c.settings})
	}
	changes, described, err := requests.CreateTopics(ctx, admin, c.timeout, topics...)
	if err != nil {
		return err
	}
	var failed []error
	var existing []string
	for _, t := range changes {
		if c.mayExist && errors.Is(t.Err, kerr.TopicAlreadyExists) {
			existing = append(existing, t.Name)
		} else if t.Err != nil {
			failed = append(failed, of(t.Name, t.Err))
		}
	}
	c.reportDifferences(ctx, admin, existing)
	type created struct {
		Topic      string `json:"topic"`
		Partitions int32  `json:"partitions"`
		Replicas   int16  `json:"replicas"`
	}
	done, lines := []created{}, &table{head: []string{"TOPIC", "PARTITIONS", "REPLICAS"}}
	for _, t := range described {
		done = append(done, created{t.Topic, t.NumPartitions, t.ReplicationFactor})
		lines.add(t.Topic, int64(t.NumPartitions), int64(t.ReplicationFactor))
	}
	if len(done) > 0 || c.output == "json" {
		failed = append(failed, c.print(out, done, lines))
	}
	return errors.Join(failed...)
}

// reportDifferences does not fail, because a start script runs the same line after somebody has changed the topic on purpose.
func (c *topicCreation) reportDifferences(ctx context.Context, admin *cli.Admin, names []string) {
	if len(names) == 0 || c.partitions < 0 && c.replicas < 0 && len(c.settings) == 0 {
		return
	}
	topics, err := admin.ListTopicsWithInternal(ctx, names...)
	var settings requests.Results[[]requests.Setting]
	if err == nil && len(c.settings) > 0 {
		settings, err = requests.SettingsQuery{Kind: topicResource.code}.Describe(ctx, admin, names...)
	}
	for _, name := range names {
		if err := errors.Join(err, topics[name].Err, settings[name].Err); err != nil {
			fmt.Fprintf(c.session.Err, "%s exists, and could not be compared with the options: %v\n", name, cli.Refused(err))
		} else if differences := c.differences(topics[name], settings[name].Value); len(differences) > 0 {
			fmt.Fprintf(c.session.Err, "%s exists and differs: %s. Nothing was changed; see gregor topic alter\n", name, strings.Join(differences, "; "))
		}
	}
}

func (c *topicCreation) differences(t kadm.TopicDetail, settings []requests.Setting) (found []string) {
	if c.partitions >= 0 && len(t.Partitions) != int(c.partitions) {
		found = append(found, fmt.Sprintf("partitions is %d, not %d", len(t.Partitions), c.partitions))
	}
	if replicas := t.Partitions.NumReplicas(); c.replicas >= 0 && replicas != int(c.replicas) {
		found = append(found, fmt.Sprintf("replicas is %d, not %d", replicas, c.replicas))
	}
	for _, wanted := range c.settings {
		has := "unset"
		if i := slices.IndexFunc(settings, func(s requests.Setting) bool { return s.Name == wanted.Name }); i >= 0 && settings[i].Value != nil {
			has = *settings[i].Value
		}
		if has != *wanted.Value {
			found = append(found, fmt.Sprintf("%s is %s, not %s", wanted.Name, has, *wanted.Value))
		}
	}
	return found
}

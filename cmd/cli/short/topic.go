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
	"github.com/gregor-broker/gregor/cmd/cli"
	"github.com/gregor-broker/gregor/internal/clients"
)

func newTopic(f *flags) *cobra.Command {
	cmd := &cobra.Command{Use: "topic", Short: "Create, list, describe, alter, protect, purge and delete topics", Args: oneOf, RunE: help}
	cmd.AddCommand(newTopicCreate(f), newTopicList(f), newTopicDescribe(f), newTopicAlter(f), newTopicPurge(f), newTopicDelete(f), newTopicUndelete(f))
	cmd.AddCommand(newTopicProtect(f), newTopicUnprotect(f))
	return cmd
}

func newTopicCreate(f *flags) *cobra.Command {
	var partitions int32
	var replicas int16
	var configs []string
	var exists bool
	cmd := &cobra.Command{
		Use:               "create TOPIC...",
		Short:             "Create topics",
		Example:           "  gregor topic create orders -p 3 -c retention.ms=1h",
		Args:              cobra.MinimumNArgs(1),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, names []string) error {
			var settings []kmsg.CreateTopicsRequestTopicConfig
			for _, pair := range configs {
				key, value, err := parseSetting(pair)
				if err != nil {
					return fmt.Errorf("-c %w", err)
				}
				settings = append(settings, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: &value})
			}
			var topics []requests.NewTopic
			for _, name := range names {
				topics = append(topics, requests.NewTopic{Topic: name, NumPartitions: partitions, ReplicationFactor: replicas, Configs: settings})
			}
			return f.admin(cmd, func(ctx context.Context, admin *cli.Admin) error {
				changes, described, err := requests.CreateTopics(ctx, admin, f.timeout, topics...)
				if err != nil {
					return err
				}
				type created struct {
					Topic      string `json:"topic"`
					Partitions int32  `json:"partitions"`
					Replicas   int16  `json:"replicas"`
				}
				done, lines, failed := []created{}, &table{head: []string{"TOPIC", "PARTITIONS", "REPLICAS"}}, []error(nil)
				for _, t := range changes {
					if t.Err != nil && !(exists && errors.Is(t.Err, kerr.TopicAlreadyExists)) {
						failed = append(failed, of(t.Name, t.Err))
					}
				}
				for _, t := range described {
					done = append(done, created{t.Topic, t.NumPartitions, t.ReplicationFactor})
					lines.add(t.Topic, int64(t.NumPartitions), int64(t.ReplicationFactor))
				}
				if len(done) > 0 || f.output == "json" {
					failed = append(failed, f.print(cmd.OutOrStdout(), done, lines))
				}
				return errors.Join(failed...)
			})
		},
	}
	cmd.Flags().Int32VarP(&partitions, "partitions", "p", -1, "how many partitions; -1 for the broker's default")
	cmd.Flags().Int16VarP(&replicas, "replicas", "r", -1, "how many replicas of each; -1 for the broker's default")
	cmd.Flags().StringArrayVarP(&configs, "topic-config", "c", nil, "a configuration of the topic, as key=value; may be repeated")
	cmd.Flags().BoolVar(&exists, "if-not-exists", false, "do not fail if a topic exists")
	return cmd
}

func newTopicList(f *flags) *cobra.Command {
	var internal bool
	var unused string
	cmd := &cobra.Command{
		Use:        "list",
		SuggestFor: []string{"ls"},
		Short:      "List topics with the number of their records",
		Args:       cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if cmd.Flags().Changed("unused") {
				return f.listUnused(cmd, unused)
			}
			return f.admin(cmd, func(ctx context.Context, admin *cli.Admin) error {
				found, err := admin.ListTopicsWithInternal(ctx)
				if err != nil {
					return err
				}
				topics := slices.DeleteFunc(found.Sorted(), func(t kadm.TopicDetail) bool {
					return !internal && (t.IsInternal || strings.HasPrefix(t.Topic, "__"))
				})
				starts, ends, err := bounds(ctx, admin, topics)
				if err != nil {
					return err
				}
				type row struct {
					Topic      string `json:"topic"`
					Partitions int    `json:"partitions"`
					Replicas   int    `json:"replicas"`
					Records    int64  `json:"records"`
					Incomplete bool   `json:"incomplete,omitempty"`
				}
				rows, lines := []row{}, &table{head: []string{"TOPIC", "PARTITIONS", "REPLICAS", "RECORDS"}, empty: "no topics"}
				for _, t := range topics {
					r := row{t.Topic, len(t.Partitions), t.Partitions.NumReplicas(), 0, false}
					for id := range t.Partitions {
						p := cli.TopicPartition{Topic: t.Topic, Partition: id}
						r.Records += max(ends[p]-starts[p], 0)
						r.Incomplete = r.Incomplete || admin.Missed(p)
					}
					rows = append(rows, r)
					lines.add(r.Topic, int64(r.Partitions), int64(r.Replicas), unless(r.Incomplete, r.Records))
				}
				return f.print(cmd.OutOrStdout(), rows, lines)
			})
		},
	}
	cmd.Flags().BoolVarP(&internal, "all", "a", false, "internal topics, too")
	cmd.Flags().StringVar(&unused, "unused", "", "only the topics without a record, an offset commit or a reader in this period, such as 7d")
	cmd.MarkFlagsMutuallyExclusive("all", "unused")
	return cmd
}

// bounds are the first offsets of partitions and those after the last.
func bounds(ctx context.Context, admin *cli.Admin, topics []kadm.TopicDetail) (starts, ends map[cli.TopicPartition]int64, err error) {
	var all []cli.TopicPartition
	for _, t := range topics {
		for id := range t.Partitions {
			all = append(all, cli.TopicPartition{Topic: t.Topic, Partition: id})
		}
	}
	if starts, err = admin.OffsetsAt(ctx, all, cli.Earliest); err == nil {
		ends, err = admin.OffsetsAt(ctx, all, cli.Latest)
	}
	return starts, ends, err
}

// partitionRow is a partition as topic describe shows it.
type partitionRow struct {
	Partition int32   `json:"partition"`
	Leader    int32   `json:"leader"`
	Replicas  []int32 `json:"replicas"`
	InSync    []int32 `json:"inSync"`
	Start     int64   `json:"start"`
	End       int64   `json:"end"`
	// Incomplete says that Start and End are not known.
	Incomplete bool `json:"incomplete,omitempty"`
}

type topicDescription struct {
	Topic      string            `json:"topic"`
	ID         string            `json:"id"`
	Configs    map[string]string `json:"configs"`
	Rules      map[string]string `json:"rules,omitempty"`
	Partitions []partitionRow    `json:"partitions"`
	Clients    []clients.Row     `json:"clients,omitempty"`
}

func newTopicDescribe(f *flags) *cobra.Command {
	return &cobra.Command{
		Use:   "describe TOPIC...",
		Short: "Show partitions, replicas, offsets, settings, rules, and who writes and reads",
		Args:  cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, names []string) error {
			return f.admin(cmd, func(ctx context.Context, admin *cli.Admin) error {
				found, err := admin.ListTopicsWithInternal(ctx, names...)
				if err != nil {
					return err
				}
				for _, t := range found.Sorted() {
					if t.Err != nil {
						return of(t.Topic, t.Err)
					}
				}
				configs, err := requests.SettingsQuery{Kind: kmsg.ConfigResourceTypeTopic}.Describe(ctx, admin, found.Names()...)
				if err != nil {
					return err
				}
				starts, ends, err := bounds(ctx, admin, found.Sorted())
				if err != nil {
					return err
				}
				all := []topicDescription{}
				var users map[string][]clients.Row
				if f.output == "json" || isTerminal(cmd.OutOrStdout()) { // scripts take each line of the table for a partition
					users = f.topicClients(ctx, names)
				}
				for i, t := range found.Sorted() {
					d := topicDescription{Topic: t.Topic, ID: t.ID.String(), Configs: map[string]string{}, Clients: users[t.Topic]}
					own := configs[t.Topic]
					if errors.Is(own.Err, kerr.TopicAuthorizationFailed) {
						return own.Err
					}
					if own.Err == nil { // the rules need the same permission as the settings
						// Another broker may respond, which need not know a new topic yet.
						if d.Rules, err = topicRules(ctx, admin, t.Topic); err != nil && !errors.Is(err, kerr.UnknownTopicOrPartition) {
							return of(t.Topic, err)
						}
					}
					for _, c := range own.Value {
						if c.Source == kmsg.ConfigSourceDynamicTopicConfig {
							d.Configs[c.Name] = valueOf(c)
						}
					}
					lines := &table{head: []string{"PARTITION", "LEADER", "REPLICAS", "IN SYNC", "START", "END"}}
					for _, p := range t.Partitions.Sorted() {
						at := cli.TopicPartition{Topic: t.Topic, Partition: p.Partition}
						d.Partitions = append(d.Partitions, partitionRow{p.Partition, p.Leader, p.Replicas, p.ISR, starts[at], ends[at], admin.Missed(at)})
						leader := any(int64(p.Leader))
						if p.Leader < 0 {
							leader = "none"
						}
						lines.add(int64(p.Partition), leader, idList(p.Replicas), idList(p.ISR), unless(admin.Missed(at), starts[at]), unless(admin.Missed(at), ends[at]))
					}
					all = append(all, d)
					if f.output == "json" {
						continue
					}
					if err := printTopic(cmd.OutOrStdout(), i > 0, d, lines); err != nil {
						return err
					}
				}
				if f.output == "json" {
					return f.print(cmd.OutOrStdout(), all, nil)
				}
				return nil
			})
		},
	}
}

func printTopic(out io.Writer, again bool, d topicDescription, partitions *table) error {
	if again {
		fmt.Fprintln(out)
	}
	title := d.Topic
	for _, key := range sortedKeys(d.Configs) {
		title += "  " + key + "=" + d.Configs[key]
	}
	tables := []*table{partitions}
	switch {
	case len(d.Rules) == 0:
	case isTerminal(out):
		tables = append(tables, rulesTable(d.Rules))
	default: // scripts take each further line for a partition
		title += "  rules=" + strings.Join(sortedKeys(d.Rules), ",")
	}
	if len(d.Clients) > 0 {
		tables = append(tables, topicClientsTable(d.Clients))
	}
	fmt.Fprintln(out, title)
	for i, t := range tables {
		if i > 0 {
			fmt.Fprintln(out)
		}
		if err := t.write(out); err != nil {
			return err
		}
	}
	return nil
}

func newTopicDelete(f *flags) *cobra.Command {
	return &cobra.Command{
		Use:        "delete TOPIC...",
		SuggestFor: []string{"remove", "rm"},
		Short:      "Delete topics with all their records",
		Args:       cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, names []string) error {
			return f.admin(cmd, func(ctx context.Context, admin *cli.Admin) error {
				changes, err := requests.DeleteTopics(ctx, admin, f.timeout, names...)
				failed := []error{err}
				for _, t := range changes {
					if t.Err != nil {
						failed = append(failed, of(t.Name, t.Err))
					}
				}
				return errors.Join(failed...)
			})
		},
	}
}

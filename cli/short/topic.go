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
	"github.com/gregor-broker/gregor/internal/clients"
)

func newTopic(f *flags) *cobra.Command {
	cmd := &cobra.Command{Use: "topic", Short: "Create, list, describe, alter, protect, purge and delete topics", Args: oneOf, RunE: help}
	cmd.AddCommand(newTopicCreate(f), newTopicList(f), newTopicDescribe(f), newTopicAlter(f), newTopicPurge(f), newTopicDelete(f), newTopicUndelete(f))
	cmd.AddCommand(newTopicProtect(f), newTopicUnprotect(f))
	return cmd
}

func newTopicList(f *flags) *cobra.Command {
	var internal bool
	var unused string
	cmd := &cobra.Command{
		Use:        "list",
		SuggestFor: []string{"ls"},
		Short:      "List topics with the number of their records and their size",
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
				rows, lines, err := topicRows(ctx, admin, topics)
				if err != nil {
					return err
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

type topicRow struct {
	Topic      string `json:"topic"`
	Partitions int    `json:"partitions"`
	Replicas   int    `json:"replicas"`
	Records    int64  `json:"records"`
	// SizeBytes is the size of one replica, and nil if that is not known.
	SizeBytes  *int64 `json:"sizeBytes,omitempty"`
	Incomplete bool   `json:"incomplete,omitempty"`
}

// topicRows counts the records and bytes of topics.
func topicRows(ctx context.Context, admin *cli.Admin, topics []kadm.TopicDetail) ([]topicRow, *table, error) {
	earliest, latest, err := bounds(ctx, admin, topics)
	if err != nil {
		return nil, nil, err
	}
	starts, ends, sizes := earliest.Known(), latest.Known(), sizesOf(ctx, admin, topics, latest)
	rows, lines := []topicRow{}, &table{head: []string{"TOPIC", "PARTITIONS", "REPLICAS", "RECORDS", "SIZE"}, empty: "no topics"}
	for _, t := range topics {
		r := topicRow{Topic: t.Topic, Partitions: len(t.Partitions), Replicas: t.Partitions.NumReplicas(), SizeBytes: sizes.sum(t.Topic, t.Partitions.Numbers()...)}
		for id := range t.Partitions {
			p := cli.TopicPartition{Topic: t.Topic, Partition: id}
			r.Records += max(ends[p]-starts[p], 0)
			r.Incomplete = r.Incomplete || latest.IsUnknown(p)
		}
		rows = append(rows, r)
		lines.add(r.Topic, int64(r.Partitions), int64(r.Replicas), unless(r.Incomplete, r.Records), sizeCell{r.SizeBytes})
	}
	return rows, lines, nil
}

// bounds are the first offsets of partitions and those after the last.
func bounds(ctx context.Context, admin *cli.Admin, topics []kadm.TopicDetail) (starts, ends cli.Offsets, _ error) {
	var all []cli.TopicPartition
	for _, t := range topics {
		for id := range t.Partitions {
			all = append(all, cli.TopicPartition{Topic: t.Topic, Partition: id})
		}
	}
	return admin.Bounds(ctx, all)
}

// partitionRow is a partition as topic describe shows it.
type partitionRow struct {
	Partition int32   `json:"partition"`
	Leader    int32   `json:"leader"`
	Replicas  []int32 `json:"replicas"`
	InSync    []int32 `json:"inSync"`
	Start     int64   `json:"start"`
	End       int64   `json:"end"`
	SizeBytes *int64  `json:"sizeBytes,omitempty"`
	// Incomplete says that Start and End are not known.
	Incomplete bool `json:"incomplete,omitempty"`
}

type topicDescription struct {
	Topic      string            `json:"topic"`
	ID         string            `json:"id"`
	SizeBytes  *int64            `json:"sizeBytes,omitempty"`
	Configs    map[string]string `json:"configs"`
	Rules      map[string]string `json:"rules,omitempty"`
	Partitions []partitionRow    `json:"partitions"`
	Clients    []clients.Row     `json:"clients,omitempty"`
}

func newTopicDescribe(f *flags) *cobra.Command {
	return &cobra.Command{
		Use:   "describe TOPIC...",
		Short: "Show partitions, replicas, offsets, sizes, settings, rules, and who writes and reads",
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
				earliest, latest, err := bounds(ctx, admin, found.Sorted())
				if err != nil {
					return err
				}
				starts, ends, sizes := earliest.Known(), latest.Known(), sizesOf(ctx, admin, found.Sorted(), latest)
				rules, err := topicRules(ctx, admin, configs)
				if err != nil {
					return err
				}
				all := []topicDescription{}
				var users map[string][]clients.Row
				if f.output == "json" || isTerminal(cmd.OutOrStdout()) { // scripts take each line of the table for a partition
					users = f.topicClients(ctx, names)
				}
				for i, t := range found.Sorted() {
					d := topicDescription{Topic: t.Topic, ID: t.ID.String(), Configs: map[string]string{}, Rules: rules[t.Topic], Clients: users[t.Topic]}
					d.SizeBytes = sizes.sum(t.Topic, t.Partitions.Numbers()...)
					own := configs[t.Topic]
					if errors.Is(own.Err, kerr.TopicAuthorizationFailed) {
						return own.Err
					}
					for _, c := range own.Value {
						if c.Source == kmsg.ConfigSourceDynamicTopicConfig {
							d.Configs[c.Name] = valueOf(c)
						}
					}
					lines := &table{head: []string{"PARTITION", "LEADER", "REPLICAS", "IN SYNC", "START", "END", "SIZE"}}
					for _, p := range t.Partitions.Sorted() {
						at := cli.TopicPartition{Topic: t.Topic, Partition: p.Partition}
						size, isUnknown := sizes.sum(t.Topic, p.Partition), latest.IsUnknown(at)
						d.Partitions = append(d.Partitions, partitionRow{p.Partition, p.Leader, p.Replicas, p.ISR, starts[at], ends[at], size, isUnknown})
						leader := any(int64(p.Leader))
						if p.Leader < 0 {
							leader = "none"
						}
						lines.add(int64(p.Partition), leader, idList(p.Replicas), idList(p.ISR), unless(isUnknown, starts[at]), unless(isUnknown, ends[at]), sizeCell{size})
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
	if isTerminal(out) && d.SizeBytes != nil { // scripts take each further word for a setting
		title += "  " + sizeCell{d.SizeBytes}.String()
	}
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

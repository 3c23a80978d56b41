package short

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/gregor-broker/gregor/admin/offsetreset"
	"github.com/gregor-broker/gregor/admin/requests"
	"github.com/gregor-broker/gregor/cmd/cli"
	"github.com/gregor-broker/gregor/cmd/cli/internal/reset"
)

func newGroupReset(f *flags) *cobra.Command {
	var topics []string
	var to string
	var dry bool
	cmd := &cobra.Command{
		Use:   "reset GROUP --to PLACE",
		Short: "Reset the offsets of an inactive group",
		Example: `  gregor group reset clerks --to start
  gregor group reset clerks --to 10m -t orders --dry-run`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, names []string) error {
			at, err := parsePlaceOfChange(to, time.Now())
			if err != nil {
				return err
			}
			if at.Kind == offsetreset.Time && f.output != "json" {
				fmt.Fprintf(f.session.Err, "--to %s is %s\n", to, at.At.Format(time.RFC3339))
			}
			return f.admin(cmd, func(ctx context.Context, admin *cli.Admin) error {
				if f.awaitsSearch(at) {
					admin.SetSearchTimeout(searchTimeout)
				}
				return f.reset(ctx, cmd, admin, names[0], topics, at, dry)
			})
		},
	}
	cmd.Flags().StringVar(&to, "to", "", places)
	cmd.Flags().StringArrayVarP(&topics, "topic", "t", nil, "only this topic, where the group may have no offsets yet; may be repeated")
	cmd.Flags().BoolVar(&dry, "dry-run", false, "only show the new offsets")
	_ = cmd.MarkFlagRequired("to")
	return cmd
}

func (f *flags) reset(ctx context.Context, cmd *cobra.Command, admin *cli.Admin, group string, topics []string, at place, dry bool) error {
	// An error does not matter: a reset may create a consumer group, and the coordinator rejects a commit that does not fit the group.
	g := &cli.Group{Group: &requests.Group{ID: group}}
	if found, err := groups(ctx, admin, []string{group}); err == nil {
		g = found[0]
	}
	fetched := admin.OffsetsOf(ctx, g)[group]
	if fetched.Err != nil {
		return fetched.Err
	}
	committed := fetched.Value
	partitions := slices.Collect(maps.Keys(committed))
	if len(topics) > 0 {
		found, err := admin.ListTopicsWithInternal(ctx, topics...)
		if err != nil {
			return err
		}
		partitions = nil
		for _, t := range found.Sorted() {
			if t.Err != nil {
				return of(t.Topic, t.Err)
			}
			for id := range t.Partitions {
				partitions = append(partitions, cli.TopicPartition{Topic: t.Topic, Partition: id})
			}
		}
	}
	if len(partitions) == 0 {
		return fmt.Errorf("%s has no offsets; -t names the topics that it is to begin with", group)
	}
	changes, err := reset.Plan(ctx, admin, offsetreset.All(partitions, offsetreset.Target(at)), committed)
	if admin.Incomplete() != nil { // the caller names the partitions
		return fmt.Errorf("%s was not reset", group)
	} else if err != nil {
		return err
	}
	if warning := offsetreset.Warning(changes, offsetreset.Target(at), time.Now()); warning != "" {
		fmt.Fprintln(f.session.Err, "warning:", warning)
	}
	type row struct {
		Topic     string `json:"topic"`
		Partition int32  `json:"partition"`
		Old       *int64 `json:"old"`
		New       int64  `json:"new"`
	}
	rows, lines := []row{}, &table{head: []string{"TOPIC", "PARTITION", "OLD", "NEW"}}
	for _, c := range changes {
		r, old := row{Topic: c.Partition.Topic, Partition: c.Partition.Partition, New: c.New}, "-"
		if c.Old != offsetreset.None {
			r.Old, old = &c.Old, strconv.FormatInt(c.Old, 10)
		}
		rows = append(rows, r)
		lines.add(r.Topic, int64(r.Partition), old, r.New)
	}
	if !dry {
		if err := commit(ctx, admin, g, offsetreset.NewOffsets(changes)); err != nil {
			return err
		}
	}
	return f.print(cmd.OutOrStdout(), rows, lines)
}

func commit(ctx context.Context, admin *cli.Admin, g *cli.Group, offsets map[cli.TopicPartition]int64) error {
	if len(g.Members) > 0 {
		return fmt.Errorf("%s has %d members, which would overwrite the offsets: stop them first", g.ID, len(g.Members))
	}
	store := reset.Commit
	if g.Share {
		store = reset.CommitShare
	}
	if err := store(ctx, admin, g.ID, offsets); err != nil {
		return fmt.Errorf("%s %s", g.ID, reset.Explain(err))
	}
	return nil
}

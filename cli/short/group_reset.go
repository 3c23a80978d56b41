package short

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/gregor-broker/gregor/admin/offsetreset"
	"github.com/gregor-broker/gregor/admin/requests"
	"github.com/gregor-broker/gregor/cli"
	"github.com/gregor-broker/gregor/cli/internal/reset"
	"github.com/gregor-broker/gregor/internal/text"
)

// groupReset is what gregor group reset does.
type groupReset struct {
	*flags
	topics     []string
	partitions []int32
	// to is the same place in all partitions. It does not apply if like names a group.
	to                place
	like              string
	dryRun, confirmed bool
}

type groupOffsets = map[cli.TopicPartition]requests.Committed

func newGroupReset(f *flags) *cobra.Command {
	r := &groupReset{flags: f}
	var to string
	var by int64
	cmd := &cobra.Command{
		Use:   "reset GROUP --to PLACE|--by N|--like GROUP",
		Short: "Reset the offsets of an inactive group",
		Example: `  gregor group reset clerks --to start
  gregor group reset clerks --to 10m -t orders --dry-run
  gregor group reset clerks --by 1 -t orders -p 0    # skip one record
  gregor group reset clerks-v2 --like clerks`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, names []string) (err error) {
			switch {
			case cmd.Flags().Changed("to"):
				r.to, err = parsePlaceOfChange(to, time.Now())
			case cmd.Flags().Changed("by"):
				r.to = place{Kind: offsetreset.Shift, N: by}
			case r.like == "":
				err = errors.New("--like is empty; name the group whose offsets to take")
			}
			if err != nil {
				return err
			}
			if r.to.Kind == offsetreset.Time && f.output != "json" {
				fmt.Fprintf(f.session.Err, "--to %s is %s\n", to, r.to.At.Format(time.RFC3339))
			}
			return f.admin(cmd, func(ctx context.Context, admin *cli.Admin) error {
				if f.awaitsSearch(r.to) {
					admin.SetSearchTimeout(searchTimeout)
				}
				return r.run(ctx, admin, names[0], cmd.OutOrStdout())
			})
		},
	}
	cmd.Flags().StringVar(&to, "to", "", places)
	cmd.Flags().Int64Var(&by, "by", 0, "move each committed offset forward by this number, or back by a negative number")
	cmd.Flags().StringVar(&r.like, "like", "", "take the offsets of this group")
	cmd.Flags().StringArrayVarP(&r.topics, "topic", "t", nil, "only this topic, where the group may have no offsets yet; may be repeated")
	cmd.Flags().Int32SliceVarP(&r.partitions, "partition", "p", nil, "only these partitions, such as 0 or 0,3")
	cmd.Flags().Lookup("partition").DefValue = "" // the help would show []
	cmd.Flags().BoolVar(&r.dryRun, "dry-run", false, "only show the new offsets")
	addYesFlag(cmd, &r.confirmed)
	cmd.MarkFlagsOneRequired("to", "by", "like")
	cmd.MarkFlagsMutuallyExclusive("to", "by", "like")
	return cmd
}

func (r *groupReset) run(ctx context.Context, admin *cli.Admin, name string, out io.Writer) error {
	// An error does not matter: a reset may create the group, and the coordinator rejects a commit that does not fit the group.
	g := &cli.Group{Group: &requests.Group{ID: name}}
	if found, err := groups(ctx, admin, []string{name}); err == nil {
		g = found[0]
	} else {
		g.Share = slices.ContainsFunc(sortedKeys(ownSettings(ctx, admin, []*cli.Group{g})[name]), isShareSetting)
	}
	changes, err := r.plan(ctx, admin, g)
	if errors.As(err, new(*cli.UnknownOffsetsError)) { // the caller names the partitions
		return fmt.Errorf("%s was not reset", name)
	} else if err != nil {
		return err
	}
	rows, lines := resetRows(changes)
	if r.dryRun {
		defer r.noteDryRun()
		return r.print(out, rows, lines)
	}
	if len(g.Members) > 0 {
		return fmt.Errorf("%s has %s, which would overwrite the offsets: stop them first", name, text.Count(len(g.Members), "member"))
	}
	asked := !r.confirmed && r.session.Interactive()
	if asked {
		if err := r.confirmChange(ctx, "Reset", text.Count(len(changes), "offset")+" of "+name, lines); err != nil {
			return err
		}
	}
	commit := reset.Commit
	if g.Share {
		commit = reset.CommitShare
	}
	if err := commit(ctx, admin, name, offsetreset.NewOffsets(changes)); err != nil {
		return fmt.Errorf("%s %s", name, reset.Explain(err))
	}
	if asked && r.output != "json" { // the user has just seen the table
		_, err := fmt.Fprintln(out, text.Count(len(changes), "offset"), "reset")
		return err
	}
	return r.print(out, rows, lines)
}

func isShareSetting(key string) bool {
	return strings.HasPrefix(key, "share.") || strings.HasPrefix(key, "errors.deadletterqueue.")
}

func (r *groupReset) plan(ctx context.Context, admin *cli.Admin, g *cli.Group) ([]offsetreset.Change, error) {
	own := admin.OffsetsOf(ctx, g)[g.ID]
	if own.Err != nil {
		return nil, own.Err
	}
	targets, err := r.targets(ctx, admin, g, own.Value)
	if err != nil {
		return nil, err
	}
	changes, err := reset.Plan(ctx, admin, targets, own.Value)
	for _, c := range changes {
		if c.Wanted > c.New {
			return nil, beyondEnd(c.Wanted, c.Partition, c.New)
		}
	}
	return changes, err
}

func (r *groupReset) targets(ctx context.Context, admin *cli.Admin, g *cli.Group, own groupOffsets) (map[cli.TopicPartition]offsetreset.Target, error) {
	if r.like == "" {
		chosen, err := r.choose(ctx, admin, g, own)
		return offsetreset.All(chosen, offsetreset.Target(r.to)), err
	}
	found, err := groups(ctx, admin, []string{r.like})
	if err != nil {
		return nil, err
	}
	if found[0].Share {
		return nil, fmt.Errorf("%s is a share group, which finishes records in any order, and so has no offsets to take; use --to", r.like)
	}
	others := admin.OffsetsOf(ctx, found[0])[r.like]
	if others.Err != nil {
		return nil, others.Err
	}
	chosen, err := r.choose(ctx, admin, found[0], others.Value)
	targets := map[cli.TopicPartition]offsetreset.Target{}
	for _, tp := range chosen {
		targets[tp] = offsetreset.Target{Kind: offsetreset.Offset, N: others.Value[tp].At}
	}
	return targets, err
}

// choose returns the partitions of a group that the options select. --to includes those without an offset, or the group's consumers
// would begin them by auto.offset.reset. --by and --like need an offset.
func (r *groupReset) choose(ctx context.Context, admin *cli.Admin, g *cli.Group, offsets groupOffsets) (chosen []cli.TopicPartition, err error) {
	withOffsets := map[string]bool{}
	for tp := range offsets {
		withOffsets[tp.Topic] = true
	}
	topics := r.topics
	if len(topics) == 0 {
		topics = sortedKeys(withOffsets)
	}
	switch {
	case len(topics) == 0:
		return nil, fmt.Errorf("%s has no offsets; -t names the topics that it is to begin with", g.ID)
	case len(topics) > 1 && r.topics == nil && r.partitions != nil:
		return nil, fmt.Errorf("%s has offsets in %s, so -p needs -t", g.ID, text.Few(topics))
	case r.topics == nil && r.partitions == nil && !g.Subscribes: // its consumers may read only some partitions
		chosen = slices.Collect(maps.Keys(offsets))
	default:
		if chosen, err = (selection{partitions: r.partitions}).partitionsOf(ctx, admin, topics); err != nil {
			return nil, err
		}
	}
	if r.like == "" && r.to.Kind != offsetreset.Shift {
		return chosen, nil
	}
	lacksOffset := func(tp cli.TopicPartition) bool { _, has := offsets[tp]; return !has }
	for _, tp := range chosen {
		if lacksOffset(tp) && (r.partitions != nil || !withOffsets[tp.Topic]) {
			return nil, fmt.Errorf("%s has no offset in %s; use --to", g.ID, tp)
		}
	}
	return slices.DeleteFunc(chosen, lacksOffset), nil
}

type resetRow struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Old       *int64 `json:"old"`
	New       int64  `json:"new"`
}

func resetRows(changes []offsetreset.Change) ([]resetRow, *table) {
	rows, lines := []resetRow{}, &table{head: []string{"TOPIC", "PARTITION", "OLD", "NEW"}}
	for _, c := range changes {
		row, old := resetRow{Topic: c.Partition.Topic, Partition: c.Partition.Partition, New: c.New}, "-"
		if c.Old != offsetreset.None {
			row.Old, old = &c.Old, strconv.FormatInt(c.Old, 10)
		}
		rows = append(rows, row)
		lines.add(row.Topic, int64(row.Partition), old, row.New)
	}
	return rows, lines
}

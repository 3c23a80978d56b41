package short

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/admin/offsetreset"
	"github.com/gregor-broker/gregor/admin/requests"
	"github.com/gregor-broker/gregor/cli"
	"github.com/gregor-broker/gregor/internal/text"
)

// purge is what gregor topic purge does to each topic.
type purge struct {
	*flags
	selection
	dryRun, confirmed bool
	// withWaiting allows the deletion of records that wait for their delay.
	withWaiting bool
}

type purgedPartition struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	OldStart  int64  `json:"oldStart"`
	NewStart  int64  `json:"newStart"`
}

func newTopicPurge(f *flags) *cobra.Command {
	p := &purge{flags: f}
	var to string
	cmd := &cobra.Command{
		Use:        "purge TOPIC...",
		SuggestFor: []string{"truncate", "trim", "trim-prefix", "empty", "clear"},
		Short:      "Delete all records of topics, or the oldest records, and keep the topics",
		Example: `  gregor topic purge orders
  gregor topic purge orders --to 7d --dry-run    # the records from before seven days ago
  gregor topic purge orders -p 0 --to 42 --yes   # offset 42 stays`,
		Args: cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, topics []string) (err error) {
			if p.to, err = parsePlaceOfChange(to, time.Now()); err != nil {
				return fmt.Errorf("--to: %w", err)
			}
			p.from = place{Kind: offsetreset.Earliest}
			return f.admin(cmd, func(ctx context.Context, admin *cli.Admin) error {
				return p.run(ctx, admin, topics, cmd.OutOrStdout())
			})
		},
	}
	cmd.Flags().StringVar(&to, "to", "end", "the first record that stays: "+places)
	cmd.Flags().Int32SliceVarP(&p.partitions, "partition", "p", nil, "purge only these partitions, such as 0 or 0,3")
	cmd.Flags().Lookup("partition").DefValue = "" // the help would show []
	cmd.Flags().BoolVar(&p.dryRun, "dry-run", false, "only show the offsets; permissions and topic rules are not checked")
	cmd.Flags().BoolVar(&p.withWaiting, "waiting", false, "in a topic with a delay, also delete the records that are not due yet")
	addYesFlag(cmd, &p.confirmed)
	return cmd
}

func (p *purge) run(ctx context.Context, admin *cli.Admin, topics []string, out io.Writer) error {
	planned, err := p.plan(ctx, admin, topics)
	if err != nil {
		return err
	}
	if p.dryRun {
		defer p.noteDryRun()
	}
	if p.dryRun || len(planned) == 0 {
		return p.print(out, planned, purgeTable(planned))
	}
	// The request has the offsets that the user has seen, so records that arrive meanwhile stay.
	before := map[cli.TopicPartition]int64{}
	var total int64
	for _, row := range planned {
		before[cli.TopicPartition{Topic: row.Topic, Partition: row.Partition}] = row.NewStart
		total += row.NewStart - row.OldStart
	}
	if !p.confirmed {
		if err := p.confirmChange(ctx, "Delete", "up to "+text.Count(total, "record"), purgeTable(planned)); err != nil {
			return err
		}
	}
	results, err := requests.Purge(ctx, admin, before, p.timeout)
	if err != nil {
		return err
	}
	var purged []purgedPartition
	failed := map[string][]cli.TopicPartition{}
	for i, result := range results {
		if result.Err == nil {
			purged = append(purged, planned[i])
			continue
		}
		why := explainFailedPurge(result.Err)
		failed[why] = append(failed[why], result.TopicPartition)
	}
	switch {
	case len(failed) == 0 && !p.confirmed && p.output != "json": // the user has just seen the table
		fmt.Fprintln(out, text.Count(len(purged), "partition"), "purged")
	case len(purged) > 0:
		err = p.print(out, purged, purgeTable(purged))
	}
	for _, why := range sortedKeys(failed) {
		err = errors.Join(err, fmt.Errorf("%s: %s", cli.Names(failed[why]), why))
	}
	return err
}

// plan returns the partitions that have records to delete, in order.
func (p *purge) plan(ctx context.Context, admin *cli.Admin, topics []string) ([]purgedPartition, error) {
	if p.awaitsSearch(p.to) {
		admin.SetSearchTimeout(searchTimeout)
	}
	from, to, err := p.offsets(ctx, admin, topics, cli.Latest)
	if err != nil {
		return nil, err
	}
	var waiting []cli.TopicPartition
	for _, end := range to.Rows {
		if end.Delay.Waiting > 0 && !p.withWaiting {
			waiting = append(waiting, end.TopicPartition)
		}
	}
	spans, err := admin.Spans(ctx, waiting)
	starts, stops, guarded := from.Known(), to.Known(), spans.Known()
	switch {
	case err != nil:
		return nil, err
	case !to.Complete || !spans.Complete:
		return nil, errors.New("nothing was changed; -p selects the partitions that respond")
	case p.to.Kind == offsetreset.Offset && len(starts) > 1:
		return nil, fmt.Errorf("--to %d is an offset, so name one topic, and one partition with -p; an age has a unit, such as 7d", p.to.N)
	}
	planned := []purgedPartition{}
	for _, tp := range slices.SortedFunc(maps.Keys(starts), cli.TopicPartition.Compare) {
		if p.to.Kind == offsetreset.Offset && p.to.N > stops[tp] {
			return nil, beyondEnd(p.to.N, tp, stops[tp])
		}
		if err := guarded[tp].CheckPurge(tp, stops[tp]); err != nil {
			return nil, fmt.Errorf("%w; add --waiting to delete them too", err)
		}
		if stops[tp] > starts[tp] {
			planned = append(planned, purgedPartition{tp.Topic, tp.Partition, starts[tp], stops[tp]})
		}
	}
	return planned, nil
}

// explainFailedPurge supplies a message, because a DeleteRecords response has only codes.
func explainFailedPurge(err error) string {
	switch {
	case errors.Is(err, kerr.PolicyViolation):
		return "the topic is protected, has no delete in its cleanup.policy, or is a mirror topic; see gregor topic describe"
	case errors.Is(err, kerr.RequestTimedOut), errors.Is(err, context.DeadlineExceeded):
		return "not all replicas have confirmed the purge in time, but the records may be deleted"
	}
	return err.Error()
}

func purgeTable(rows []purgedPartition) *table {
	lines := &table{head: []string{"TOPIC", "PARTITION", "OLD START", "NEW START"}, empty: "no records to delete"}
	for _, r := range rows {
		lines.add(r.Topic, int64(r.Partition), r.OldStart, r.NewStart)
	}
	return lines
}

package short

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/gregor-broker/gregor/admin/offsetreset"
	"github.com/gregor-broker/gregor/cli"
	"github.com/gregor-broker/gregor/internal/text"
)

// findRange returns the offsets to copy. Unless the copy follows, it fails if a consumer could not read all of them now.
func (c *copying) findRange(ctx context.Context, admin *cli.Admin) (starts, ends map[cli.TopicPartition]int64, _ error) {
	selected, err := c.selection()
	if err != nil {
		return nil, nil, err
	}
	// Unless the user has decided, the range includes the waiting records, so that they are noticed.
	selected.onlyDue = !c.withWaiting && (c.follow || c.waitingGiven)
	logEnd := int64(cli.Latest)
	if c.allowed.has(openTransactions) {
		logEnd = cli.LastStable
	}
	from, to, err := c.findOffsets(ctx, admin, selected, []string{c.source.topic}, logEnd)
	if err := cmp.Or(err, to.Err()); err != nil {
		return nil, nil, err
	}
	starts, ends = from.Known(), to.Known()
	all := slices.SortedFunc(maps.Keys(ends), cli.TopicPartition.Compare)
	earliest, latest, err := admin.Bounds(ctx, all)
	if err := cmp.Or(err, latest.Err()); err != nil {
		return nil, nil, err
	}
	logStarts, logEnds := earliest.Known(), latest.Known()
	if err := selected.from.checkExists(all, logStarts, logEnds); err != nil {
		return nil, nil, fmt.Errorf("--from: %w", err)
	}
	if err := selected.to.checkExists(all, logStarts, logEnds); err != nil {
		return nil, nil, fmt.Errorf("--to: %w", err)
	}
	if c.follow {
		return starts, ends, nil
	}
	if c.group != "" {
		if err := c.skipCommitted(ctx, admin, starts, ends, logStarts, logEnds); err != nil {
			return nil, nil, err
		}
	}
	if err := c.checkWaiting(starts, ends, latest); err != nil {
		return nil, nil, err
	}
	return starts, ends, c.awaitTransactions(ctx, admin, starts, ends)
}

// checkExists rejects an offset that is outside the logs of all partitions.
func (p place) checkExists(partitions []cli.TopicPartition, starts, ends map[cli.TopicPartition]int64) error {
	has := func(tp cli.TopicPartition) bool { return starts[tp] <= p.N && p.N <= ends[tp] }
	if p.Kind != offsetreset.Offset || len(partitions) == 0 || slices.ContainsFunc(partitions, has) {
		return nil
	}
	for _, tp := range partitions {
		if p.N < starts[tp] {
			return fmt.Errorf("offset %d is before the start of %s, which is %d; write start to mean the start", p.N, tp, starts[tp])
		}
	}
	return beyondEnd(p.N, partitions[0], ends[partitions[0]])
}

// skipCommitted moves the starts to the group's offsets, and takes the partitions out of ends that the group has finished. The others
// end where they end now, so a record that fails again after its replay waits for the next run.
func (c *copying) skipCommitted(ctx context.Context, admin *cli.Admin, starts, ends, logStarts, logEnds map[cli.TopicPartition]int64) error {
	admin.AwaitCoordinators(ctx, []string{c.group})
	committed, err := admin.Committed(ctx, c.group)
	if err != nil {
		return err
	}
	for tp, end := range ends {
		offset, isKnown := committed[tp]
		if isKnown && (offset.At > logEnds[tp] || offset.At < logStarts[tp] && c.from == "end") { // the reader would jump
			return fmt.Errorf("%s has the offset %d in %s, which has %d to %d; move it with gregor group reset", c.group, offset.At, tp, logStarts[tp], logEnds[tp])
		}
		if isKnown {
			starts[tp] = max(offset.At, logStarts[tp])
		}
		if starts[tp] < end {
			c.progress.expected.Add(end - starts[tp])
		} else if isKnown || c.from != "end" { // a new group has to join to store its start
			delete(ends, tp)
		}
	}
	return nil
}

func (c *copying) checkWaiting(starts, ends map[cli.TopicPartition]int64, logEnds cli.Offsets) error {
	var waiting int64
	for _, log := range logEnds.Rows {
		waiting += max(0, ends[log.TopicPartition]-max(starts[log.TopicPartition], log.Value-log.Delay.Waiting))
	}
	if waiting == 0 || c.waitingGiven {
		return nil
	}
	advice := "add --waiting to copy them too, or --waiting=false to leave them out"
	if c.group != "" {
		advice = "add -f to copy them when they are due, or --waiting=false to leave them for a later run"
	}
	return fmt.Errorf("%s: %s not due yet because of delivery.delay.ms; %s", c.source.topic, text.Count(waiting, "record"), advice)
}

// awaitTransactions returns when no open transaction hides records of the range. No request waits for that event.
func (c *copying) awaitTransactions(ctx context.Context, admin *cli.Admin, starts, ends map[cli.TopicPartition]int64) error {
	open := slices.SortedFunc(maps.Keys(ends), cli.TopicPartition.Compare)
	for began := time.Now(); len(open) > 0; {
		found, err := admin.OffsetsAt(ctx, open, cli.LastStable)
		stable, unknown := found.All()
		if err := cmp.Or(err, unknown); err != nil {
			return err
		}
		open = slices.DeleteFunc(open, func(tp cli.TopicPartition) bool { return max(stable[tp], starts[tp]) >= ends[tp] })
		switch {
		case len(open) == 0:
		case time.Since(began) >= c.timeout:
			return fmt.Errorf("an open transaction holds back the records of %s from offset %d on; "+
				"raise --timeout to wait for it, or add --allow %s to stop before it", open[0], stable[open[0]], openTransactions)
		case !cli.Pause(ctx, 100*time.Millisecond):
			return ctx.Err()
		}
	}
	return nil
}

package short

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/gregor-broker/gregor/cli"
)

// copyPosition is how far a copy that has failed has come in a partition of its source.
type copyPosition struct {
	// next is where the copy has to continue. The target may have the records from there to before sent.
	next, sent int64
}

// tellPositions says how to continue after a failure. open has the ends that the reader has not reached.
func (c *copying) tellPositions(ctx context.Context, starts, ends, open map[cli.TopicPartition]int64) {
	out := c.session.Err
	if c.delivery.hasWrittenNothing() {
		fmt.Fprintln(out, "No record has reached the target, so a second run repeats none.")
		return
	}
	positions := c.positions(starts, ends, open)
	var unknown error
	if c.group != "" {
		unknown = c.moveToCommitted(ctx, positions)
	}
	lines := &table{head: []string{"PARTITION", "POSITION", "MAY REPEAT", "TO CONTINUE"}}
	for _, tp := range slices.SortedFunc(maps.Keys(positions), cli.TopicPartition.Compare) {
		at, repeats, options := positions[tp], "-", "finished"
		if at.sent > at.next {
			repeats = fmt.Sprintf("%d to %d", at.next, at.sent-1)
		}
		if c.follow || at.next < ends[tp] {
			options = c.optionsToContinue(tp, at.next, ends[tp])
		}
		lines.add(int64(tp.Partition), at.next, repeats, options)
	}
	fmt.Fprintf(out, "The copy has stopped at these offsets of %s:\n", c.source.topic)
	_ = lines.write(out) // the command fails in any case
	switch {
	case c.group == "":
		fmt.Fprintln(out, "To continue, run the command for each unfinished partition, with the options of its line in place of your -p, --from and --to.")
	case unknown != nil:
		fmt.Fprintf(out, "The offsets of %s are unknown, so all records since its last commit may repeat: %v\n", c.group, cli.Refused(unknown))
	}
}

func (c *copying) optionsToContinue(tp cli.TopicPartition, next, end int64) string {
	placing := c.placement.option()
	if c.group != "" && placing != "" {
		return "the same command with" + placing
	} else if c.group != "" {
		return "the same command"
	}
	options := fmt.Sprintf("--append -p %d --from %d", tp.Partition, next)
	if c.to != "" {
		options += fmt.Sprintf(" --to %d", end)
	}
	if c.search != nil {
		options += " --allow " + string(unknownKeys)
	}
	return options + placing
}

// positions may be called when the delivery is closed. Records of one partition go to several of the target, so later records than a lost
// one may have arrived.
func (c *copying) positions(starts, ends, open map[cli.TopicPartition]int64) map[cli.TopicPartition]copyPosition {
	c.delivery.mu.Lock()
	defer c.delivery.mu.Unlock()
	losses, positions := c.firstLosses(), map[cli.TopicPartition]copyPosition{}
	for tp, start := range starts {
		at := copyPosition{next: max(start, c.passed[tp.Partition]), sent: c.passed[tp.Partition]}
		if first, hasLoss := losses[tp.Partition]; hasLoss {
			at.next = first.offset
		} else if _, isOpen := open[tp]; !isOpen && !c.follow {
			at.next = max(at.next, ends[tp])
		}
		positions[tp] = at
	}
	return positions
}

// moveToCommitted asks where the next run will begin, because the last commit may have failed.
func (c *copying) moveToCommitted(ctx context.Context, positions map[cli.TopicPartition]copyPosition) error {
	ctx, cancel := cli.Lingering(ctx)
	defer cancel()
	admin, err := c.source.connect(ctx)
	if err != nil {
		return err
	}
	defer admin.Wire().Close()
	committed, err := admin.Committed(ctx, c.group)
	for tp, at := range positions {
		if offset, isKnown := committed[tp]; isKnown {
			positions[tp] = copyPosition{next: offset.At, sent: at.sent}
		}
	}
	return err
}

package short

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/gregor-broker/gregor/admin/offsetreset"
	"github.com/gregor-broker/gregor/cli"
	"github.com/gregor-broker/gregor/internal/text"
)

// selection is the part of its topics that a consumer without a group reads.
type selection struct {
	// partitions is nil for all partitions.
	partitions []int32
	from, to   place
	// onlyDue ends a partition before the records that wait for their delay.
	onlyDue bool
}

func parseSelection(partitions []int32, from, to string, now time.Time) (s selection, err error) {
	s.partitions = partitions
	if s.from, err = parsePlace(cmp.Or(from, "start"), now); err != nil {
		return s, err
	}
	if s.to, err = parsePlace(cmp.Or(to, "end"), now); err != nil {
		return s, fmt.Errorf("--to: %w", err)
	}
	order := cmp.Or(s.from.At.Compare(s.to.At), cmp.Compare(s.from.N, s.to.N))
	if s.to.Kind == offsetreset.BeforeEnd {
		order = -order
	}
	if s.from.Kind == s.to.Kind && order > 0 {
		return s, fmt.Errorf("--from %s is after --to %s", from, to)
	}
	return s, nil
}

// warnIfTimestamp notices milliseconds since 1970, as kcat and rpk take times. As an offset, they mean the end of the log.
func (p place) warnIfTimestamp(warnings io.Writer, flag string) {
	if t := time.UnixMilli(p.N).UTC(); p.Kind == offsetreset.Offset && t.Year() > 2000 && t.Year() < 2100 {
		fmt.Fprintf(warnings, "warning: %s %d is an offset; if you mean a time, write %s\n", flag, p.N, t.Format(time.RFC3339Nano))
	}
}

// findOffsets is selection.offsets within the command's timeout.
func (c *reading) findOffsets(ctx context.Context, admin *cli.Admin, s selection, topics []string, logEnd int64) (starts, ends cli.Offsets, _ error) {
	if c.awaitsSearch(s.from, s.to) {
		admin.SetRequestTimeout(c.timeout)
		admin.SetSearchTimeout(searchTimeout)
		return s.offsets(ctx, admin, topics, logEnd)
	}
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	return s.offsets(ctx, admin, topics, logEnd)
}

// offsets returns the first offset to read in each partition, and the offset to stop before. Both lack the same partitions. logEnd is
// cli.Latest or cli.LastStable.
func (s selection) offsets(ctx context.Context, admin *cli.Admin, topics []string, logEnd int64) (starts, ends cli.Offsets, _ error) {
	chosen, err := s.partitionsOf(ctx, admin, topics)
	if err != nil {
		return starts, ends, err
	}
	if starts, err = s.from.find(ctx, admin, chosen, s.onlyDue); err != nil {
		return starts, ends, err
	}
	ends, err = endsOf(ctx, admin, chosen, logEnd, s.onlyDue)
	if err == nil && s.to.Kind != offsetreset.Latest {
		var stops cli.Offsets
		stops, err = s.to.find(ctx, admin, chosen, s.onlyDue)
		ends = ends.DependingOn(stops)
		stopOf := stops.Known()
		for i, end := range ends.Rows {
			ends.Rows[i].Value = min(end.Value, stopOf[end.TopicPartition])
		}
	}
	return starts.DependingOn(ends), ends.DependingOn(starts), err
}

func endsOf(ctx context.Context, admin *cli.Admin, partitions []cli.TopicPartition, logEnd int64, onlyDue bool) (cli.Offsets, error) {
	ends, err := admin.OffsetsAt(ctx, partitions, logEnd)
	if onlyDue {
		for i, end := range ends.Rows {
			ends.Rows[i].Value -= end.Delay.Waiting
		}
	}
	return ends, err
}

// describeWaiting says how many records a consumer does not get yet. It is empty if none wait.
func describeWaiting(ends cli.Offsets) string {
	byTopic := map[string]int64{}
	for _, end := range ends.Rows {
		if end.Delay.Waiting > 0 {
			byTopic[end.Topic] += end.Delay.Waiting
		}
	}
	var counts []string
	for _, topic := range sortedKeys(byTopic) {
		counts = append(counts, fmt.Sprintf("%s: %s not due yet because of delivery.delay.ms", topic, text.Count(byTopic[topic], "record")))
	}
	return strings.Join(counts, "; ")
}

func (s selection) partitionsOf(ctx context.Context, admin *cli.Admin, topics []string) ([]cli.TopicPartition, error) {
	all, err := partitions(ctx, admin, topics)
	if err != nil || s.partitions == nil {
		return all, err
	}
	for _, topic := range topics {
		for _, id := range s.partitions {
			if !slices.Contains(all, cli.TopicPartition{Topic: topic, Partition: id}) {
				err = errors.Join(err, fmt.Errorf("%s has no partition %d", topic, id))
			}
		}
	}
	return slices.DeleteFunc(all, func(tp cli.TopicPartition) bool { return !slices.Contains(s.partitions, tp.Partition) }), err
}

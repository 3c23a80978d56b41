// Package offsetreset plans new offsets for a group, for the console, gregor group reset, and Kafka's tools for all types of groups.
//
// A reset has two steps. Request.Plan changes nothing, and fails unless every lookup has a response for every partition.
// requests.IdleGroup.Commit then stores exactly the planned offsets, and says what became of each partition.
package offsetreset

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/gregor-broker/gregor/internal/delayed"
	"github.com/gregor-broker/gregor/protocol"
)

// Lookup is ListOffsets. It returns None for a partition that has no record at or after the timestamp, and leaves out a partition for
// which it has no response.
type Lookup func(partitions []protocol.TopicPartition, timestamp int64) (map[protocol.TopicPartition]int64, error)

// Request describes a reset.
type Request struct {
	Targets map[protocol.TopicPartition]Target
	// Committed has all offsets that the group has in these partitions.
	Committed map[protocol.TopicPartition]int64
	// ShareLag has the lags of a share group. Its committed offset is its position only if all later records count as lag.
	ShareLag map[protocol.TopicPartition]int64
	// DelayOf says what the lookup of a partition's latest offset has found of a delay. It may be nil.
	DelayOf func(protocol.TopicPartition) delayed.State
}

// All gives each partition the same target.
func All(partitions []protocol.TopicPartition, to Target) map[protocol.TopicPartition]Target {
	targets := make(map[protocol.TopicPartition]Target, len(partitions))
	for _, p := range partitions {
		targets[p] = to
	}
	return targets
}

// Change is the plan for one partition.
type Change struct {
	Partition protocol.TopicPartition
	// Old is None if the group has no offset. Wanted and New are the results of Target.In.
	Old, Wanted, New int64
}

// UnknownError says that a lookup has no offset for a partition.
type UnknownError struct{ Partition string }

func (e *UnknownError) Error() string { return "The offsets of " + e.Partition + " are unknown now." }

// ShiftError says that a partition has no offset from which to shift. It has the text of Kafka's tools.
type ShiftError struct{ Partition string }

func (e *ShiftError) Error() string {
	return "Cannot shift offset for partition " + e.Partition + " since there is no current committed offset"
}

// Plan returns a change for each partition, in their order.
func (r Request) Plan(lookup Lookup) ([]Change, error) {
	const latest, earliest = -1, -2
	partitions := slices.SortedFunc(maps.Keys(r.Targets), protocol.TopicPartition.Compare)
	// The ends are read before the times. Otherwise a record that arrives between the two lookups would be skipped.
	found := offsetsByTime{}
	if err := found.add(lookup, map[int64][]protocol.TopicPartition{earliest: partitions, latest: partitions}); err != nil {
		return nil, err
	}
	byTime := map[int64][]protocol.TopicPartition{}
	for _, p := range partitions {
		if r.Targets[p].Kind == Time {
			byTime[r.timestampIn(p)] = append(byTime[r.timestampIn(p)], p)
		}
	}
	if err := found.add(lookup, byTime); err != nil {
		return nil, err
	}
	changes := make([]Change, len(partitions))
	for i, p := range partitions {
		to, c := r.Targets[p], Change{Partition: p, Old: None}
		if old, ok := r.Committed[p]; ok && old >= 0 {
			c.Old = old
		} else if to.Kind == Shift {
			return nil, &ShiftError{p.String()}
		}
		if lag, ok := r.ShareLag[p]; ok && to.Kind == Shift && lag != found[latest][p]-c.Old {
			return nil, fmt.Errorf("The share group may have acknowledged records after its start offset %d in %s, "+
				"so it has no position to move from. Choose an offset or a time.", c.Old, p)
		}
		c.Wanted, c.New = to.In(Log{
			Start: found[earliest][p], End: found[latest][p], AtTime: found[r.timestampIn(p)][p], Committed: c.Old, Waiting: r.delayOf(p).Waiting,
		})
		changes[i] = c
	}
	return changes, nil
}

func (r Request) delayOf(p protocol.TopicPartition) delayed.State {
	if r.DelayOf == nil {
		return delayed.State{}
	}
	return r.DelayOf(p)
}

// timestampIn is the timestamp of the records that consumers got at the target's time.
func (r Request) timestampIn(p protocol.TopicPartition) int64 {
	return max(0, r.Targets[p].Timestamp()-r.delayOf(p).Delay.Milliseconds())
}

type offsetsByTime map[int64]map[protocol.TopicPartition]int64

// add looks up the timestamps in their order.
func (found offsetsByTime) add(lookup Lookup, asked map[int64][]protocol.TopicPartition) error {
	for _, timestamp := range slices.Sorted(maps.Keys(asked)) {
		offsets, err := lookup(asked[timestamp], timestamp)
		if err != nil {
			return err
		}
		for _, p := range asked[timestamp] {
			if offset, ok := offsets[p]; !ok || offset < 0 && timestamp < 0 {
				return &UnknownError{p.String()}
			}
		}
		found[timestamp] = offsets
	}
	return nil
}

// Warning says why a plan with one target does not go where the user asked. It is empty if the plan does.
func Warning(changes []Change, to Target, now time.Time) string {
	for _, c := range changes {
		switch {
		case to.Kind == Time && to.At.After(now):
			return to.At.Format("2006-01-02 15:04:05 MST") + " is in the future, so the group skips all records before that time."
		case (to.Kind == Offset || to.Kind == Shift) && c.Wanted != c.New:
			return fmt.Sprintf("Offset %d is outside the log of %s. Each such partition gets the nearest offset, here %d.", c.Wanted, c.Partition, c.New)
		}
	}
	return ""
}

// NewOffsets returns what a plan commits.
func NewOffsets(changes []Change) map[protocol.TopicPartition]int64 {
	offsets := make(map[protocol.TopicPartition]int64, len(changes))
	for _, c := range changes {
		offsets[c.Partition] = c.New
	}
	return offsets
}

package cli

import (
	"context"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
)

// knownLogs has the responses that a command reuses for all of its groups.
type knownLogs struct {
	expected []TopicPartition
	topics   kadm.TopicDetails
	// offsets are by time. A partition that has no offset at that time has nil.
	offsets map[int64]map[TopicPartition]*PartitionRow[int64]
}

// Remember makes OffsetsAt and Topics ask only once for each partition and topic. Their first
// requests include the expected partitions, so that a loop over groups needs no further round trip.
func (a *Admin) Remember(expected []TopicPartition) {
	slices.SortFunc(expected, TopicPartition.Compare)
	a.known = &knownLogs{expected: slices.Compact(expected), offsets: map[int64]map[TopicPartition]*PartitionRow[int64]{}}
}

// rememberedOffsetsAt is also incomplete if its request gets no response for an expected partition. So a reset of several groups fails
// before it says anything about the first.
func (a *Admin) rememberedOffsetsAt(ctx context.Context, partitions []TopicPartition, time int64) (Offsets, error) {
	known := a.known.offsets[time]
	missing := slices.DeleteFunc(slices.Clone(partitions), func(tp TopicPartition) bool { _, ok := known[tp]; return ok })
	if known == nil {
		known, missing = map[TopicPartition]*PartitionRow[int64]{}, append(missing, a.known.expected...)
	}
	found, err := a.askOffsetsAt(ctx, missing, time)
	if err != nil {
		return Offsets{}, err
	}
	for _, tp := range missing {
		if !found.IsUnknown(tp) {
			known[tp] = nil
		}
	}
	for i, row := range found.Rows {
		known[row.TopicPartition] = &found.Rows[i]
	}
	a.known.offsets[time] = known
	var rows []PartitionRow[int64]
	for _, tp := range slices.Compact(slices.SortedFunc(slices.Values(partitions), TopicPartition.Compare)) {
		if row := known[tp]; row != nil {
			rows = append(rows, *row)
		}
	}
	return lookupOf(rows, found.causes), nil
}

// Topics describes the named topics, of which there must be at least one.
func (a *Admin) Topics(ctx context.Context, names ...string) (kadm.TopicDetails, error) {
	if a.known == nil {
		return a.ListTopicsWithInternal(ctx, names...)
	}
	missing := slices.DeleteFunc(slices.Clone(names), func(name string) bool { _, ok := a.known.topics[name]; return ok })
	if a.known.topics == nil {
		a.known.topics = kadm.TopicDetails{}
		for _, tp := range a.known.expected {
			missing = append(missing, tp.Topic)
		}
	}
	if len(missing) > 0 {
		slices.Sort(missing)
		found, err := a.ListTopicsWithInternal(ctx, slices.Compact(missing)...)
		if err != nil {
			return nil, err
		}
		maps.Copy(a.known.topics, found)
	}
	out := kadm.TopicDetails{}
	for _, name := range names {
		if t, ok := a.known.topics[name]; ok {
			out[name] = t
		}
	}
	return out, nil
}

package cli

import (
	"fmt"
	"maps"
	"slices"

	"github.com/gregor-broker/gregor/admin/records"
	"github.com/gregor-broker/gregor/internal/delayed"
)

// Lookup is what the leaders of some partitions have responded. It is complete if all of them have. A partition of a complete lookup
// still has no row if it no longer exists, or has no record since the time that was asked for.
type Lookup[T any] struct {
	records.List[PartitionRow[T]]
	// causes has the partitions for which the list is incomplete.
	causes map[TopicPartition]error
}

// PartitionRow is the response for one partition.
type PartitionRow[T any] struct {
	TopicPartition
	Value T
	// Delay comes with the end of a partition.
	Delay delayed.State
}

// Offsets is a lookup of one offset in each partition.
type Offsets = Lookup[int64]

func lookupOf[T any](rows []PartitionRow[T], causes map[TopicPartition]error) Lookup[T] {
	return Lookup[T]{records.List[PartitionRow[T]]{Rows: rows, Complete: len(causes) == 0}, causes}
}

// All is for a caller that needs every partition.
func (l Lookup[T]) All() (map[TopicPartition]T, error) {
	if err := l.Err(); err != nil {
		return nil, err
	}
	return l.Known(), nil
}

// Known is for a caller that goes on without the unknown partitions.
func (l Lookup[T]) Known() map[TopicPartition]T {
	values := make(map[TopicPartition]T, len(l.Rows))
	for _, row := range l.Rows {
		values[row.TopicPartition] = row.Value
	}
	return values
}

// Delays has the known partitions that have a delay.
func (l Lookup[T]) Delays() map[TopicPartition]delayed.State {
	delays := map[TopicPartition]delayed.State{}
	for _, row := range l.Rows {
		if row.Delay.Delay > 0 {
			delays[row.TopicPartition] = row.Delay
		}
	}
	return delays
}

// IsUnknown reports whether the lookup has no response for a partition.
func (l Lookup[T]) IsUnknown(tp TopicPartition) bool {
	return !l.Complete && (len(l.causes) == 0 || l.causes[tp] != nil)
}

// Err is an *UnknownOffsetsError unless the lookup is complete.
func (l Lookup[T]) Err() error {
	if l.Complete {
		return nil
	}
	return &UnknownOffsetsError{l.causes}
}

// DependingOn is for values that were computed with another lookup. What is unknown there is unknown in the result.
func (l Lookup[T]) DependingOn(other Offsets) Lookup[T] {
	causes := map[TopicPartition]error{}
	maps.Copy(causes, l.causes)
	maps.Copy(causes, other.causes)
	rows := slices.DeleteFunc(slices.Clone(l.Rows), func(row PartitionRow[T]) bool { return other.IsUnknown(row.TopicPartition) })
	return Lookup[T]{records.List[PartitionRow[T]]{Rows: rows, Complete: l.Complete && other.Complete}, causes}
}

// UnknownOffsetsError names the partitions for which a lookup has no response.
type UnknownOffsetsError struct{ causes map[TopicPartition]error }

func (e *UnknownOffsetsError) Error() string {
	if len(e.causes) == 0 {
		return "the offsets are not known"
	}
	partitions := slices.SortedFunc(maps.Keys(e.causes), TopicPartition.Compare)
	return fmt.Sprintf("the offsets of %s are not known: %v", Names(partitions), e.causes[partitions[0]])
}

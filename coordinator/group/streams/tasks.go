// Package streams holds the decisions about Streams groups (KIP-1071): whether a topology
// is valid, which internal topics the topology needs, which member gets which task, and how
// all this is stored in the log. The package uses no group object, no clock and no I/O;
// the same arguments give the same result on every coordinator.
package streams

import (
	"maps"
	"slices"
)

// TaskID names a task: what one partition of a sub-topology's input needs.
type TaskID struct {
	Subtopology string
	Partition   int32
}

// Tasks are partitions by sub-topology, ascending. A sub-topology without
// partitions has no entry.
type Tasks map[string][]int32

// Assignment is what one member has or is to have.
type Assignment struct {
	// Active tasks process records.
	Active Tasks
	// Standby tasks keep a copy of an active task's state.
	Standby Tasks
	// Warmup tasks are standby tasks whose member waits to take over. Kafka 4.4
	// knows them in every message and record, and never hands one out.
	Warmup Tasks
}

// Equal says whether both name the same tasks.
func (a Assignment) Equal(b Assignment) bool {
	return a.Active.Equal(b.Active) && a.Standby.Equal(b.Standby) && a.Warmup.Equal(b.Warmup)
}

// Equal says whether both name the same tasks.
func (t Tasks) Equal(o Tasks) bool { return maps.EqualFunc(t, o, slices.Equal[[]int32]) }

// Has says whether the task is among them.
func (t Tasks) Has(id TaskID) bool {
	_, found := slices.BinarySearch(t[id.Subtopology], id.Partition)
	return found
}

// Len is the number of tasks.
func (t Tasks) Len() int {
	n := 0
	for _, ps := range t {
		n += len(ps)
	}
	return n
}

// All yields the tasks, ordered by sub-topology and partition.
func (t Tasks) All(yield func(TaskID) bool) {
	for _, id := range slices.Sorted(maps.Keys(t)) {
		for _, p := range t[id] {
			if !yield(TaskID{id, p}) {
				return
			}
		}
	}
}

// Collect makes Tasks of ids in any order; what is named twice is there once.
func Collect(ids func(yield func(TaskID) bool)) Tasks {
	t := make(Tasks)
	for id := range ids {
		t[id.Subtopology] = append(t[id.Subtopology], id.Partition)
	}
	for sub, ps := range t {
		slices.Sort(ps)
		t[sub] = slices.Compact(ps)
	}
	return t
}

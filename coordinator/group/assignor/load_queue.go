package assignor

import (
	"cmp"
	"slices"
)

// loadQueue lets the least loaded subscribers of a topic take its partitions in turn.
type loadQueue struct {
	// lowest have the fewest partitions, and next have one partition more. Both are in the order of their turns.
	lowest, next []*load
	// higher are all other subscribers, sorted by their number of partitions.
	higher []*load
	// hasRacks says that some subscriber has a rack.
	hasRacks bool
}

func newLoadQueue(subscribers []*load) *loadQueue {
	q := &loadQueue{higher: slices.Clone(subscribers)}
	slices.SortStableFunc(q.higher, func(a, b *load) int { return cmp.Compare(a.count, b.count) })
	q.hasRacks = slices.ContainsFunc(subscribers, func(l *load) bool { return l.Rack != "" })
	q.next = q.takeHigher(q.higher[0].count)
	return q
}

// takeHigher removes the subscribers with count partitions from the front of higher.
func (q *loadQueue) takeHigher(count int) []*load {
	n := 0
	for n < len(q.higher) && q.higher[n].count == count {
		n++
	}
	taken := q.higher[:n:n]
	q.higher = q.higher[n:]
	return taken
}

// take returns the subscriber for a partition: one of the least loaded, and if possible one in the rack of a replica. The caller must
// give the partition to that subscriber.
func (q *loadQueue) take(t *Topic, partition int32) *load {
	if len(q.lowest) == 0 {
		q.lowest = q.next
		q.next = q.takeHigher(q.lowest[0].count + 1)
	}
	i := 0
	if q.hasRacks && len(t.Racks) > 0 {
		i = max(0, slices.IndexFunc(q.lowest, func(l *load) bool { return inRack(t, partition, l.Rack) }))
	}
	l := q.lowest[i]
	// Closing the gap from the front costs no more than the search did, however large the group is.
	copy(q.lowest[1:i+1], q.lowest[:i])
	q.lowest = q.lowest[1:]
	q.next = append(q.next, l)
	return l
}

package metadata

import (
	"cmp"
	"iter"
	"slices"
)

// replicaMap says for each broker which partitions have a replica on it, registered or not, so
// that what concerns one broker costs by its replicas, not by all partitions. It holds the
// partitions of topics, not those that no topic names.
type replicaMap = smap[int32, replicaSet]

type replicaSet = smap[PartitionID, struct{}]

func comparePartition(a, b PartitionID) int {
	if c := compareID(a.Topic, b.Topic); c != 0 {
		return c
	}
	return cmp.Compare(a.Partition, b.Partition)
}

// replicaMapEdit makes changes to a copy of a replicaMap.
type replicaMapEdit struct {
	smapEdit[int32, replicaSet]
	sets map[int32]*smapEdit[PartitionID, struct{}] // of brokers that are being changed
}

func editReplicas(m replicaMap, token *editToken) replicaMapEdit {
	return replicaMapEdit{smapEdit: editSmap(m, token), sets: map[int32]*smapEdit[PartitionID, struct{}]{}}
}

// on returns the replicas of a broker as they are now.
func (e *replicaMapEdit) on(broker int32) replicaSet {
	if s := e.sets[broker]; s != nil {
		return s.smap
	}
	s, _ := e.get(broker)
	return s
}

// move has a partition, whose replicas were on some brokers, have them on others.
func (e *replicaMapEdit) move(p PartitionID, from, to []int32) {
	if slices.Equal(from, to) {
		return
	}
	for _, id := range from {
		if !slices.Contains(to, id) {
			e.edit(id).del(p)
		}
	}
	for _, id := range to {
		if !slices.Contains(from, id) {
			e.edit(id).set(p, struct{}{})
		}
	}
}

func (e *replicaMapEdit) edit(broker int32) *smapEdit[PartitionID, struct{}] {
	s := e.sets[broker]
	if s == nil {
		old, ok := e.get(broker)
		if !ok {
			old.cmp = comparePartition
		}
		edit := editSmap(old, e.token)
		s = &edit
		e.sets[broker] = s
	}
	return s
}

func (e *replicaMapEdit) done() replicaMap {
	first := e.n == 0 // all was listed
	for id, s := range e.sets {
		switch {
		case s.n == 0:
			e.del(id)
		case first:
			e.set(id, packSmap(s.done()))
		default:
			e.set(id, s.done())
		}
	}
	return e.smapEdit.done()
}

// fewBrokers are so many that looking at the partitions of each of them is never a waste.
const fewBrokers = 4

// partitionsOn yields the partitions that have a replica on one of the brokers, each once, or
// more than these: all, if no brokers are named or they are a large part of all.
func (i *Image) partitionsOn(brokers []int32) iter.Seq2[*Topic, int32] {
	return func(yield func(*Topic, int32) bool) {
		if len(brokers) == 0 || len(brokers) > max(fewBrokers, len(i.brokers)/4) {
			for _, t := range i.topics.all() {
				for n := range t.Partitions {
					if !yield(t, int32(n)) {
						return
					}
				}
			}
			return
		}
		for k, id := range brokers {
			seen := func(other int32) bool { return slices.Contains(brokers[:k], other) }
			replicas, _ := i.replicas.get(id)
			var t *Topic
			for p := range replicas.all() {
				if t == nil || t.ID != p.Topic {
					t = i.TopicByID(p.Topic)
				}
				if !slices.ContainsFunc(t.Partitions[p.Partition].Replicas, seen) && !yield(t, p.Partition) {
					return
				}
			}
		}
	}
}

// Leads says whether a broker leads any partition.
func (i *Image) Leads(id int32) bool {
	for t, n := range i.partitionsOn([]int32{id}) {
		if t.Partitions[n].Leader == id {
			return true
		}
	}
	return false
}

// Seen is what a Sweep of an image saw of the brokers.
type Seen struct {
	brokers []*Broker
	silent  []int32 // gave no sign of life, and so could not be elected
}

// Seen returns what a Sweep of this image sees of the brokers.
func (i *Image) Seen() Seen {
	s := Seen{brokers: i.brokers}
	for _, b := range i.brokers {
		if !i.alive(b.ID) {
			s.silent = append(s.silent, b.ID)
		}
	}
	return s
}

// Changed returns the brokers whose partitions have to be swept again: all that came, went or
// changed, and those that can be elected now and could not before.
func (s Seen) Changed(img *Image) []int32 {
	changed := diffBrokers(s.brokers, img.brokers)
	for _, id := range s.silent {
		if img.alive(id) && !slices.Contains(changed, id) {
			changed = append(changed, id)
		}
	}
	return changed
}

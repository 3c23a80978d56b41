package group

import (
	"cmp"
	"encoding/binary"
	"slices"
)

// offsetTable maps partitions to committed offsets. A broker keeps millions of offsets for a week, so the table uses sorted
// slices: an offset usually takes 20 bytes here, and over 110 in a map. The zero value is empty.
type offsetTable struct {
	topics []*topicOffsets // sorted by name; none is empty
	count  int
}

type topicOffsets struct {
	name  string
	slots []offsetSlot // sorted by partition
	// details has one element for all slots until their details differ, and then one for each slot.
	details []offsetDetails
}

// offsetSlot has no int64, which would pad it to 24 bytes.
type offsetSlot struct {
	partition, leaderEpoch int32
	offset                 [8]byte
	// commitTimeLow has the lower 32 bits of the commit timestamp.
	commitTimeLow uint32
}

// offsetDetails are the fields that are usually equal for all partitions of a topic.
type offsetDetails struct {
	metadata        string
	expireTimestamp int64
	topicID         [16]byte
	// commitTimeHigh has the upper 32 bits of the commit timestamp, which change every 49 days.
	commitTimeHigh int32
}

func (t *offsetTable) findTopic(name string) (int, bool) {
	return slices.BinarySearchFunc(t.topics, name, func(o *topicOffsets, name string) int { return cmp.Compare(o.name, name) })
}

// ofTopic is nil if the table has no offset in the topic.
func (t *offsetTable) ofTopic(name string) *topicOffsets {
	if i, found := t.findTopic(name); found {
		return t.topics[i]
	}
	return nil
}

func (t *topicOffsets) size() int {
	if t == nil {
		return 0
	}
	return len(t.slots)
}

func (t *offsetTable) get(tp topicPartition) (offset, bool) {
	i, found := t.findTopic(tp.Topic)
	if !found {
		return offset{}, false
	}
	slot, found := t.topics[i].find(tp.Partition)
	if !found {
		return offset{}, false
	}
	return t.topics[i].at(slot), true
}

// put reports whether the partition is new in the table.
func (t *offsetTable) put(tp topicPartition, o offset) (added bool) {
	i, found := t.findTopic(tp.Topic)
	if !found {
		t.topics = slices.Insert(t.topics, i, &topicOffsets{name: tp.Topic})
	}
	added = t.topics[i].put(tp.Partition, o)
	if added {
		t.count++
	}
	return added
}

func (t *offsetTable) remove(tp topicPartition) {
	i, found := t.findTopic(tp.Topic)
	if !found || !t.topics[i].remove(tp.Partition) {
		return
	}
	t.count--
	if len(t.topics[i].slots) == 0 {
		t.topics = deleteAt(t.topics, i)
	}
}

// all yields the offsets, sorted by topic and partition.
func (t *offsetTable) all(yield func(topicPartition, offset) bool) {
	for _, topic := range t.topics {
		for i, slot := range topic.slots {
			if !yield(topicPartition{Topic: topic.name, Partition: slot.partition}, topic.at(i)) {
				return
			}
		}
	}
}

func (t *topicOffsets) find(partition int32) (int, bool) {
	if i := int(partition); i >= 0 && i < len(t.slots) && t.slots[i].partition == partition {
		return i, true // most groups read all partitions
	}
	return slices.BinarySearchFunc(t.slots, partition, func(s offsetSlot, partition int32) int { return cmp.Compare(s.partition, partition) })
}

func (t *topicOffsets) sharesDetails() bool { return len(t.details) == 1 }

func (t *topicOffsets) at(i int) offset {
	slot, details := &t.slots[i], &t.details[0]
	if !t.sharesDetails() {
		details = &t.details[i]
	}
	return offset{
		offset: int64(binary.LittleEndian.Uint64(slot.offset[:])), leaderEpoch: slot.leaderEpoch,
		commitTimestamp: int64(details.commitTimeHigh)<<32 | int64(slot.commitTimeLow),
		metadata:        details.metadata, expireTimestamp: details.expireTimestamp, topicID: details.topicID,
	}
}

func (t *topicOffsets) put(partition int32, o offset) (added bool) {
	details := offsetDetails{o.metadata, o.expireTimestamp, o.topicID, int32(o.commitTimestamp >> 32)}
	i, found := t.find(partition)
	if !found {
		t.slots = slices.Insert(t.slots, i, offsetSlot{})
		if !t.sharesDetails() {
			t.details = slices.Insert(t.details, i, details)
		}
	}
	t.slots[i] = offsetSlot{partition: partition, leaderEpoch: o.leaderEpoch, commitTimeLow: uint32(o.commitTimestamp)}
	binary.LittleEndian.PutUint64(t.slots[i].offset[:], uint64(o.offset))
	if len(t.details) < len(t.slots) {
		if t.details[0] == details {
			return !found
		}
		t.details = slices.Repeat(t.details, len(t.slots))
	}
	t.details[i] = details
	return !found
}

func (t *topicOffsets) remove(partition int32) (removed bool) {
	i, found := t.find(partition)
	if !found {
		return false
	}
	t.slots = deleteAt(t.slots, i)
	if !t.sharesDetails() {
		t.details = deleteAt(t.details, i)
	}
	return true
}

// deleteAt moves nothing for the first element, because the tombstones of a group come in ascending order.
func deleteAt[T any](s []T, i int) []T {
	if i > 0 {
		return slices.Delete(s, i, i+1)
	}
	clear(s[:1])
	return s[1:]
}

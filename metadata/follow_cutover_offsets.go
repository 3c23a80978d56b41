package metadata

import (
	"bytes"
	"strconv"
	"strings"
)

const (
	prefixCutoverOffsets = "follow_cuts/"
	// cutoverBuckets is the number of keys that share the cutover offsets. A key for each partition would make the cutover
	// slow.
	cutoverBuckets = 16
)

// Cut is the offset up to which a partition has the source's records. What the source gets from there on are strays.
type Cut struct {
	PartitionID
	Offset int64
	// EpochsBelow is one more than the leader epoch of the last record, or 0 if that is unknown. The source's records from this epoch on
	// are strays even below Offset, because a source that loses the end of its log assigns those offsets again.
	EpochsBelow int32 `json:",omitempty"`
	// Start is the log start. It is set only for settling, and is not stored.
	Start int64 `json:"-"`
	// Fork is set only for settling, if the groups' offsets were copied beyond a loss at the source. It is not stored.
	Fork *Fork `json:"-"`
}

type cutoverRecord struct {
	V           int                        `json:"v"`
	Cuts        map[textID]map[int32]int64 `json:"cuts"`
	EpochsBelow map[textID]map[int32]int32 `json:"epochsBelow,omitempty"`
}

func (r cutoverRecord) version() int { return r.V }

func cutoverBucket(id PartitionID) int {
	return int((uint32(id.Topic[len(id.Topic)-1]) + uint32(id.Partition)) % cutoverBuckets)
}

func cutoverBucketOf(key string) (int, bool) {
	rest, isCutoverKey := strings.CutPrefix(key, prefixCutoverOffsets)
	n, err := strconv.Atoi(rest)
	return n, isCutoverKey && err == nil && n >= 0 && n < cutoverBuckets
}

// Cut returns the cut of a partition of the source. It is 0 for one that the switch did not know.
func (i *Image) Cut(id PartitionID) int64 {
	return i.follow.cutoverOffsets[cutoverBucket(id)].Cuts[textID(id.Topic)][id.Partition]
}

// EpochAtCut returns the leader epoch of the last record before a partition's cut, or -1 if that is unknown.
func (i *Image) EpochAtCut(id PartitionID) int32 {
	return i.follow.cutoverOffsets[cutoverBucket(id)].EpochsBelow[textID(id.Topic)][id.Partition] - 1
}

// Cuts returns all cutover offsets above 0, in no order.
func (i *Image) Cuts() []Cut {
	offsets := []Cut{}
	for _, bucket := range i.follow.cutoverOffsets {
		for topic, partitions := range bucket.Cuts {
			for n, offset := range partitions {
				offsets = append(offsets, Cut{PartitionID: PartitionID{ID(topic), n}, Offset: offset, EpochsBelow: bucket.EpochsBelow[topic][n]})
			}
		}
	}
	return offsets
}

// putCutoverOffsets returns the changes after which the store has exactly these cutover offsets. If a partition occurs
// twice, the later entry counts.
func putCutoverOffsets(img *Image, offsets []Cut) (changes []Change) {
	var next [cutoverBuckets]cutoverRecord
	for _, c := range offsets {
		if c.Offset == 0 {
			continue
		}
		r := &next[cutoverBucket(c.PartitionID)]
		if r.Cuts == nil {
			*r = cutoverRecord{V: 1, Cuts: map[textID]map[int32]int64{}, EpochsBelow: map[textID]map[int32]int32{}}
		}
		if r.Cuts[textID(c.Topic)] == nil {
			r.Cuts[textID(c.Topic)], r.EpochsBelow[textID(c.Topic)] = map[int32]int64{}, map[int32]int32{}
		}
		r.Cuts[textID(c.Topic)][c.Partition], r.EpochsBelow[textID(c.Topic)][c.Partition] = c.Offset, c.EpochsBelow
	}
	for n, r := range next {
		op := Op{Kind: OpPut, Key: prefixCutoverOffsets + strconv.Itoa(n), Value: encode(r)}
		if bytes.Equal(op.Value, encode(img.follow.cutoverOffsets[n])) {
			continue
		}
		if r.Cuts == nil {
			op = Op{Kind: OpDelete, Key: op.Key}
		}
		changes = append(changes, Change{Op: op, Expect: Unchecked})
	}
	return changes
}

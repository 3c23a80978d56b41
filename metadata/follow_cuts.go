package metadata

import (
	"bytes"
	"strconv"
	"strings"
)

const (
	prefixCuts = "follow_cuts/"
	// cutBuckets is how many keys share the cuts. A key for each partition would make the switch slow.
	cutBuckets = 16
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
}

type cutsRecord struct {
	V           int                        `json:"v"`
	Cuts        map[textID]map[int32]int64 `json:"cuts"`
	EpochsBelow map[textID]map[int32]int32 `json:"epochsBelow,omitempty"`
}

func (r cutsRecord) version() int { return r.V }

func cutBucket(id PartitionID) int {
	return int((uint32(id.Topic[len(id.Topic)-1]) + uint32(id.Partition)) % cutBuckets)
}

func cutBucketOf(key string) (int, bool) {
	rest, isCuts := strings.CutPrefix(key, prefixCuts)
	n, err := strconv.Atoi(rest)
	return n, isCuts && err == nil && n >= 0 && n < cutBuckets
}

// Cut returns the cut of a partition of the source. It is 0 for one that the switch did not know.
func (i *Image) Cut(id PartitionID) int64 {
	return i.follow.cuts[cutBucket(id)].Cuts[textID(id.Topic)][id.Partition]
}

// EpochAtCut returns the leader epoch of the last record before a partition's cut, or -1 if that is unknown.
func (i *Image) EpochAtCut(id PartitionID) int32 {
	return i.follow.cuts[cutBucket(id)].EpochsBelow[textID(id.Topic)][id.Partition] - 1
}

// Cuts returns all cuts above 0, in no order.
func (i *Image) Cuts() []Cut {
	cuts := []Cut{}
	for _, bucket := range i.follow.cuts {
		for topic, partitions := range bucket.Cuts {
			for n, offset := range partitions {
				cuts = append(cuts, Cut{PartitionID: PartitionID{ID(topic), n}, Offset: offset, EpochsBelow: bucket.EpochsBelow[topic][n]})
			}
		}
	}
	return cuts
}

// putCuts returns the changes after which the store has exactly these cuts. Of two for one partition the later counts.
func putCuts(img *Image, cuts []Cut) (changes []Change) {
	var next [cutBuckets]cutsRecord
	for _, c := range cuts {
		if c.Offset == 0 {
			continue
		}
		r := &next[cutBucket(c.PartitionID)]
		if r.Cuts == nil {
			*r = cutsRecord{V: 1, Cuts: map[textID]map[int32]int64{}, EpochsBelow: map[textID]map[int32]int32{}}
		}
		if r.Cuts[textID(c.Topic)] == nil {
			r.Cuts[textID(c.Topic)], r.EpochsBelow[textID(c.Topic)] = map[int32]int64{}, map[int32]int32{}
		}
		r.Cuts[textID(c.Topic)][c.Partition], r.EpochsBelow[textID(c.Topic)][c.Partition] = c.Offset, c.EpochsBelow
	}
	for n, r := range next {
		op := Op{Kind: OpPut, Key: prefixCuts + strconv.Itoa(n), Value: encode(r)}
		if bytes.Equal(op.Value, encode(img.follow.cuts[n])) {
			continue
		}
		if r.Cuts == nil {
			op = Op{Kind: OpDelete, Key: op.Key}
		}
		changes = append(changes, Change{Op: op, Expect: Unchecked})
	}
	return changes
}

package records

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/gregor-broker/gregor/protocol"
)

// The sample is enough to tell the hashes apart, and has all keys of a small topic.
const (
	// SampledPartitions is the largest number of partitions that SampleKeys reads.
	SampledPartitions = 16
	// SampledFetch is the size for KeySource.Fetch.
	SampledFetch = 64 << 10
	// sampledKeys different keys or about sampledBytes end a read in a partition. The first read takes as many offsets as keys.
	sampledKeys, sampledBytes = 100, 1 << 20
	// largestSampledBatch limits a batch after decompression.
	largestSampledBatch = 32 << 20
)

// KeySource is a topic as SampleKeys reads it.
type KeySource struct {
	Partitions int32
	// Logs omits the partitions whose offsets are unknown.
	Logs func(partitions []int32) map[int32]Span
	// Fetch returns the batches from an offset on, with read_uncommitted. It returns none only if there are none.
	Fetch func(partition int32, offset int64) ([]byte, error)
	// Each calls read for each partition, and may do so concurrently.
	Each func(partitions []int32, read func(index int, partition int32))
}

// SampleKeys reads a topic's newest keys. If these do not tell the partitioners apart, as when a few keys are busy, it also reads the oldest,
// which compaction has left once each. With an error, the sample has the keys that could be read.
func SampleKeys(topic KeySource) (*KeySample, error) {
	logs, knowsAll := topic.filledLogs()
	newest, older := map[int32]Span{}, map[int32]Span{}
	for partition, log := range logs {
		tail := max(log.Start, log.End-sampledKeys)
		if newest[partition] = (Span{Start: tail, End: log.End}); log.Start < tail {
			older[partition] = Span{Start: log.Start, End: tail}
		}
	}
	s := SampleOfNewTopic(topic.Partitions)
	s.whole = knowsAll && (len(logs) < SampledPartitions || len(logs) == int(topic.Partitions))
	err := topic.addKeys(s, newest)
	if len(older) > 0 && err == nil && s.isUndecided() {
		err = topic.addKeys(s, older)
	} else if len(older) > 0 {
		s.whole = false
	}
	s.complete = err == nil && knowsAll
	return s, err
}

func (t KeySource) addKeys(s *KeySample, ranges map[int32]Span) error {
	partitions := slices.Sorted(maps.Keys(ranges))
	reads, errs := make([]keyRead, len(partitions)), make([]error, len(partitions))
	t.Each(partitions, func(i int, partition int32) {
		reads[i] = keyRead{left: ranges[partition], keys: map[string]bool{}}
		errs[i] = t.read(partition, &reads[i])
	})
	for i, partition := range partitions {
		s.whole = s.whole && reads[i].left.Count() <= 0
		for key := range reads[i].keys {
			s.add([]byte(key), partition)
		}
	}
	return cmp.Or(errs...)
}

// filledLogs returns the first partitions that have records. Most topics have some in each, so it asks for the others only if it must.
func (t KeySource) filledLogs() (filled map[int32]Span, knowsAll bool) {
	all := make([]int32, t.Partitions)
	for i := range all {
		all[i] = int32(i)
	}
	filled, knowsAll = map[int32]Span{}, true
	first := min(len(all), SampledPartitions)
	for _, asked := range [][]int32{all[:first], all[first:]} {
		if len(asked) == 0 || len(filled) == SampledPartitions {
			break
		}
		logs := t.Logs(asked)
		for _, id := range asked {
			log, known := logs[id]
			if knowsAll = knowsAll && known; log.Count() > 0 && len(filled) < SampledPartitions {
				filled[id] = log
			}
		}
	}
	return filled, knowsAll
}

// keyRead has the keys that were read in a partition, and the offsets that were not.
type keyRead struct {
	keys map[string]bool
	left Span
}

func (r *keyRead) isOver() bool { return r.left.Count() <= 0 || len(r.keys) >= sampledKeys }

func (t KeySource) read(partition int32, r *keyRead) error {
	for size := 0; !r.isOver() && size < sampledBytes; {
		asked := r.left.Start
		batches, err := t.Fetch(partition, asked)
		if err != nil {
			return err
		}
		if len(batches) == 0 {
			r.left.Start = r.left.End
		}
		for batch := range protocol.Batches(batches) {
			if err := r.take(batch); err != nil {
				return fmt.Errorf("offset %d of partition %d: %w", batch.BaseOffset(), partition, err)
			}
			if r.isOver() {
				return nil
			}
		}
		if size += len(batches); r.left.Start == asked {
			return fmt.Errorf("offset %d of partition %d: the batch is damaged, or has an old format", asked, partition)
		}
	}
	return nil
}

func (r *keyRead) take(batch protocol.Batch) error {
	if !batch.IsControl() {
		all := batch.Records(largestSampledBatch)
		for record := range all.WithoutHeaders {
			if offset := batch.BaseOffset() + int64(record.OffsetDelta); offset < r.left.Start || offset >= r.left.End || r.keys[string(record.Key)] {
				continue
			}
			if r.isOver() {
				return nil
			}
			r.keys[string(record.Key)] = true
		}
		if err := all.Err(); err != nil {
			return err
		}
	}
	r.left.Start = max(r.left.Start, min(batch.LastOffset()+1, r.left.End))
	return nil
}

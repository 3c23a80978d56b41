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
	// sampledOffsets and about sampledBytes are read of a partition.
	sampledOffsets, sampledBytes = 100, 1 << 20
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

// SampleKeys reads a topic's newest keys. With an error, the sample has the keys that could be read.
func SampleKeys(topic KeySource) (*KeySample, error) {
	logs, knowsAll := topic.filledLogs()
	filled := slices.Sorted(maps.Keys(logs))
	keys, errs := make([][][]byte, len(filled)), make([]error, len(filled))
	topic.Each(filled, func(i int, partition int32) { keys[i], errs[i] = topic.newestKeys(partition, logs[partition]) })
	s, err := SampleOfNewTopic(topic.Partitions), cmp.Or(errs...)
	for i, partition := range filled {
		for _, key := range keys[i] {
			s.Add(key, partition)
		}
	}
	s.complete = err == nil && knowsAll
	return s, err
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

// newestKeys has an element for each record, also for one without a key.
func (t KeySource) newestKeys(partition int32, log Span) ([][]byte, error) {
	tail := max(log.Start, log.End-sampledOffsets)
	keys, err := t.keysIn(partition, tail, log.End)
	if len(keys) == 0 && err == nil { // compaction or an undelete has left a gap at the end
		return t.keysIn(partition, log.Start, tail)
	}
	return keys, err
}

func (t KeySource) keysIn(partition int32, from, to int64) (keys [][]byte, _ error) {
	for next, size := from, 0; next < to && size < sampledBytes && len(keys) < sampledOffsets; {
		batches, err := t.Fetch(partition, next)
		if err != nil || len(batches) == 0 {
			return keys, err
		}
		asked := next
		for batch := range protocol.Batches(batches) {
			if keys, err = appendKeys(keys, batch, from, to); err != nil {
				return keys, fmt.Errorf("offset %d of partition %d: %w", batch.BaseOffset(), partition, err)
			}
			if next = max(next, batch.LastOffset()+1); next >= to || len(keys) >= sampledOffsets {
				break
			}
		}
		if size += len(batches); next == asked {
			return keys, fmt.Errorf("offset %d of partition %d: the batch is damaged, or has an old format", next, partition)
		}
	}
	return keys, nil
}

// appendKeys copies the keys of [from, to), so that the batch is not held in memory.
func appendKeys(keys [][]byte, batch protocol.Batch, from, to int64) ([][]byte, error) {
	if batch.IsControl() {
		return keys, nil
	}
	r := batch.Records(largestSampledBatch)
	for record := range r.WithoutHeaders {
		if offset := batch.BaseOffset() + int64(record.OffsetDelta); from <= offset && offset < to && len(keys) < sampledOffsets {
			keys = append(keys, slices.Clone(record.Key))
		}
	}
	return keys, r.Err()
}

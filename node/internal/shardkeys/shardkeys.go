// Package shardkeys reads the keys of a coordinator's log, by which a restore of the metadata finds the rule that gave them their
// partitions. It has no state.
package shardkeys

import (
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kbin"

	stored "github.com/gregor-broker/gregor/coordinator/records"
	"github.com/gregor-broker/gregor/coordinator/share"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage"
)

const (
	// keysOfASign is how many negative hashes a broker reports of a coordinator's log, and how many others.
	// Similar names have the same sign, and only negative hashes tell Kafka's rule from gregor's.
	keysOfASign = 32
	// keysReadBytes and keysInflatedBytes bound the memory of the search for them.
	keysReadBytes, keysInflatedBytes = 1 << 20, 256 << 20
)

// Of returns the hashes of the first keys in a coordinator's log; see metadata.ReportedLog.Keys.
// After an error it returns those that it has.
func Of(l *storage.Log) (hashes []int32, err error) {
	topic, byNegative := l.TopicPartition().Topic, map[bool]int{}
	note := func(recordKey []byte) {
		key, known := coordinatorKey(topic, recordKey)
		if hash := metadata.KeyHash(key); known && byNegative[hash < 0] < keysOfASign && !slices.Contains(hashes, hash) {
			hashes = append(hashes, hash)
			byNegative[hash < 0]++
		}
	}
	for next, end := l.LogStartOffset(), l.LogEndOffset(); next < end && len(hashes) < 2*keysOfASign && err == nil; {
		next, err = eachRecordKey(l, next, end, note)
	}
	return hashes, err
}

// eachRecordKey reads some batches from an offset on, and returns the offset after them.
func eachRecordKey(l *storage.Log, from, end int64, note func(key []byte)) (next int64, err error) {
	slice, err := l.Read(from, keysReadBytes, end, true)
	if err != nil {
		return 0, err
	}
	defer slice.Release()
	rest, err := slice.AppendTo(nil)
	if err != nil || len(rest) == 0 {
		return end, err
	}
	next = from
	for b, err := range protocol.BatchesOrError(rest) {
		if err != nil {
			if next > from {
				break // the read has cut the last batch off
			}
			return 0, err
		}
		if err := noteKeys(b, note); err != nil {
			return 0, fmt.Errorf("batch at offset %d: %w", b.BaseOffset(), err)
		}
		next = b.LastOffset() + 1
	}
	return next, nil
}

func noteKeys(b protocol.Batch, note func(key []byte)) error {
	if b.IsControl() {
		return nil
	}
	r := b.Records(keysInflatedBytes)
	for record := range r.WithoutHeaders {
		note(record.Key)
	}
	return r.Err()
}

// coordinatorKey is the text by which a record was given to its partition. Groups for trying out have none.
func coordinatorKey(topic string, recordKey []byte) (key string, known bool) {
	kinds := stored.Groups
	switch topic {
	case metadata.ShareStateTopic:
		return share.CoordinatorKeyOf(recordKey)
	case metadata.TransactionsTopic:
		kinds = stored.Transactions
	}
	if _, err := kinds.Decode(recordKey, nil); err != nil {
		return "", false
	}
	// All these keys begin with their type and that text.
	r := kbin.Reader{Src: recordKey}
	r.Int16()
	key = r.String()
	return key, topic != metadata.OffsetsTopic || !strings.HasPrefix(key, metadata.TrialPrefix)
}

package main

import (
	"strconv"
	"time"

	"github.com/gregor-broker/gregor/coordinator/group"
	"github.com/gregor-broker/gregor/coordinator/records"
	"github.com/gregor-broker/gregor/coordinator/runtime"
	"github.com/gregor-broker/gregor/coordinator/txn"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage"
)

// kind is one way in which a log grows old.
type kind struct {
	// write adds item i of a log of n items.
	write func(w *writer, i, n int)
	// newShard makes the state machine of the coordinator that owns the topic; nil for a topic of clients.
	newShard func(writable func() error) runtime.Shard
}

var kinds = map[string]kind{
	"transactions": {write: func(w *writer, i, _ int) {
		// Each transaction overlaps the next one, and every third is aborted.
		const producers = 250
		w.record(&protocol.Producer{ID: int64(i % producers), BaseSequence: int32(i / producers)}, true, key(i/2), []byte("v"))
		if i > 0 {
			w.marker(int64((i-1)%producers), i%3 != 0)
		}
	}},
	"open-transactions": {write: func(w *writer, i, n int) {
		// A tenth of all transactions are open at the same time.
		w.record(&protocol.Producer{ID: int64(i)}, true, key(i/2), []byte("v"))
		if i >= n/10 {
			w.marker(int64(i-n/10), true)
		}
	}},
	"producer-ids": {write: func(w *writer, i, _ int) {
		w.record(&protocol.Producer{ID: int64(i)}, false, key(i/2), []byte("v"))
	}},
	"epochs": {write: func(w *writer, i, _ int) {
		w.epoch = int32(i)
		w.record(nil, false, key(i/2), []byte("v"))
	}},
	"segments": {write: func(w *writer, i, _ int) {
		w.timestamp += time.Hour.Milliseconds() + 1 // segment.ms
		w.record(nil, false, key(i/2), []byte("v"))
	}},
	"offsets": {
		write: func(w *writer, i, n int) {
			// Half of the offsets belong to one large group. Every tenth is committed in a transaction.
			k := &records.OffsetCommitKey{Group: "large", Topic: "t", Partition: int32(i)}
			if i < n/2 {
				k.Group, k.Partition = strconv.Itoa(i/10), int32(i%10)
			}
			value := records.Encode(&records.OffsetCommitValue{Offset: int64(i), CommitTimestamp: w.timestamp})
			if i%10 != 0 {
				w.record(nil, false, records.Encode(k), value)
				return
			}
			w.record(&protocol.Producer{ID: 1, BaseSequence: -1}, true, records.Encode(k), value)
			w.marker(1, true)
		},
		newShard: func(writable func() error) runtime.Shard {
			return group.NewShard(&group.Config{OffsetsRetention: time.Hour, OffsetsCheckInterval: time.Hour}, nil, metadata.Empty, writable)
		},
	},
	"transactional-ids": {
		write: func(w *writer, i, _ int) {
			value := &records.TransactionLogValue{ProducerID: int64(i), TransactionLastUpdateTimestampMs: w.timestamp}
			w.record(nil, false, records.Encode(&records.TransactionLogKey{TransactionalID: string(key(i))}), records.Encode(value))
		},
		newShard: func(writable func() error) runtime.Shard {
			return txn.NewShard(&txn.Config{TimeoutInterval: time.Hour, ExpirationInterval: time.Hour}, writable)
		},
	},
}

// key has the same length for all items, so that the size of a log is proportional to their number.
func key(i int) []byte { return strconv.AppendInt(nil, 100_000_000+int64(i), 10) }

// writer appends batches with offsets and leader epochs of its own, as a follower does.
type writer struct {
	logs      *storage.Manager
	log       *storage.Log
	epoch     int32
	timestamp int64
	offset    int64
	batches   []byte
}

func (w *writer) record(producer *protocol.Producer, transactional bool, key, value []byte) {
	params := protocol.BatchParams{BaseTimestamp: w.timestamp, Producer: producer, Transactional: transactional}
	w.add(protocol.AppendBatch(nil, params, []protocol.Record{{Key: key, Value: value}}))
}

func (w *writer) marker(producer int64, commit bool) {
	params := protocol.ControlParams{TimestampMs: w.timestamp, ProducerID: producer, Type: protocol.ControlAbort}
	if commit {
		params.Type = protocol.ControlCommit
	}
	w.add(protocol.AppendControlBatch(nil, params))
}

// add collects batches of one timestamp for one append.
func (w *writer) add(b protocol.Batch) {
	if len(w.batches) > 64<<10 || len(w.batches) > 0 && protocol.Batch(w.batches).MaxTimestamp() != w.timestamp {
		w.flush()
	}
	b.SetBaseOffset(w.offset)
	b.SetLeaderEpoch(w.epoch)
	w.offset++
	w.batches = append(w.batches, b...)
}

func (w *writer) flush() {
	must(w.log.AppendAsFollower(w.batches, w.epoch))
	w.logs.AwaitIdle()
	w.batches = w.batches[:0]
}

package lag

import (
	"context"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/replication"
	"github.com/gregor-broker/gregor/storage"
)

const (
	// recordBytes is how many bytes of records one question may read and unpack in each log directory. After that,
	// a position inside a batch gets the time in the batch's header.
	recordBytes = 16 << 20
	// mostMarkers is how many batches without records are passed. The next one counts as a record.
	mostMarkers = 64
	// mostAborted is how many batches of aborted transactions one question may pass in each log directory. The next one counts as committed.
	mostAborted = 10_000
	// bucketWait is how long one question waits for the times of cold records. The times that are missing then are unknown.
	bucketWait = 500 * time.Millisecond
)

// Answer looks up positions in the partitions that this broker leads. The results for other
// partitions are nil, and so are those for a log directory that hangs. Answer returns what it has found
// when a fifth of the time until the deadline of ctx is left, so that the response arrives in time.
func (m Meter) Answer(ctx context.Context, positions []Position) []*Unread {
	if deadline, ok := ctx.Deadline(); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Until(deadline)/5*4)
		defer cancel()
	}
	var partitions []*replication.Partition
	var places []int // in positions
	for i, at := range positions {
		if p, err := m.Partitions.Partition(at.Topic, at.Partition); err == nil {
			partitions, places = append(partitions, p), append(places, i)
		}
	}
	// Each result is published at once, because InEachDir drops the outcomes of a directory that is late.
	results := make([]atomic.Pointer[Unread], len(positions))
	replication.InEachDir(ctx, partitions, func(ctx context.Context, indexes []int) []replication.Outcome[struct{}] {
		r := &timeReader{budget: recordBytes}
		var caughtUp, behind []func() error
		for _, i := range indexes {
			offset := positions[places[i]].Offset
			look := func() error {
				unread, err := r.unreadWithCold(partitions[i], offset)
				results[places[i]].Store(unread)
				return err
			}
			if offset < partitions[i].Snapshot().HighWatermark {
				behind = append(behind, look)
			} else {
				caughtUp = append(caughtUp, look)
			}
		}
		lookUp(ctx, append(caughtUp, behind...)) // a position that needs no read does not wait for a slow disk
		return make([]replication.Outcome[struct{}], len(indexes))
	})
	found := make([]*Unread, len(positions))
	for i := range found {
		found[i] = results[i].Load()
	}
	return found
}

// lookUp runs the lookups, and repeats those that wait for the bucket.
func lookUp(ctx context.Context, looks []func() error) {
	pending := slices.DeleteFunc(looks, func(look func() error) bool { return ctx.Err() != nil || !replication.IsPending(look()) })
	ctx, cancel := context.WithTimeout(ctx, bucketWait)
	defer cancel()
	for _, look := range pending {
		_ = replication.Await(ctx, look) // the result says that the time is unknown
	}
}

type timeReader struct {
	budget int
	buffer []byte
	// aborted counts up to mostAborted.
	aborted int
}

// unreadWithCold takes the time of a cold record from its object's footer, so that a scrape loads no records. With an error, the
// result has the end of the partition and no time.
func (r *timeReader) unreadWithCold(p *replication.Partition, offset int64) (*Unread, error) {
	state := p.Snapshot()
	if !state.IsLeader || state.Err != nil {
		return nil, nil //nolint:nilerr // a replica that does not lead has no lag to report
	}
	if delay := p.DeliveryDelay(); delay > 0 {
		return r.unreadWithDelay(p, offset, state, delay), nil
	}
	if offset == math.MaxInt64 {
		return boundsOf(p, state.LogStart, state.HighWatermark), nil
	}
	offset = max(offset, state.LogStart)
	if offset >= state.LocalStart {
		return r.unread(p, offset, state.HighWatermark), nil
	}
	at, isCold, err := p.ColdTime(offset)
	if err != nil {
		at = -1
	} else if !isCold {
		return r.unread(p, offset, state.HighWatermark), nil
	}
	return &Unread{End: state.HighWatermark, Timestamp: &at}, err
}

// unreadWithDelay counts only the due records. Such a topic has no cold records.
func (r *timeReader) unreadWithDelay(p *replication.Partition, offset int64, state replication.Snapshot, delay time.Duration) (u *Unread) {
	due, err := p.DueOffset()
	if err != nil {
		return nil
	}
	if offset == math.MaxInt64 {
		u = boundsOf(p, state.LogStart, due)
	} else if u = r.unread(p, max(offset, state.LogStart), due); u == nil {
		return nil
	}
	if u.Timestamp != nil && *u.Timestamp >= 0 {
		*u.Timestamp += delay.Milliseconds()
	}
	u.Waiting = max(0, state.HighWatermark-due)
	return u
}

func boundsOf(p *replication.Partition, start, end int64) *Unread {
	return &Unread{Start: start, End: end, TopicID: metadata.FormatID(metadata.ID(p.TopicID()))}
}

func (r *timeReader) unread(p *replication.Partition, offset, end int64) *Unread {
	u := &Unread{End: end}
	for passed := 0; offset < u.End && u.Timestamp == nil; passed++ {
		read, err := readBatch(p, offset, readUncommitted)
		if err != nil {
			return nil
		}
		if read.Slice.Len == 0 { // Compaction has removed the rest.
			read.Slice.Release()
			break
		}
		header, err := headerOf(&read.Slice)
		if err == nil {
			u.Timestamp, err = r.firstTime(header, &read.Slice, offset)
		}
		if read.Slice.Release(); err != nil {
			return nil
		}
		if stable := read.LastStableOffset; u.Timestamp != nil && offset <= stable && stable < read.HighWatermark {
			u.AtOpenTransaction = r.nothingCommitted(p, offset, stable)
		}
		if offset = header.LastOffset() + 1; u.Timestamp == nil && passed == mostMarkers {
			u.Timestamp = new(header.MaxTimestamp())
		}
	}
	return u
}

// nothingCommitted reports whether a read_committed consumer gets no record from an offset up to the last stable offset.
func (r *timeReader) nothingCommitted(p *replication.Partition, offset, stable int64) bool {
	for offset < stable {
		read, err := readBatch(p, offset, readCommitted)
		if err != nil || read.Slice.Len == 0 { // Compaction may have removed the rest.
			read.Slice.Release()
			return err == nil
		}
		header, err := headerOf(&read.Slice)
		read.Slice.Release()
		if err != nil || hasCommittedRecords(header, read.Aborted) || r.aborted == mostAborted {
			return false
		}
		r.aborted++
		offset = header.LastOffset() + 1
	}
	return true
}

// hasCommittedRecords takes the aborted transactions of a read that begins with the batch, so none of them ends before the batch.
func hasCommittedRecords(header protocol.Batch, aborted []storage.AbortedTxn) bool {
	isAborted := header.IsTransactional() && slices.ContainsFunc(aborted, func(t storage.AbortedTxn) bool {
		return t.ProducerID == header.ProducerID() && t.FirstOffset <= header.BaseOffset()
	})
	return !header.IsControl() && header.Count() > 0 && !isAborted
}

// The values of ReadOptions.Isolation.
const (
	readUncommitted = 0
	readCommitted   = 1
)

func readBatch(p *replication.Partition, offset int64, isolation int8) (replication.ReadResult, error) {
	return p.Read(replication.ReadOptions{
		Offset: offset, MaxBytes: 1, MinOneBatch: true, Isolation: isolation,
		ReplicaID: -1, CurrentLeaderEpoch: replication.NoEpoch, LastFetchedEpoch: replication.NoEpoch,
	})
}

func headerOf(batch *storage.Slice) (protocol.Batch, error) {
	header := make([]byte, protocol.BatchHeaderLen)
	return header, batch.Fill(header, 0)
}

// firstTime is nil if the batch has no record from the offset on. Groups mostly stand at the beginning
// of a batch, where the header is enough.
func (r *timeReader) firstTime(header protocol.Batch, batch *storage.Slice, offset int64) (_ *int64, err error) {
	estimate := header.BaseTimestamp()
	if header.LogAppendTime() || header.HasDeleteHorizon() {
		estimate = header.MaxTimestamp()
	}
	compacted := header.HasDeleteHorizon() || header.Count() != header.LastOffsetDelta()+1
	switch {
	case header.IsControl() || header.Count() == 0:
		return nil, nil
	case header.LogAppendTime(), offset <= header.BaseOffset() && !compacted, batch.Len >= r.budget:
		return &estimate, nil
	}
	if r.buffer, err = batch.AppendTo(r.buffer[:0]); err != nil {
		return nil, err
	}
	whole, _, err := protocol.NextBatch(r.buffer)
	if err != nil {
		return nil, err
	}
	r.budget -= batch.Len
	return r.timeInside(whole, offset, estimate), nil
}

func (r *timeReader) timeInside(batch protocol.Batch, offset, estimate int64) *int64 {
	records := protocol.OpenRecords(batch, protocol.Limits{Total: r.budget, Memory: recordBytes})
	defer records.Close()
	defer func() { r.budget -= records.Unpacked() }()
	for record, ok := records.Next(); ok; record, ok = records.Next() {
		if batch.BaseOffset()+int64(record.OffsetDelta) >= offset {
			return new(batch.BaseTimestamp() + record.TimestampDelta)
		}
	}
	if records.Err() != nil {
		r.budget = 0 // The attempt may have cost all of it.
		return &estimate
	}
	return nil
}

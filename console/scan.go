package console

import (
	"cmp"
	"container/heap"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/admin/recordjson"
	"github.com/gregor-broker/gregor/admin/requests"
	"github.com/gregor-broker/gregor/internal/overlap"
	"github.com/gregor-broker/gregor/internal/text"
	"github.com/gregor-broker/gregor/protocol"
)

// record is one record as it lies in a log.
type record struct {
	partition
	Offset int64
	Time   time.Time
	// Key and Value are nil for null.
	Key, Value []byte
	Headers    []protocol.RecordHeader
	Batch      protocol.Batch
	// visit.decode fills these.
	decodedKey, decodedValue decoded
	// Marker is "commit" or "abort" for what ends a transaction.
	Marker string
	// transaction is set only by a scan that marks aborted records.
	transaction recordjson.Transaction
}

// value is the value as people look for it.
func (r *record) value() []byte {
	if r.decodedValue.json != nil {
		return r.decodedValue.json
	}
	return r.Value
}

// scan walks the records of partitions in the order of their times, forwards or
// backwards. It reads a window of each partition at a time, so that it can begin at any
// place, and knows where to go on.
type scan struct {
	v    *visit
	back bool
	// until is when it stops, mostBytes how many it may read.
	until     time.Time
	mostBytes int64
	// marksAborted costs a second fetch of transactional batches.
	marksAborted bool

	streams []*stream
	ready   byTime
	started bool

	mu    sync.Mutex
	bytes int64
	held  int64 // unpacked, in all buffers
	// records are those that were handed out, here and before the cursor.
	records int64
	moved   bool
}

// stream is one partition of a scan.
type stream struct {
	partition
	start int64
	end   int64
	// next is what has not been read yet: from here on, or backwards all before it.
	next   int64
	buffer []record // in the order in which they are handed out
	held   int64
	// window is how many offsets are read at a time backwards.
	window int64
	// tooLarge are the offsets of the batches that were left out, because they decompress to too much.
	tooLarge []span
	outcomes outcomes
	err      error
}

const (
	firstWindow = 100
	// windowBytes is about what is read of a partition at a time; many partitions share
	// sharedBytes.
	windowBytes, leastWindowBytes, sharedBytes = 1 << 20, 32 << 10, 16 << 20
	fetchVersion                               = 12
	// readers is how many partitions are read at a time.
	readers = 8
	// bucketWait is how long one fetch waits for records that are in the bucket.
	bucketWait = 250 * time.Millisecond
)

// The isolation levels of a fetch.
const readUncommitted, readCommitted = 0, 1

var errHeld = errors.New("the records of all partitions together take too much memory; choose one partition")

// errLoading means that the scan's time ran out while the broker was loading records from the bucket.
var errLoading = errors.New("the records are still being loaded from the bucket")

// place is where the stream goes on later.
func (t *stream) place(back bool) int64 {
	switch {
	case len(t.buffer) == 0:
		return t.next
	case back:
		return t.buffer[0].Offset + 1
	}
	return t.buffer[0].Offset
}

func (t *stream) done(back bool) bool {
	return len(t.buffer) == 0 && (t.err != nil || back && t.next <= t.start || !back && t.next >= t.end)
}

// byTime is a heap of the streams with a record ready.
type byTime struct {
	streams []*stream
	back    bool
}

func (h byTime) Len() int { return len(h.streams) }
func (h byTime) Less(i, j int) bool {
	a, b := &h.streams[i].buffer[0], &h.streams[j].buffer[0]
	if h.back {
		a, b = b, a
	}
	return cmp.Or(a.Time.Compare(b.Time), cmp.Compare(a.ID, b.ID)) < 0
}
func (h byTime) Swap(i, j int) { h.streams[i], h.streams[j] = h.streams[j], h.streams[i] }
func (h *byTime) Push(x any)   { h.streams = append(h.streams, x.(*stream)) }
func (h *byTime) Pop() any {
	last := len(h.streams) - 1
	x := h.streams[last]
	h.streams = h.streams[:last]
	return x
}

// over says that time or bytes have run out.
func (s *scan) over() bool {
	return s.v.Context().Err() != nil || s.bytes >= s.mostBytes || !s.v.site.o.Now().Before(s.until)
}

// readFirstWindows reads from every partition, which each page has to do before it knows the next record. That does not count against
// the page's time and bytes, or a page of a topic with many partitions would advance by one record.
func (s *scan) readFirstWindows() error {
	began, before := s.v.site.o.Now(), s.bytes
	err := s.fill(s.streams)
	s.until = s.until.Add(s.v.site.o.Now().Sub(began))
	s.mostBytes += min(s.bytes-before, math.MaxInt64-s.mostBytes)
	return err
}

// next returns the next record, nil at the end of all partitions or when the budget is
// spent. more says which.
func (s *scan) next() (r *record, more bool, err error) {
	if !s.started {
		s.started, s.ready.back = true, s.back
		if err := s.readFirstWindows(); err != nil {
			return nil, true, err
		}
	}
	if len(s.ready.streams) == 0 {
		return nil, slices.ContainsFunc(s.streams, func(t *stream) bool { return !t.done(s.back) }), nil
	}
	if s.over() && s.moved {
		return nil, true, nil
	}
	t := s.ready.streams[0]
	one := t.buffer[0]
	t.buffer = t.buffer[1:]
	s.records, s.moved = s.records+1, true
	if len(t.buffer) > 0 {
		heap.Fix(&s.ready, 0)
		return &one, true, nil
	}
	heap.Pop(&s.ready)
	s.release(t)
	if t.done(s.back) {
		return &one, true, nil
	}
	return &one, true, s.fill([]*stream{t})
}

// reachedBucket says whether a stream goes on with records that its leader no longer has on disk.
func (s *scan) reachedBucket() bool {
	open := map[partition]int64{}
	for _, t := range s.streams {
		if !t.done(s.back) && s.v.img.Tier(s.v.img.Topic(t.Topic).ID, t.ID).IsTiered() {
			open[t.partition] = requests.EarliestLocal
		}
	}
	localStarts := s.v.offsetsAt(open)
	return slices.ContainsFunc(s.streams, func(t *stream) bool {
		next := t.place(s.back)
		if s.back {
			next--
		}
		localStart, known := localStarts[t.partition]
		return known && next < localStart
	})
}

// streamError is why one of the partitions could not be read to its end.
func (s *scan) streamError() (err error) {
	for _, t := range s.streams {
		err = cmp.Or(err, t.err)
	}
	return err
}

// fill reads the next window of streams whose buffers are empty.
func (s *scan) fill(empty []*stream) error {
	if len(empty) == 1 {
		s.read(empty[0])
	} else {
		overlap.Limited(readers, empty, func(_ int, t *stream) { s.read(t) })
	}
	for _, t := range empty {
		if errors.Is(t.err, errHeld) {
			return t.err
		}
		if t.err != nil {
			s.v.notice("%s-%d cannot be read on: %s", t.Topic, t.ID, s.v.readReason(t.partition, t.err))
		}
		if len(t.buffer) > 0 {
			heap.Push(&s.ready, t)
		}
	}
	return nil
}

// read fills the buffer of a stream, or finds that there is nothing more.
func (s *scan) read(t *stream) {
	for !t.done(s.back) && len(t.buffer) == 0 {
		if s.back {
			t.err = s.readBack(t)
		} else {
			t.err = s.readOn(t)
		}
		if errors.Is(t.err, errLoading) {
			t.err = nil // the stream is not done, so the page ends with a link to the next one
			s.v.notice("Older records are still being loaded from the bucket.")
			return
		}
		if s.stopped() {
			return
		}
	}
}

// stopped is over for the goroutines that read.
func (s *scan) stopped() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.over()
}

func (s *scan) readOn(t *stream) error {
	records, reached, _, err := s.window(t, t.next, t.next, t.end, s.windowBytes())
	t.buffer, t.next = records, max(reached, t.next)
	return err
}

// readBack reads the window before t.next. How many offsets are about as many bytes as they
// should be is learnt on the way: there may be large records, or gaps.
func (s *scan) readBack(t *stream) error {
	from, most := max(t.start, t.next-t.window), s.windowBytes()
	records, reached, size, err := s.window(t, t.start, from, t.next, most)
	if err != nil {
		s.release(t)
		return err
	}
	if reached < t.next && t.window > 1 {
		t.window = max(1, (reached-from)*3/4) // what lies nearest to the end did not fit
		s.release(t)
		return nil
	}
	slices.Reverse(records)
	before := t.next
	if t.buffer, t.next = records, from; len(records) > 0 {
		t.next = min(from, records[len(records)-1].Offset) // the first batch may begin before
	}
	// The next window is to have three quarters of the bytes that fit, if records stay as they are.
	const growth = 16
	fits := (before - t.next) * int64(most) * 3 / 4 / int64(max(size, 1))
	t.window = max(1, min(fits, t.window*growth))
	return nil
}

func (s *scan) windowBytes() int {
	return max(leastWindowBytes, min(windowBytes, sharedBytes/len(s.streams)))
}

// window reads the records of [from, to), or as many of them as fit into most bytes, and at
// least one batch. That may begin before: its records from least on are there, too. reached is
// the offset up to which all are there.
func (s *scan) window(t *stream, least, from, to int64, most int) (records []record, reached int64, size int, err error) {
	memory := s.v.site.memory()
	unpacked, share := int64(0), memory/int64(2*len(s.streams))
	for reached = from; reached < to && size < most && unpacked < share; {
		batches, err := s.fetch(t.partition, reached, most-size)
		if err != nil {
			return records, reached, size, err
		}
		if len(batches) == 0 {
			return records, to, size, nil // the rest was deleted, or is not committed
		}
		for len(batches) > 0 && reached < to && (unpacked == 0 || unpacked < share) {
			batch, rest, err := protocol.NextBatch(batches)
			if protocol.IsBatchShort(err) {
				break
			}
			if err != nil {
				return records, reached, size, err
			}
			batches, size = rest, size+len(batch)
			outcome, err := s.outcomeOf(t, batch)
			if err != nil {
				return records, reached, size, err
			}
			held, first := 0, len(records)
			mostUnpacked := int(memory / 2)
			records, held, err = unpack(records, t.partition, batch, least, to, mostUnpacked)
			for i := first; i < len(records); i++ {
				records[i].transaction = outcome
			}
			if errors.Is(err, protocol.ErrTooLarge) {
				s.v.notice("Offsets %d to %d of %s-%d are left out: together they decompress to more than %s. Read them with gregor consume.", batch.BaseOffset(), batch.LastOffset(), t.Topic, t.ID, text.Size(int64(mostUnpacked)))
				t.tooLarge = append(t.tooLarge, span{Start: batch.BaseOffset(), End: batch.LastOffset() + 1})
				err = nil
			}
			unpacked += int64(held)
			if err = cmp.Or(err, s.hold(t, int64(held), memory)); err != nil {
				return records, reached, size, err
			}
			reached = max(reached, batch.LastOffset()+1)
		}
	}
	return records, min(reached, to), size, nil
}

// fetch returns records from an offset on, and nothing only if there are none. A leader also responds with nothing while it loads
// records from the bucket, and then fetch waits.
func (s *scan) fetch(of partition, offset int64, most int) ([]byte, error) {
	batches, end, err := s.fetchOnce(of, offset, most, 0)
	if err != nil || len(batches) > 0 || offset >= end {
		return batches, err
	}
	localStart, known := s.v.offsetsAt(map[partition]int64{of: requests.EarliestLocal})[of]
	if !known {
		return nil, errNoSpan
	}
	for offset < localStart && len(batches) == 0 && err == nil {
		if s.stopped() {
			return nil, errLoading
		}
		batches, _, err = s.fetchOnce(of, offset, most, bucketWait)
	}
	return batches, err
}

// fetchOnce asks the leader for records from an offset on. It also returns the high watermark.
func (s *scan) fetchOnce(of partition, offset int64, most int, wait time.Duration) (batches []byte, end int64, _ error) {
	resp, err := s.fetchPartition(of, offset, most, wait, readUncommitted)
	if err != nil {
		return nil, 0, err
	}
	return resp.RecordBatches, resp.HighWatermark, nil
}

func (s *scan) fetchPartition(of partition, offset int64, most int, wait time.Duration, isolation int8) (*kmsg.FetchResponseTopicPartition, error) {
	leader, _ := s.v.img.Topic(of.Topic).LeaderOf(of.ID)
	if leader < 0 {
		return nil, errors.New("it has no leader")
	}
	req := kmsg.NewPtrFetchRequest()
	req.Version, req.MaxBytes, req.SessionEpoch = fetchVersion, int32(most), -1
	req.MinBytes, req.MaxWaitMillis, req.IsolationLevel = 1, int32(wait.Milliseconds()), isolation
	topic, part := kmsg.NewFetchRequestTopic(), kmsg.NewFetchRequestTopicPartition()
	topic.Topic = of.Topic
	part.Partition, part.FetchOffset, part.PartitionMaxBytes = of.ID, offset, int32(most)
	topic.Partitions = append(topic.Partitions, part)
	req.Topics = append(req.Topics, topic)
	resp, err := ask[*kmsg.FetchResponse](s.v, leader, req)
	if err != nil {
		return nil, err
	}
	if err := failed(resp.ErrorCode, nil); err != nil {
		return nil, err
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			s.mu.Lock()
			s.bytes += int64(len(p.RecordBatches))
			s.mu.Unlock()
			return &p, failed(p.ErrorCode, nil)
		}
	}
	return nil, errors.New("the response has no records")
}

// unpack appends the records of a batch that are within [from, to), and says how much memory
// they take.
func unpack(records []record, of partition, batch protocol.Batch, from, to int64, mostUnpacked int) (_ []record, size int, _ error) {
	one := record{partition: of, Offset: batch.BaseOffset(), Time: millis(batch.MaxTimestamp()), Batch: batch}
	if batch.IsControl() {
		kind, _, err := protocol.ParseControlBatch(batch)
		if err != nil {
			return records, 0, err
		}
		if one.Marker = "abort"; kind == protocol.ControlCommit {
			one.Marker = "commit"
		}
		return append(records, one), 0, nil
	}
	r := batch.Records(mostUnpacked)
	if r.Size() > mostUnpacked { // a page holds on to an uncompressed batch too
		return records, 0, protocol.ErrTooLarge
	}
	if err := r.Err(); err != nil {
		return records, 0, fmt.Errorf("offset %d: %w", batch.BaseOffset(), err)
	}
	for rec := range r.All {
		one.Offset = batch.BaseOffset() + int64(rec.OffsetDelta)
		if one.Offset < from || one.Offset >= to {
			continue
		}
		if !batch.LogAppendTime() {
			one.Time = millis(batch.BaseTimestamp() + rec.TimestampDelta)
		}
		one.Key, one.Value, one.Headers = rec.Key, rec.Value, slices.Clone(rec.Headers)
		records = append(records, one)
	}
	return records, r.Size(), r.Err()
}

// release forgets what the buffer of a stream took.
func (s *scan) release(t *stream) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.held, t.held = s.held-t.held, 0
}

func (s *scan) hold(t *stream, n, most int64) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.held, t.held = s.held+n, t.held+n
	if s.held > most && len(s.streams) > 1 {
		return errHeld
	}
	return nil
}

package console

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/admin/records"
	"github.com/gregor-broker/gregor/admin/requests"
	"github.com/gregor-broker/gregor/internal/text"
	"github.com/gregor-broker/gregor/protocol"
)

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

var errDamagedOffset = errors.New("a batch has a damaged offset")

var errHeld = errors.New("the records of all partitions together take too much memory; choose one partition")

var (
	errNoLeader = errors.New("it has no leader")
	errNoSpan   = errors.New("its offsets are unknown")
	errNotYet   = errors.New("its new leader does not serve all records yet")
)

// errLoading means that the scan's time ran out while the broker was loading records from the bucket.
var errLoading = errors.New("the records are still being loaded from the bucket")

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
		t.next = min(from, records[len(records)-1].offset) // the first batch may begin before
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
func (s *scan) window(t *stream, least, from, to int64, most int) (records []entry, reached int64, size int, err error) {
	records = t.spare[:0]
	defer func() { t.spare = records }()
	memory := s.v.site.memory()
	unpacked, share := int64(0), memory/int64(2*len(s.streams))
	for reached = from; reached < to && size < most && unpacked < share; {
		buffer := &t.fetched
		if size > 0 { // The window's first fetch is in there.
			buffer = new([]byte)
		}
		batches, err := s.fetch(t.partition, reached, to, most-size, buffer)
		if err != nil {
			return records, reached, size, err
		}
		if len(batches) == 0 {
			return records, to, size, nil // compaction has removed the rest
		}
		for fetched := len(batches); len(batches) > 0 && reached < to && (unpacked == 0 || unpacked < share); {
			batch, rest, err := protocol.NextBatch(batches)
			if protocol.IsBatchShort(err) && len(batches) < fetched { // A leader cuts off only later batches.
				break
			}
			if err != nil {
				return records, reached, size, err
			}
			if reached == t.batchEnd && batch.BaseOffset() < reached { // soundBatches sees only one response
				return records, reached, size, errDamagedOffset
			}
			batches, size, t.batchEnd = rest, size+len(batch), batch.LastOffset()+1
			held, mostUnpacked := 0, int(memory/2)
			records, held, err = unpack(records, batch, least, to, mostUnpacked)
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

// fetch returns batches from an offset on, and nothing only if there are none before end. It waits for records that are in the bucket.
func (s *scan) fetch(of partition, offset, end int64, most int, buffer *[]byte) ([]byte, error) {
	req := protocol.BufferedFetch{FetchRequest: fetchRequest(of, offset, most), Buffer: buffer, Waiting: s.readsWaiting}
	for {
		resp, err := s.fetchPartition(of, req)
		if err != nil {
			return nil, err
		}
		if len(resp.RecordBatches) > 0 {
			return soundBatches(resp)
		}
		localStart, known := s.v.offsetsAt(map[partition]int64{of: requests.EarliestLocal})[of]
		switch empty := (records.EmptyFetch{Offset: offset, VisibleEnd: resp.HighWatermark, LocalStart: localStart}); {
		case !known:
			return nil, errNoSpan
		case empty.Next() >= end:
			return nil, nil
		case offset >= localStart: // A scan asks only for offsets that a leader has confirmed.
			return nil, errNotYet
		case s.stopped():
			return nil, errLoading
		}
		req.MaxWaitMillis = int32(bucketWait.Milliseconds())
	}
}

// soundBatches ends a response before a batch whose offsets would skip records or feign the end, because no checksum covers them. Of two
// batches that overlap, either may be the damaged one.
func soundBatches(resp *kmsg.FetchResponseTopicPartition) ([]byte, error) {
	previous, size, next := 0, 0, int64(0)
	for batch := range protocol.Batches(resp.RecordBatches) {
		overlaps := batch.BaseOffset() < next
		if overlaps {
			size = previous
		}
		switch isDamaged := overlaps || batch.LastOffset() >= resp.HighWatermark; {
		case isDamaged && size == 0:
			return nil, errDamagedOffset
		case isDamaged:
			return resp.RecordBatches[:size], nil
		}
		previous, size, next = size, size+len(batch), batch.LastOffset()+1
	}
	return resp.RecordBatches, nil
}

// fetchRequest reads uncommitted records, and does not wait.
func fetchRequest(of partition, offset int64, most int) *kmsg.FetchRequest {
	req := kmsg.NewPtrFetchRequest()
	req.Version, req.MinBytes, req.MaxBytes, req.MaxWaitMillis, req.SessionEpoch = fetchVersion, 1, int32(most), 0, -1
	topic, part := kmsg.NewFetchRequestTopic(), kmsg.NewFetchRequestTopicPartition()
	topic.Topic = of.Topic
	part.Partition, part.FetchOffset, part.PartitionMaxBytes = of.ID, offset, int32(most)
	topic.Partitions = append(topic.Partitions, part)
	req.Topics = append(req.Topics, topic)
	return req
}

// fetchPartition sends a fetchRequest to the partition's leader.
func (s *scan) fetchPartition(of partition, req kmsg.Request) (*kmsg.FetchResponseTopicPartition, error) {
	leader, _ := s.v.img.Topic(of.Topic).LeaderOf(of.ID)
	if leader < 0 {
		return nil, errNoLeader
	}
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
func unpack(records []entry, batch protocol.Batch, from, to int64, mostUnpacked int) (_ []entry, size int, _ error) {
	one := entry{offset: batch.BaseOffset(), timestamp: batch.MaxTimestamp(), batch: batch}
	if batch.IsControl() {
		kind, _, err := protocol.ParseControlBatch(batch)
		if err != nil {
			return records, 0, err
		}
		if one.marker = abortMarker; kind == protocol.ControlCommit {
			one.marker = commitMarker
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
		one.offset = batch.BaseOffset() + int64(rec.OffsetDelta)
		if one.offset < from || one.offset >= to {
			continue
		}
		if !batch.LogAppendTime() {
			one.timestamp = batch.BaseTimestamp() + rec.TimestampDelta
		}
		one.key, one.value, one.headers = rec.Key, rec.Value, slices.Clone(rec.Headers)
		records = append(records, one)
	}
	return records, r.Size(), r.Err()
}

// release forgets what the buffer of a stream took.
func (s *scan) release(t *stream) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.held, t.held = s.held-t.held, 0
	clear(t.spare) // or it would keep the batches
	if cap(t.fetched) > 2*s.windowBytes() {
		t.fetched = nil
	}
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

package peer

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/broker/internal/relay"
	"github.com/gregor-broker/gregor/internal/compaction"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/replication"
)

// Leader is the wire form of replication.Leader: Kafka's own Fetch and
// ListOffsets with a replica id.
type Leader struct {
	conn *Conn
	req  kmsg.FetchRequest
	// tagged wraps req when a partition has a compaction state, or the request has a relay mode.
	tagged taggedFetch
	// relayMode is the mode of the last request. ticket is the ticket of its response, or nil.
	relayMode relay.Wish
	ticket    *relay.Ticket
	// buf holds the last answer; small counts the answers in a row that would
	// have fitted into much less.
	buf   []byte
	small int
	// ends is what the Diverging of the answer point to.
	ends []replication.EpochEnd
	// consumer is nil for a follower.
	consumer *Consumer
}

var (
	_ replication.Leader    = (*Leader)(nil)
	_ replication.Connector = (*Leader)(nil)
)

// Leader returns a connection to a broker for one fetcher.
func (p *Peers) Leader(id int32, clientID string) *Leader {
	return &Leader{conn: p.Conn(id, clientID)}
}

// Connect implements replication.Connector.
func (l *Leader) Connect(ctx context.Context) error {
	l.conn.expect(0)
	err := l.conn.connect(ctx)
	l.conn.noteOutcome(ctx, err)
	return err
}

// Close closes the connection.
func (l *Leader) Close() {
	l.conn.Close()
	l.conn.expectNothing()
}

// Fetch implements replication.Leader. It copies no records and allocates
// nothing per partition once its memory has grown to fit the responses.
func (l *Leader) Fetch(ctx context.Context, req *replication.FetchRequest, resp *replication.FetchResponse) error {
	wait := req.MaxWait
	if l.relayMode = l.relayModeFor(req); l.relayMode == relay.Wanted {
		wait += relay.TransferTime // a slow upload is no broken link
	}
	l.conn.expect(wait)
	frame, err := l.conn.Do(ctx, l.encode(req), l.buf[:0])
	l.conn.noteOutcome(ctx, err)
	if err != nil {
		return err
	}
	l.keep(frame)
	_, body, err := protocol.ReadResponseHeader(frame, l.req.Key(), true)
	if err == nil {
		err = l.decode(body, resp)
	}
	if err != nil {
		l.conn.Close()
		return fmt.Errorf("fetch from broker %d: %w", l.conn.id, err)
	}
	if l.ticket != nil {
		return l.download(ctx, resp)
	}
	return nil
}

const (
	maxKeptBuffer = 1 << 20
	smallInARow   = 100
	smallFraction = 8
)

// keep keeps the memory of the answer for the next one, unless it has become
// far too large.
func (l *Leader) keep(frame []byte) {
	l.buf = frame
	if cap(frame) <= maxKeptBuffer || len(frame) > cap(frame)/smallFraction {
		l.small = 0
		return
	}
	if l.small++; l.small > smallInARow {
		l.buf, l.small = nil, 0
	}
}

// encode fills in kmsg's request, in memory that is used again.
func (l *Leader) encode(req *replication.FetchRequest) kmsg.Request {
	r := &l.req
	topics, forgotten := r.Topics[:0], r.ForgottenTopics[:0]
	*r = kmsg.NewFetchRequest()
	r.SetVersion(FetchVersion)
	r.ReplicaState.ID, r.ReplicaState.Epoch = req.ReplicaID, req.BrokerEpoch
	r.MaxWaitMillis = int32(req.MaxWait.Milliseconds())
	o := &l.conn.peers.opts
	r.MinBytes = req.MinBytes
	r.MaxBytes = int32(min(int(req.MaxBytes), o.MaxAnswerBytes/2)) // a response can exceed MaxBytes by a batch
	if l.relayMode != 0 {
		r.MaxBytes = int32(min(int(r.MaxBytes), int(o.Relay.ResponseBytes())))
	}
	r.SessionID, r.SessionEpoch = req.SessionID, req.SessionEpoch
	for i := range req.Partitions {
		p := &req.Partitions[i]
		if i == 0 || p.Topic != req.Partitions[i-1].Topic {
			topics = grow(topics)
			t := &topics[len(topics)-1]
			t.TopicID, t.Partitions = p.Topic, t.Partitions[:0]
		}
		t := &topics[len(topics)-1]
		t.Partitions = append(t.Partitions, kmsg.FetchRequestTopicPartition{
			Partition: p.Partition, CurrentLeaderEpoch: p.LeaderEpoch, FetchOffset: p.Offset,
			LastFetchedEpoch: p.LastEpoch, LogStartOffset: p.LogStart, PartitionMaxBytes: p.MaxBytes,
			HighWatermark: math.MaxInt64,
		})
	}
	for i, p := range req.Forgotten {
		if i == 0 || p.Topic != req.Forgotten[i-1].Topic {
			forgotten = grow(forgotten)
			t := &forgotten[len(forgotten)-1]
			t.TopicID, t.Partitions = p.Topic, t.Partitions[:0]
		}
		t := &forgotten[len(forgotten)-1]
		t.Partitions = append(t.Partitions, p.Partition)
	}
	r.Topics, r.ForgottenTopics = topics, forgotten
	if l.consumer != nil {
		l.consumer.adapt(r)
	} else if l.relayMode != 0 || slices.ContainsFunc(req.Partitions, hasCompactionState) {
		l.tagged = taggedFetch{r, req.Partitions, l.relayMode}
		return &l.tagged
	}
	return r
}

// grow appends an element that keeps what it held before.
func grow[T any](s []T) []T {
	if len(s) < cap(s) {
		return s[:len(s)+1]
	}
	var zero T
	return append(s, zero)
}

// The tagged fields of a partition in an answer.
const (
	divergingEpochTag = 0
	currentLeaderTag  = 1
)

var errShort = errors.New("the response is truncated or malformed")

// decode reads the body of an answer. Records alias it.
func (l *Leader) decode(body []byte, resp *replication.FetchResponse) error {
	w := protocol.NewWireReader(body, true)
	if throttle := w.Int32(); l.consumer != nil {
		l.consumer.begin(throttle)
	}
	resp.Err = kerr.ErrorForCode(w.Int16())
	resp.SessionID = w.Int32()
	resp.Partitions, l.ends = resp.Partitions[:0], l.ends[:0]
	for range w.NullableCount(1) {
		id := w.UUID()
		for range w.NullableCount(1) {
			if w.Failed() {
				return errShort
			}
			resp.Partitions = append(resp.Partitions, replication.Fetched{})
			f := &resp.Partitions[len(resp.Partitions)-1]
			f.Topic = id
			l.decodePartition(&w, f)
		}
		w.SkipTags()
	}
	l.ticket = nil
	for n := w.TagCount(); n > 0 && !w.Failed(); n-- {
		if tag, body := w.Tag(); tag == relay.FetchTag {
			var ok bool
			l.ticket, ok = relay.ParseTicket(body.Rest())
			w.Require(ok && l.relayMode == relay.Wanted)
		}
	}
	if w.Failed() {
		return errShort
	}
	return nil
}

func (l *Leader) decodePartition(w *protocol.WireReader, f *replication.Fetched) {
	f.Partition = w.Int32()
	f.Err = kerr.ErrorForCode(w.Int16())
	f.HighWatermark = w.Int64()
	lastStable := w.Int64()
	f.LogStart = w.Int64()
	for range w.NullableCount(1) { // none for a follower
		aborted := Aborted{ProducerID: w.Int64(), FirstOffset: w.Int64()}
		if w.SkipTags(); w.Failed() {
			return
		}
		if l.consumer != nil {
			l.consumer.Aborted = append(l.consumer.Aborted, aborted)
		}
	}
	if preferred := w.Int32(); l.consumer != nil {
		l.consumer.LastStable = lastStable
		if preferred >= 0 && f.Err == nil {
			f.Err = fmt.Errorf("the leader sends its consumers to broker %d, though they name no rack", preferred)
		}
	}
	f.Records = w.Bytes()
	for n := w.TagCount(); n > 0 && !w.Failed(); n-- {
		tag, body := w.Tag()
		if tag == currentLeaderTag && l.consumer != nil {
			if m := (Move{f.PartitionID, body.Int32(), body.Int32()}); !body.Failed() && m.Leader >= 0 && m.LeaderEpoch >= 0 {
				l.consumer.Moves = append(l.consumer.Moves, m)
			}
		}
		if tag == compaction.FetchTag && l.consumer == nil {
			var ok bool
			f.Compaction, f.StartOver, ok = compaction.ParseTag(body.Rest())
			w.Require(ok)
		}
		if tag != divergingEpochTag {
			continue
		}
		if end := (replication.EpochEnd{Epoch: body.Int32(), EndOffset: body.Int64()}); !body.Failed() && end.Epoch >= 0 {
			l.ends = append(l.ends, end)
			f.Diverging = &l.ends[len(l.ends)-1]
		}
	}
}

// Bounds implements replication.Leader.
func (l *Leader) Bounds(ctx context.Context, req replication.BoundsRequest) (start, end int64, err error) {
	if start, _, err = l.listOffset(ctx, req, replication.TimestampEarliest); err != nil {
		return 0, 0, err
	}
	end, _, err = l.listOffset(ctx, req, replication.TimestampLatest)
	return start, end, err
}

// PreviousEpoch implements replication.PreviousEpochs.
func (l *Leader) PreviousEpoch(ctx context.Context, req replication.BoundsRequest) (start int64, epoch int32, err error) {
	return l.listOffset(ctx, req, replication.TimestampEarliest)
}

func (l *Leader) listOffset(ctx context.Context, req replication.BoundsRequest, ts int64) (offset int64, epoch int32, err error) {
	r := protocol.OffsetQuery{
		Times:          map[protocol.TopicPartition]int64{{Topic: req.Topic, Partition: req.Partition}: ts},
		LeaderEpoch:    func(protocol.TopicPartition) int32 { return req.LeaderEpoch },
		WithoutWaiting: true,
	}.Request(ListOffsetsVersion, req.ReplicaID)
	frame, err := l.conn.Do(ctx, r, nil)
	if err != nil {
		return 0, 0, err
	}
	resp := r.ResponseKind().(*kmsg.ListOffsetsResponse)
	if _, err := protocol.ReadResponse(frame, resp); err != nil {
		l.conn.Close()
		return 0, 0, fmt.Errorf("offsets from broker %d: %w", l.conn.id, err)
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return 0, 0, fmt.Errorf("offsets from broker %d: %w", l.conn.id, errShort)
	}
	got := &resp.Topics[0].Partitions[0]
	return got.Offset, got.LeaderEpoch, kerr.ErrorForCode(got.ErrorCode)
}

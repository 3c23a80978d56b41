package source

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/broker/peer"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/replication"
)

// leader is replication.Leader for a broker of the source.
type leader struct {
	source   *Source
	broker   int32
	clientID string
	conn     *conn // nil until it is needed
	consumer peer.Consumer
	// throttledUntil outlasts the connection: the quota is the user's.
	throttledUntil time.Time
	// mayFollow are the partitions that the broker was not known to lead when it was last asked for them.
	mayFollow map[metadata.PartitionID]bool
	// outside are the partitions that the last response found out of range, as most are at the beginning of a first copy. Bounds asks for
	// all of them at once, and keeps their ends until the next fetch.
	outside []metadata.PartitionID
	ends    map[metadata.PartitionID]End
}

// Leader returns the connection of one fetcher to a broker of the source, as a consumer that reads
// uncommitted. The leader epochs in its requests are not sent: the View's go instead.
func (s *Source) Leader(broker int32, clientID string) replication.Leader {
	l := &leader{source: s, broker: broker, clientID: clientID}
	l.consumer.LeaderEpoch = l.askEpoch
	return l
}

// askEpoch returns the leader epoch for a request. The broker is known to lead only by a View that is as recent as the mirror's last record.
func (l *leader) askEpoch(id metadata.PartitionID, lastEpoch int32) int32 {
	_, p, known := l.source.View().partition(id)
	if known && p.Leader == l.broker && p.LeaderEpoch >= lastEpoch {
		delete(l.mayFollow, id)
		return p.LeaderEpoch
	}
	if l.mayFollow == nil {
		l.mayFollow = map[metadata.PartitionID]bool{}
	}
	l.mayFollow[id] = true
	return l.source.leaderEpoch(id, lastEpoch)
}

// distrustFollower replaces the response of a broker that may be a follower. Kafka's followers also serve a consumer that names the present
// epoch. One that lags says that the mirror diverges, and committed records would be cut.
func (l *leader) distrustFollower(f *replication.Fetched) {
	if l.mayFollow[f.PartitionID] && (f.Err == nil || errors.Is(f.Err, kerr.OffsetOutOfRange)) {
		f.Records, f.Diverging, f.Err = nil, nil, kerr.NotLeaderForPartition
	}
}

// leaderEpoch is the epoch that a leader has to have. It is never below that of the last record
// here: a deposed leader would say that the log diverges, and committed records would be cut.
func (s *Source) leaderEpoch(id metadata.PartitionID, lastEpoch int32) int32 {
	if _, p, ok := s.View().partition(id); ok {
		return max(p.LeaderEpoch, lastEpoch)
	}
	return lastEpoch
}

func (l *leader) Close() {
	if l.conn != nil {
		l.conn.close()
		l.conn = nil
	}
}

// ready waits until the source wants to be asked, and connects as needed.
func (l *leader) ready(ctx context.Context) error {
	if wait := time.Until(l.throttledUntil); wait > 0 {
		waiting, cancel := l.source.limit(ctx, wait)
		<-waiting.Done()
		cancel()
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	if _, err := l.source.known(ctx); err != nil {
		return err
	}
	to, err := l.source.broker(l.broker)
	if err != nil {
		return err
	}
	if l.conn != nil && l.conn.endpoint == to && !l.conn.expires() {
		return nil
	}
	l.Close()
	l.conn, err = l.source.connect(ctx, to, l.clientID)
	return err
}

// failed ends the connection. Unless the caller gave up, the broker may be dead.
func (l *leader) failed(ctx context.Context, err error) error {
	l.Close()
	if !errors.Is(ctx.Err(), context.Canceled) {
		l.source.markStale()
	}
	return err
}

func (l *leader) Fetch(ctx context.Context, req *replication.FetchRequest, resp *replication.FetchResponse) error {
	l.outside, l.ends = nil, nil
	if err := l.ready(ctx); err != nil {
		return l.failed(ctx, err)
	}
	if err := l.source.fetch(ctx, l.conn, &l.consumer, req, resp); err != nil {
		return l.failed(ctx, err)
	}
	resp.LimitsConnections = l.source.limitsConnections(l.conn)
	resp.Withheld = l.consumer.Throttle > 0 && len(resp.Partitions) == 0
	if l.consumer.Throttle > 0 {
		l.throttledUntil = time.Now().Add(min(l.consumer.Throttle, maxThrottle))
	}
	if resp.Err != nil && req.SessionEpoch == 0 {
		// A fetcher answers the loss of a session with a new one at once. So this is not told as one.
		return l.failed(ctx, fmt.Errorf("broker %d refuses a full fetch: %s", l.broker, resp.Err.Error()))
	}
	for i := range resp.Partitions {
		f := &resp.Partitions[i]
		switch l.distrustFollower(f); {
		case f.Err == nil:
		case errors.Is(f.Err, kerr.OffsetOutOfRange):
			l.source.noteOutOfRange(f.PartitionID)
			l.outside = append(l.outside, f.PartitionID)
		case outdated(f.Err):
			l.source.markStale()
		}
	}
	return nil
}

// fetch is one exchange. It leaves in resp only what a log can take.
func (s *Source) fetch(ctx context.Context, c *conn, consumer *peer.Consumer, req *replication.FetchRequest, resp *replication.FetchResponse) (err error) {
	if consumer.Version, err = c.versions.common(kmsg.Fetch); err != nil {
		return err
	}
	if err := consumer.Fetch(ctx, c.wire, req, resp); err != nil {
		return err
	}
	if len(consumer.Moves) > 0 {
		s.move(consumer.Moves)
	}
	for i := range resp.Partitions {
		switch f := &resp.Partitions[i]; {
		case f.Err != nil:
			f.Records, f.Diverging = nil, nil
		case f.Diverging != nil && f.Diverging.EndOffset < 0:
			f.Records, f.Diverging, f.Err = nil, nil, errMalformed
		default:
			f.Records, f.Err = beforeOldFormat(f.Records)
		}
	}
	return nil
}

// beforeOldFormat returns the records up to the first that are older than format v2. It fails if they begin so.
func beforeOldFormat(records []byte) ([]byte, error) {
	for rest := records; ; {
		_, after, err := protocol.NextBatch(rest)
		switch {
		case err == nil:
			rest = after
		case !errors.Is(err, protocol.ErrBatchOldMagic):
			return records, nil // the log judges what is cut off or corrupt
		case len(rest) == len(records):
			return nil, ErrOldFormat
		default:
			return records[:len(records)-len(rest)], nil
		}
	}
}

// outdated says that a partition's error may go away with newer metadata.
func outdated(err error) bool {
	var known *kerr.Error
	if !errors.As(err, &known) {
		return false
	}
	switch known {
	case kerr.NotLeaderForPartition, kerr.LeaderNotAvailable, kerr.ReplicaNotAvailable, kerr.KafkaStorageError,
		kerr.FencedLeaderEpoch, kerr.UnknownLeaderEpoch,
		kerr.UnknownTopicOrPartition, kerr.UnknownTopicID, kerr.InconsistentTopicID:
		return true
	}
	return false
}

// noteOutOfRange remembers which topic of its name a partition belongs to. The ends of a topic that
// was made anew would cut the log of the old one.
func (s *Source) noteOutOfRange(id metadata.PartitionID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	t := s.View().ByID[id.Topic]
	if t == nil {
		t = s.missing[id.Topic].Topic
	}
	if t != nil && id.Partition >= 0 && int(id.Partition) < len(t.Partitions) {
		s.outOfRange[namedPartition{t.Name, id.Partition}] = id.Topic
	}
}

// meant is the partition that a request for bounds is about.
func (s *Source) meant(req replication.BoundsRequest) metadata.PartitionID {
	s.mu.Lock()
	defer s.mu.Unlock()
	name := namedPartition{req.Topic, req.Partition}
	id, noted := s.outOfRange[name]
	delete(s.outOfRange, name)
	if t := s.View().Topics[req.Topic]; !noted && t != nil {
		id = t.ID
	}
	return metadata.PartitionID{Topic: id, Partition: req.Partition}
}

// Bounds returns the log start and the high watermark.
func (l *leader) Bounds(ctx context.Context, req replication.BoundsRequest) (start, end int64, err error) {
	if err := l.ready(ctx); err != nil {
		return 0, 0, l.failed(ctx, err)
	}
	id, v := l.source.meant(req), l.source.View()
	if _, _, ok := v.partition(id); !ok {
		l.source.markStale()
		return 0, 0, kerr.UnknownTopicOrPartition
	}
	if _, known := l.ends[id]; !known {
		if l.ends, err = l.conn.ends(ctx, v, l.takeOutside(v, id), consumerID); err != nil {
			return 0, 0, l.failed(ctx, err)
		}
	}
	got := l.ends[id]
	delete(l.ends, id)
	if outdated(got.Err) {
		l.source.markStale()
	}
	return got.Start, got.End, got.Err
}

// takeOutside returns a partition, and the other partitions that are out of range and that the source still has.
func (l *leader) takeOutside(v *View, id metadata.PartitionID) []metadata.PartitionID {
	ids := []metadata.PartitionID{id}
	for _, other := range l.outside {
		if _, _, exists := v.partition(other); exists && other != id {
			ids = append(ids, other)
		}
	}
	l.outside = nil
	return ids
}

package cli

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/internal/text"
)

// Reader is a client that reads topics as Kafka's consumer does: it continues when a broker
// restarts or a topic is recreated, and a consumer group stores the positions of its members,
// even in partitions from which no records arrived.
type Reader struct {
	client *kgo.Client
	made   chan struct{} // closed when client is there
	// joining ends when a member has its first partitions.
	joining context.Context
	joined  context.CancelFunc
	// group says that it is a member of one, commits that the group is told how far it came.
	group, commits bool
	reset          kgo.Offset
	// committed says that only committed records are read.
	committed bool
	// hasEnd is set by ReadsToAnEnd.
	hasEnd bool
	// gaps is set by ChecksGaps.
	gaps *gapChecker
	// only are the partitions that are read, nil for whole topics.
	only []int32
	// deleted are the topics that Poll waits for.
	deleted []string

	mu sync.Mutex
	// assigned are the partitions of a member. heard is when each broker last responded to a fetch. recreated has the topics
	// that were created again, and are read from their start.
	assigned  map[TopicPartition]bool
	heard     map[int32]time.Time
	recreated map[string]bool
	// next are the offsets from which partitions go on, where that is known.
	next map[TopicPartition]int64
	// intact are the offsets below which the gaps of partitions have proved harmless.
	intact map[TopicPartition]int64
	// progressed is when a position last moved.
	progressed time.Time
	// rebalancing says that a member has given up partitions, and does not know its new ones yet.
	rebalancing bool
}

// NewReader makes a reader from the properties of Kafka's consumer, with a client that dial
// makes. opts say what is read, and only which partitions of a topic, if not all.
func NewReader(props Properties, dial func(opts ...kgo.Opt) (*kgo.Client, error), only []int32, opts ...kgo.Opt) (*Reader, error) {
	own, err := props.ConsumerOptions()
	if err != nil {
		return nil, err
	}
	r := &Reader{
		made: make(chan struct{}), group: props["group.id"] != "", only: only,
		assigned: map[TopicPartition]bool{}, heard: map[int32]time.Time{}, recreated: map[string]bool{},
		next: map[TopicPartition]int64{}, intact: map[TopicPartition]int64{}, committed: props["isolation.level"] == "read_committed",
	}
	r.joining, r.joined = context.WithCancel(context.Background())
	r.commits = r.group && !strings.EqualFold(props["enable.auto.commit"], "false")
	if r.reset, err = props.resetOffset(); err != nil {
		return nil, err
	}
	own = append(own, kgo.WithHooks(r))
	if r.group {
		own = append(own, kgo.AdjustFetchOffsetsFn(r.begin), kgo.OnPartitionsAssigned(r.gained), kgo.OnPartitionsRevoked(r.revoked), kgo.OnPartitionsLost(r.lost))
	}
	if r.client, err = dial(append(own, opts...)...); err != nil {
		return nil, err
	}
	close(r.made)
	return r, nil
}

// Close ends the reader. A member leaves its group.
func (r *Reader) Close() {
	leaveAndClose(r.client)
	r.gaps.close()
	r.joined()
}

// Joining ends when the group has said which partitions are this member's.
func (r *Reader) Joining() context.Context { return r.joining }

func (r *Reader) gained(_ context.Context, _ *kgo.Client, parts map[string][]int32) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for topic, ids := range parts {
		for _, id := range ids {
			r.assigned[TopicPartition{Topic: topic, Partition: id}] = true
		}
	}
	r.rebalancing, r.progressed = false, time.Now()
	r.joined()
}

func (r *Reader) revoked(ctx context.Context, client *kgo.Client, parts map[string][]int32) {
	HandOver(ctx, client)
	r.lost(ctx, client, parts)
}

// HandOver commits what was marked as read before another member gets the partitions.
func HandOver(ctx context.Context, client *kgo.Client) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	_ = client.CommitMarkedOffsets(ctx) // without it, the next member reads those records again
}

func (r *Reader) lost(_ context.Context, _ *kgo.Client, parts map[string][]int32) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for topic, ids := range parts {
		for _, id := range ids {
			delete(r.assigned, TopicPartition{Topic: topic, Partition: id})
			delete(r.next, TopicPartition{Topic: topic, Partition: id})
			delete(r.intact, TopicPartition{Topic: topic, Partition: id})
			r.rebalancing = true
		}
	}
}

// IsRebalancing reports whether a member may get back partitions that Assigned lacks.
func (r *Reader) IsRebalancing() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.rebalancing
}

// Assigned are the partitions that a member has.
func (r *Reader) Assigned() []TopicPartition {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.SortedFunc(maps.Keys(r.assigned), TopicPartition.Compare)
}

// begin finds out where a member begins in partitions that its group has no offset of, and
// has that committed with the rest. Otherwise a member to which nothing came would leave no
// trace, and the next one would begin behind what was written meanwhile.
func (r *Reader) begin(ctx context.Context, offsets map[string]map[int32]kgo.Offset) (map[string]map[int32]kgo.Offset, error) {
	select {
	case <-r.made:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	defer r.remember(offsets)
	fresh := map[string]map[int32]kgo.Offset{}
	for topic, parts := range offsets {
		for id, at := range parts {
			if at != r.reset || r.reset == kgo.NoResetOffset() {
				continue
			}
			if r.isRecreated(topic) {
				at = kgo.NewOffset().AtStart()
				parts[id] = at
			}
			if fresh[topic] == nil {
				fresh[topic] = map[int32]kgo.Offset{}
			}
			fresh[topic][id] = at
		}
	}
	if len(fresh) == 0 || !r.commits {
		return offsets, nil
	}
	found := r.resolve(ctx, fresh)
	for topic, parts := range found {
		for id, at := range parts {
			offsets[topic][id] = kgo.NewOffset().At(at.Offset)
		}
	}
	// If this fails, the next commit of records has the rest.
	r.client.CommitOffsetsSync(ctx, found, nil)
	return offsets, nil
}

// remember notes where a member begins.
func (r *Reader) remember(offsets map[string]map[int32]kgo.Offset) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for topic, parts := range offsets {
		for id, at := range parts {
			r.next[TopicPartition{Topic: topic, Partition: id}] = max(at.EpochOffset().Offset, -1)
		}
	}
}

// resolve asks which offsets these places are. Partitions that do not answer are left out.
func (r *Reader) resolve(ctx context.Context, places map[string]map[int32]kgo.Offset) map[string]map[int32]kgo.EpochOffset {
	admin := kadm.NewClient(r.client)
	var listed kadm.ListedOffsets
	topics := slices.Collect(maps.Keys(places))
	start := kgo.NewOffset().AtStart()
	var err error
	switch milli := r.reset.EpochOffset().Offset; {
	case r.reset == start:
		listed, err = admin.ListStartOffsets(ctx, topics...)
	case r.reset == kgo.NewOffset().AtEnd() && r.committed:
		listed, err = admin.ListCommittedOffsets(ctx, topics...)
	case r.reset == kgo.NewOffset().AtEnd():
		listed, err = admin.ListEndOffsets(ctx, topics...)
	default:
		listed, err = admin.ListOffsetsAfterMilli(ctx, milli, topics...)
	}
	if err != nil && listed == nil {
		return nil
	}
	out := map[string]map[int32]kgo.EpochOffset{}
	listed.Each(func(o kadm.ListedOffset) {
		at, asked := places[o.Topic][o.Partition]
		if o.Err != nil || !asked || at != r.reset {
			return
		}
		if out[o.Topic] == nil {
			out[o.Topic] = map[int32]kgo.EpochOffset{}
		}
		out[o.Topic][o.Partition] = kgo.EpochOffset{Epoch: -1, Offset: o.Offset}
	})
	return out
}

// Poll waits for up to most records. If Poll returns an error, the client does not continue.
func (r *Reader) Poll(ctx context.Context, most int) ([]*kgo.Record, error) {
	for {
		if records, err := r.poll(ctx, most); len(records) > 0 || err != nil || ctx.Err() != nil {
			r.mu.Lock()
			for i, record := range records {
				if isLast := i+1 == len(records) || records[i+1].Partition != record.Partition || records[i+1].Topic != record.Topic; isLast {
					r.next[TopicPartition{Topic: record.Topic, Partition: record.Partition}] = record.Offset + 1
				}
			}
			r.mu.Unlock()
			return records, err
		}
	}
}

func (r *Reader) poll(ctx context.Context, most int) ([]*kgo.Record, error) {
	r.client.AllowRebalance()
	if r.deleted = slices.DeleteFunc(r.deleted, func(topic string) bool { return r.resume(ctx, topic) }); len(r.deleted) > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Second)
		defer cancel()
	}
	fetches := r.client.PollRecords(ctx, most)
	var failed error
	gone := map[string]bool{}
	for _, e := range fetches.Errors() {
		switch {
		case passes(e.Err):
		case errors.Is(e.Err, kerr.UnknownTopicID) && r.hasEnd:
			failed = &ReadError{Topic: e.Topic, Err: errors.New("the topic was deleted while it was read")}
		case errors.Is(e.Err, kerr.UnknownTopicID):
			gone[e.Topic] = true
		case failed == nil:
			failed = &ReadError{Topic: e.Topic, Err: e.Err}
		}
	}
	for topic := range gone {
		r.readRecreated(topic)
	}
	failed = cmp.Or(r.dropMisplaced(ctx, fetches), failed)
	return fetches.Records(), failed
}

// ReadError says why a topic cannot be read. The topic is "" where the group is the cause.
type ReadError struct {
	Topic string
	Err   error
}

func (e *ReadError) Error() string { return e.Err.Error() }
func (e *ReadError) Unwrap() error { return e.Err }

// forGood are the errors that end a member. After all others of a group it joins again.
var forGood = []error{
	kerr.GroupAuthorizationFailed, kerr.TopicAuthorizationFailed, kerr.ClusterAuthorizationFailed, kerr.SaslAuthenticationFailed,
	kerr.FencedInstanceID, kerr.UnreleasedInstanceID, kerr.GroupMaxSizeReached, kerr.InvalidGroupID, kerr.InconsistentGroupProtocol,
	kerr.InvalidSessionTimeout, kerr.UnsupportedVersion, kerr.UnsupportedAssignor, kerr.InvalidRegularExpression, kerr.InvalidRequest,
	kerr.GroupIDNotFound, // the id belongs to a group of another type
}

// passes tells whether the client goes on by itself after an error.
func passes(err error) bool {
	var session *kgo.ErrGroupSession
	var network net.Error
	if !errors.As(err, &session) {
		return errors.As(err, &network) || errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded)
	}
	return !slices.ContainsFunc(forGood, func(final error) bool { return errors.Is(session.Err, final) })
}

func (r *Reader) isRecreated(topic string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.recreated[topic]
}

// readRecreated continues with a topic that was deleted and created again. Otherwise the client would keep the old topic.
func (r *Reader) readRecreated(topic string) {
	r.mu.Lock()
	r.recreated[topic] = true
	clear(r.intact)
	r.mu.Unlock()
	r.client.PurgeTopicsFromConsuming(topic)
	if r.group {
		r.client.AddConsumeTopics(topic)
		return
	}
	r.deleted = append(r.deleted, topic)
}

// resume reads a deleted topic from its start if it exists again. Only then are its partitions known.
func (r *Reader) resume(ctx context.Context, topic string) bool {
	req := kmsg.NewPtrMetadataRequest()
	req.Topics, req.AllowAutoTopicCreation = []kmsg.MetadataRequestTopic{{Topic: &topic}}, false
	resp, err := req.RequestWith(ctx, r.client)
	if err != nil || len(resp.Topics) != 1 {
		return false
	}
	starts := map[int32]kgo.Offset{}
	for _, p := range resp.Topics[0].Partitions {
		if r.only == nil || slices.Contains(r.only, p.Partition) {
			starts[p.Partition] = kgo.NewOffset().AtStart()
		}
	}
	if len(starts) > 0 {
		r.client.AddConsumePartitions(map[string]map[int32]kgo.Offset{topic: starts})
	}
	return len(starts) > 0
}

// MarkRead has a group remember that it is behind these records.
func (r *Reader) MarkRead(records ...*kgo.Record) {
	if r.group {
		r.client.MarkCommitRecords(records...)
	}
}

// Commit tells the group how far this member came, though the command may be over.
func (r *Reader) Commit(ctx context.Context, within time.Duration) error {
	if !r.commits {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), within)
	defer cancel()
	return Refused(r.client.CommitMarkedOffsets(ctx))
}

// CommitRecords tells the group at once that it is behind these records.
func (r *Reader) CommitRecords(ctx context.Context, records []*kgo.Record) error {
	ctx, cancel := Lingering(ctx)
	defer cancel()
	return Refused(r.client.CommitRecords(ctx, records...))
}

// Names are partitions in words, the first ones if there are many.
func Names(parts []TopicPartition) string { return text.List(parts, 5) }

package cluster

import (
	"context"
	"errors"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/link/source"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/replication"
)

var (
	ordersID = metadata.ID{1}
	orders0  = metadata.PartitionID{Topic: ordersID}
)

// sourceBroker is what a fake broker believes, and how it behaves. A test changes it between questions.
type sourceBroker struct {
	cluster string
	hosts   map[int32]string
	topics  []source.Topic
	// paused takes requests and answers none. cutOff does not even let a connection be made.
	paused, cutOff bool
	// rejects accepts a new connection, and closes it after the first request.
	rejects bool
	// withholds leaves the partition out of the answer to a fetch.
	withholds    bool
	fetchVersion int16
	// fetched changes the answer to a fetch, which is empty.
	fetched func(*kmsg.FetchResponse, *kmsg.FetchResponseTopicPartition)
	fetches []*kmsg.FetchRequest
	// epochs are those that have ended, the oldest first.
	epochs []replication.EpochEnd
}

// sourceNetwork has brokers by their hosts.
type sourceNetwork struct {
	sync.Mutex
	at    map[string]*sourceBroker
	conns map[string][]net.Conn
}

// threeBrokers are a, b and c. The first leads the one partition of "orders", in epoch 5.
func threeBrokers(t *testing.T) (*sourceNetwork, *source.Source) {
	n := &sourceNetwork{at: map[string]*sourceBroker{}, conns: map[string][]net.Conn{}}
	for _, host := range []string{"a", "b", "c"} {
		n.at[host] = &sourceBroker{cluster: "old", hosts: map[int32]string{1: "a", 2: "b", 3: "c"}, topics: sourceOrders(ordersID, 1, 5), fetchVersion: 17}
	}
	n.at["bootstrap"] = n.at["a"]
	s := openSource(t, source.Options{Servers: []string{"bootstrap:9092"}, Dial: n.dial})
	must(s.Refresh(t.Context()))
	return n, s
}

func sourceOrders(id metadata.ID, leader, epoch int32) []source.Topic {
	return []source.Topic{{Name: "orders", ID: id, Partitions: []source.Partition{{Leader: leader, LeaderEpoch: epoch}}}}
}

func (n *sourceNetwork) change(do func()) {
	n.Lock()
	defer n.Unlock()
	do()
}

// replace stops the brokers at some hosts, and starts another broker there unless by is nil.
func (n *sourceNetwork) replace(by *sourceBroker, hosts ...string) {
	n.change(func() {
		for _, host := range hosts {
			for _, c := range n.conns[host] {
				_ = c.Close()
			}
			n.at[host] = by
		}
	})
	time.Sleep(time.Second)
}

func (n *sourceNetwork) dial(ctx context.Context, _, address string) (net.Conn, error) {
	n.Lock()
	host := strings.TrimSuffix(address, ":9092")
	b := n.at[host]
	cutOff, rejects := b != nil && b.cutOff, b != nil && b.rejects
	n.Unlock()
	switch {
	case b == nil:
		return nil, errors.New("connection refused")
	case cutOff:
		<-ctx.Done()
		return nil, ctx.Err()
	case rejects:
		ours, theirs := net.Pipe()
		go func() {
			defer theirs.Close()
			readFrame(theirs)
		}()
		return ours, nil
	}
	conn := pipeTo(func(key, version int16, body []byte) []byte {
		n.Lock()
		defer n.Unlock()
		if b.paused {
			return nil
		}
		req := kmsg.RequestForKey(key)
		if req.SetVersion(version); req.IsFlexible() {
			body = body[1:]
		}
		must(0, req.ReadFrom(body))
		return protocol.AppendResponse(nil, 0, b.answer(req))[8:]
	})
	n.change(func() { n.conns[host] = append(n.conns[host], conn) })
	return conn, nil
}

func (b *sourceBroker) answer(req kmsg.Request) kmsg.Response {
	resp := req.ResponseKind()
	switch r := resp.(type) {
	case *kmsg.ApiVersionsResponse:
		r.ApiKeys = []kmsg.ApiVersionsResponseApiKey{{ApiKey: 1, MaxVersion: b.fetchVersion}, {ApiKey: 2, MaxVersion: 7}, {ApiKey: 3, MaxVersion: 12}, {ApiKey: 23, MaxVersion: 4}}
	case *kmsg.MetadataResponse:
		b.describe(req.(*kmsg.MetadataRequest), r)
	case *kmsg.ListOffsetsResponse:
		r.Topics = []kmsg.ListOffsetsResponseTopic{{Topic: "orders", Partitions: []kmsg.ListOffsetsResponseTopicPartition{{Offset: 7}}}}
	case *kmsg.OffsetForLeaderEpochResponse:
		asked := req.(*kmsg.OffsetForLeaderEpochRequest).Topics[0].Partitions[0].LeaderEpoch
		p := kmsg.OffsetForLeaderEpochResponseTopicPartition{LeaderEpoch: asked} // before the log's start
		for _, e := range b.epochs {
			if e.Epoch <= asked {
				p.LeaderEpoch, p.EndOffset = e.Epoch, e.EndOffset
			}
		}
		r.Topics = []kmsg.OffsetForLeaderEpochResponseTopic{{Topic: "orders", Partitions: []kmsg.OffsetForLeaderEpochResponseTopicPartition{p}}}
	case *kmsg.FetchResponse:
		b.fetches = append(b.fetches, req.(*kmsg.FetchRequest))
		p := kmsg.NewFetchResponseTopicPartition()
		if b.fetched != nil {
			b.fetched(r, &p)
		}
		if !b.withholds {
			r.Topics = []kmsg.FetchResponseTopic{{TopicID: ordersID, Partitions: []kmsg.FetchResponseTopicPartition{p}}}
		}
	}
	return resp
}

func (b *sourceBroker) describe(req *kmsg.MetadataRequest, r *kmsg.MetadataResponse) {
	r.ClusterID = &b.cluster
	for id, host := range b.hosts {
		r.Brokers = append(r.Brokers, kmsg.MetadataResponseBroker{NodeID: id, Host: host, Port: 9092})
	}
	for _, t := range b.topics {
		topic := kmsg.MetadataResponseTopic{Topic: &t.Name, TopicID: t.ID}
		for i, p := range t.Partitions {
			topic.Partitions = append(topic.Partitions, kmsg.MetadataResponseTopicPartition{Partition: int32(i), Leader: p.Leader, LeaderEpoch: p.LeaderEpoch})
		}
		r.Topics = append(r.Topics, topic)
	}
	for _, asked := range req.Topics {
		if !slices.ContainsFunc(b.topics, func(t source.Topic) bool { return t.ID == asked.TopicID }) {
			r.Topics = append(r.Topics, kmsg.MetadataResponseTopic{TopicID: asked.TopicID, ErrorCode: kerr.UnknownTopicID.Code})
		}
	}
}

func isStale(s *source.Source) bool {
	select {
	case <-s.Stale():
		return true
	default:
		return false
	}
}

// fetchOnce asks broker 1 for orders-0.
func fetchOnce(t *testing.T, s *source.Source, lastEpoch int32) (replication.Fetched, error) {
	l := s.Leader(1, "copier")
	defer l.Close()
	var resp replication.FetchResponse
	if err := l.Fetch(t.Context(), readFrom(orders0, 3, lastEpoch), &resp); err != nil {
		return replication.Fetched{}, err
	}
	return resp.Partitions[0], nil
}

func TestFetchesAsAPlainConsumer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, s := threeBrokers(t)
		for i, c := range []struct {
			theirs, version  int16
			lastEpoch, epoch int32
		}{{13, 13, -1, 5}, {15, 15, 4, 5}, {18, 16, 6, 6}} {
			n.change(func() { n.at["a"].fetchVersion = c.theirs })
			must(fetchOnce(t, s, c.lastEpoch))
			r := n.at["a"].fetches[i]
			p := r.Topics[0].Partitions[0]
			if r.Version != c.version || r.ReplicaID != -1 || r.ReplicaState.ID != -1 || r.Rack != "" || r.IsolationLevel != 0 ||
				p.CurrentLeaderEpoch != c.epoch || p.LastFetchedEpoch != c.lastEpoch || p.LogStartOffset != -1 {
				t.Errorf("%+v: sent %+v", c, r)
			}
		}
		n.change(func() { n.at["a"].fetchVersion = 12 })
		if _, err := fetchOnce(t, s, -1); !errors.Is(err, source.ErrTooOld) {
			t.Errorf("without topic ids: %v", err)
		}
	})
}

func TestStaleMetadataTakesNothingBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, s := threeBrokers(t)
		fresh := append(sourceOrders(ordersID, 2, 6), source.Topic{Name: "new", ID: metadata.ID{2}, Partitions: make([]source.Partition, 1)})
		fresh[0].Partitions = append(fresh[0].Partitions, source.Partition{Leader: 2})
		n.change(func() { n.at["b"].topics = fresh })
		for range 6 { // b comes first
			if v := must(s.Refresh(t.Context())); !slices.Equal(v.ByID[ordersID].Partitions, fresh[0].Partitions) || v.Topics["new"] == nil {
				t.Fatalf("orders is %v among %v", v.ByID[ordersID], v.Topics)
			}
		}
		// Nor does an epoch go back by way of an answer that lacks the topic.
		n.change(func() { n.at["b"].topics = nil })
		for range 6 {
			if o := must(s.Refresh(t.Context())).ByID[ordersID]; o != nil && o.Partitions[0].LeaderEpoch != 6 {
				t.Fatalf("orders is %v", o)
			}
		}
	})
}

func TestRestoreThatLosesAPartitionIsNoStaleMetadata(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, s := threeBrokers(t)
		show := func(topics []source.Topic) *source.View {
			n.change(func() {
				for _, b := range n.at {
					b.topics = topics
				}
			})
			return must(s.Refresh(t.Context()))
		}
		later := append(sourceOrders(ordersID, 2, 6), source.Topic{Name: "late", ID: metadata.ID{2}, Partitions: make([]source.Partition, 1)})
		later[0].Partitions = append(later[0].Partitions, source.Partition{Leader: 2})
		show(later)
		if v := show(sourceOrders(ordersID, 2, 1_000_000)); len(v.ByID[ordersID].Partitions) != 1 || v.Topics["late"] != nil {
			t.Errorf("orders is %v among %v", v.ByID[ordersID], v.Topics)
		}
	})
}

func TestMovedLeaderIsLearntFromAFetch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, s := threeBrokers(t)
		before := s.View()
		if must(fetchOnce(t, s, 5)); isStale(s) {
			t.Error("stale after a good answer")
		}
		n.at["a"].fetched = func(_ *kmsg.FetchResponse, p *kmsg.FetchResponseTopicPartition) {
			p.ErrorCode, p.CurrentLeader.LeaderID, p.CurrentLeader.LeaderEpoch = kerr.NotLeaderForPartition.Code, 3, 8
		}
		got := must(fetchOnce(t, s, 5))
		if p := s.View().Topics["orders"].Partitions[0]; !errors.Is(got.Err, kerr.NotLeaderForPartition) || !isStale(s) || p.Leader != 3 || p.LeaderEpoch != 8 {
			t.Errorf("%v, and the partition is %+v", got.Err, p)
		}
		if before.ByID[ordersID].Partitions[0].Leader != 1 {
			t.Error("an earlier view was changed")
		}
	})
}

func TestNothingIsReadFromAnotherCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, s := threeBrokers(t)
		other := &sourceBroker{cluster: "new", hosts: map[int32]string{1: "a"}, topics: sourceOrders(ordersID, 1, 1005), fetchVersion: 17}
		n.replace(other, "bootstrap", "a")
		for range 3 {
			if v := must(s.Refresh(t.Context())); v.Cluster != "old" || v.ByID[ordersID].Partitions[0].LeaderEpoch != 5 {
				t.Fatalf("view %+v", v)
			}
		}
		_, fetching := fetchOnce(t, s, 5)
		_, reading := s.Read(t.Context(), orders0, 0, 100)
		ends := s.Ends(t.Context(), []metadata.PartitionID{orders0})[orders0].Err
		n.replace(nil, "b", "c")
		_, refreshing := s.Refresh(t.Context())
		for _, err := range []error{fetching, reading, ends, refreshing} {
			if !errors.Is(err, source.ErrOtherCluster) {
				t.Errorf("got %v", err)
			}
		}
		if len(other.fetches) > 0 {
			t.Error("the other cluster was fetched from")
		}
	})
}

func TestBrokerComesBackAtAnotherAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, s := threeBrokers(t)
		l := s.Leader(1, "copier")
		defer l.Close()
		var resp replication.FetchResponse
		must(0, l.Fetch(t.Context(), readFrom(orders0, 0, -1), &resp))
		n.change(func() {
			for _, b := range n.at {
				b.hosts = map[int32]string{1: "b", 2: "a", 3: "c"}
			}
		})
		if _, err := fetchOnce(t, s, 5); !errors.Is(err, kerr.BrokerNotAvailable) || !isStale(s) {
			t.Errorf("at the old address: %v", err)
		}
		must(s.Refresh(t.Context()))
		must(0, l.Fetch(t.Context(), readFrom(orders0, 0, -1), &resp))
		if a, b := len(n.at["a"].fetches), len(n.at["b"].fetches); a != 1 || b != 1 {
			t.Errorf("%d fetches at the old address, %d at the new one", a, b)
		}
	})
}

func TestBootstrapIsReachedWhenManyBrokersAreGone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, s := threeBrokers(t)
		n.change(func() {
			hosts := map[int32]string{}
			for id := range int32(100) {
				hosts[id] = "gone" + strconv.Itoa(int(id))
				n.at[hosts[id]] = &sourceBroker{cutOff: true}
			}
			n.at["b"].hosts = hosts
		})
		if v := must(s.Refresh(t.Context())); len(v.Brokers) != 100 {
			t.Fatalf("brokers %v", v.Brokers)
		}
		begun := time.Now()
		if v, err := s.Refresh(t.Context()); err != nil || len(v.Brokers) != 3 || time.Since(begun) > 2*time.Second {
			t.Errorf("after %v: %+v, %v", time.Since(begun), v, err)
		}
	})
}

func TestSilentBrokersHoldUpNothingElse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, s := threeBrokers(t)
		n.change(func() { n.at["a"].paused, n.at["b"].cutOff = true, true })
		for range 3 {
			begun := time.Now()
			if must(s.Refresh(t.Context())); time.Since(begun) > 2*time.Second {
				t.Errorf("a refresh took %v", time.Since(begun))
			}
		}
		if _, err := fetchOnce(t, s, 5); err == nil || !isStale(s) {
			t.Errorf("a fetch from the paused broker: %v", err)
		}
		if end := s.Ends(t.Context(), []metadata.PartitionID{orders0})[orders0]; end.Err == nil {
			t.Errorf("the paused broker's ends are %+v", end)
		}
	})
}

func TestCloseEndsWhatIsUnderWay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, s := threeBrokers(t)
		l := s.Leader(1, "copier")
		defer l.Close()
		var resp replication.FetchResponse
		must(0, l.Fetch(t.Context(), readFrom(orders0, 0, -1), &resp))
		n.change(func() { n.at["a"].paused, n.at["b"].paused, n.at["c"].cutOff = true, true, true })
		errs := make(chan error, 2)
		go func() { errs <- l.Fetch(t.Context(), readFrom(orders0, 0, -1), &resp) }()
		go func() { _, err := s.Refresh(t.Context()); errs <- err }()
		synctest.Wait()
		s.Close()
		if synctest.Wait(); len(errs) != 2 || <-errs == nil || <-errs == nil {
			t.Error("not both have failed")
		}
		if _, err := s.Refresh(t.Context()); !errors.Is(err, source.ErrClosed) {
			t.Errorf("afterwards: %v", err)
		}
	})
}

func TestDeletedNeedsEveryBrokerThatAnswers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, s := threeBrokers(t)
		ids := []metadata.ID{ordersID}
		n.change(func() { n.at["a"].topics, n.at["b"].topics = nil, nil })
		if gone := must(s.Deleted(t.Context(), ids)); len(gone) > 0 {
			t.Error("deleted, though one broker has it")
		}
		n.change(func() { n.at["c"].paused = true })
		if gone := must(s.Deleted(t.Context(), ids)); !slices.Equal(gone, ids) {
			t.Error("not deleted, though nobody has it")
		}
		n.replace(nil, "a", "b")
		if gone, err := s.Deleted(t.Context(), ids); err == nil || len(gone) > 0 {
			t.Errorf("without an answer: %v, %v", gone, err)
		}
	})
}

// ListOffsets names topics by name. The ends of a new topic must not cut the log of the old one.
func TestEndsOfATopicMadeAnewAreNotTaken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, s := threeBrokers(t)
		n.at["a"].fetched = func(_ *kmsg.FetchResponse, p *kmsg.FetchResponseTopicPartition) {
			p.ErrorCode = kerr.OffsetOutOfRange.Code
		}
		l := s.Leader(1, "copier")
		defer l.Close()
		if _, end, err := l.Bounds(t.Context(), replication.BoundsRequest{Topic: "orders"}); end != 7 || err != nil {
			t.Fatalf("before: %d, %v", end, err)
		}
		n.change(func() {
			for _, b := range n.at {
				b.topics = sourceOrders(metadata.ID{2}, 1, 5)
			}
		})
		for _, known := range []bool{false, true} {
			must(fetchOnce(t, s, 5))
			if known {
				must(s.Refresh(t.Context()))
			}
			_, _, err := l.Bounds(t.Context(), replication.BoundsRequest{Topic: "orders"})
			if end := s.Ends(t.Context(), []metadata.PartitionID{orders0})[orders0]; err == nil || end.Err == nil {
				t.Errorf("new id known %t: bounds %v, ends %+v", known, err, end)
			}
		}
	})
}

func TestThrottleIsObeyed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, s := threeBrokers(t)
		n.at["a"].fetched = func(r *kmsg.FetchResponse, _ *kmsg.FetchResponseTopicPartition) { r.ThrottleMillis = 1500 }
		l := s.Leader(1, "copier")
		begun := time.Now()
		for range 3 {
			must(0, l.Fetch(t.Context(), readFrom(orders0, 0, -1), &replication.FetchResponse{}))
			l.Close()
		}
		if took := time.Since(begun); took != 3*time.Second {
			t.Errorf("three fetches took %v", took)
		}
	})
}

func TestOnlyAThrottledSilenceIsWithheld(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, s := threeBrokers(t)
		l := s.Leader(1, "copier")
		defer l.Close()
		var resp replication.FetchResponse
		for _, c := range []struct {
			throttle         int32
			silent, withheld bool
		}{{100, true, true}, {0, true, false}, {100, false, false}} {
			n.change(func() {
				n.at["a"].withholds = c.silent
				n.at["a"].fetched = func(r *kmsg.FetchResponse, _ *kmsg.FetchResponseTopicPartition) { r.ThrottleMillis = c.throttle }
			})
			if must(0, l.Fetch(t.Context(), readFrom(orders0, 0, -1), &resp)); resp.Withheld != c.withheld {
				t.Errorf("%+v: %+v", c, resp)
			}
		}
	})
}

// A fetcher begins a new session at once when it has lost one, and pauses after other errors.
func TestOnlyASessionCanBeLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, s := threeBrokers(t)
		n.at["a"].fetched = func(r *kmsg.FetchResponse, _ *kmsg.FetchResponseTopicPartition) {
			r.ErrorCode = kerr.FetchSessionIDNotFound.Code
		}
		l := s.Leader(1, "copier")
		defer l.Close()
		var resp replication.FetchResponse
		if err := l.Fetch(t.Context(), &replication.FetchRequest{SessionID: 4, SessionEpoch: 2}, &resp); err != nil || !errors.Is(resp.Err, kerr.FetchSessionIDNotFound) {
			t.Errorf("in a session: %v, %v", err, resp.Err)
		}
		if err := l.Fetch(t.Context(), readFrom(orders0, 0, -1), &resp); err == nil || errors.Is(err, kerr.FetchSessionIDNotFound) {
			t.Errorf("at its beginning: %v", err)
		}
	})
}

func TestOldRecordsAreNotPassedOn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, s := threeBrokers(t)
		batch := protocol.AppendBatch(nil, protocol.BatchParams{}, []protocol.Record{{Value: []byte("v")}})
		old := (&kmsg.MessageV1{MessageSize: 22, Magic: 1}).AppendTo(nil)
		for _, c := range []struct {
			sent, want []byte
			err        error
		}{{old, nil, source.ErrOldFormat}, {slices.Concat(batch, old, batch), batch, nil}} {
			n.at["a"].fetched = func(_ *kmsg.FetchResponse, p *kmsg.FetchResponseTopicPartition) { p.RecordBatches = c.sent }
			if got := must(fetchOnce(t, s, 5)); !errors.Is(got.Err, c.err) || !slices.Equal(got.Records, c.want) {
				t.Errorf("%d bytes, %v", len(got.Records), got.Err)
			}
		}
	})
}

func TestBrokerThatFailsLateIsPassedAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, s := threeBrokers(t)
		n.change(func() { n.at["b"].hosts = nil })
		begun := time.Now()
		for range 30 {
			must(s.Refresh(t.Context()))
		}
		if waited := time.Since(begun); waited > 0 {
			t.Errorf("waited for %v", waited)
		}
	})
}

func TestReadTieredWaitsOnlyForRecordsThatExist(t *testing.T) {
	n, s := threeBrokers(t)
	leader := n.at["a"]
	n.change(func() {
		leader.fetched = func(_ *kmsg.FetchResponse, p *kmsg.FetchResponseTopicPartition) {
			p.LastStableOffset, p.HighWatermark = 1, 2
			if req := leader.fetches[len(leader.fetches)-1]; req.MaxWaitMillis > 0 && req.MinBytes > 0 {
				p.RecordBatches = protocol.AppendBatch(nil, protocol.BatchParams{}, []protocol.Record{{}})
			}
		}
	})
	for committed, end := range map[bool]int64{true: 1, false: 2} {
		for offset := range int64(3) {
			if got := must(s.ReadTiered(t.Context(), orders0, offset, 100, committed)); (len(got.Bytes) > 0) != (offset < end) {
				t.Errorf("offset %d, committed %v: %d bytes", offset, committed, len(got.Bytes))
			}
		}
	}
}

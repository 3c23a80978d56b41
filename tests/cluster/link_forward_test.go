package cluster

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/link/follow"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

var openRisks = []string{"no-authentication", "no-authorizer"}

// forwarding is a link that forwards the topic orders, and a connection of a producer that never retries.
type forwarding struct {
	*following
	*wiretap
	conn net.Conn
}

func newForwarding(t *testing.T, c *clustertest.Cluster, topicSettings ...string) *forwarding {
	f := &forwarding{following: newFollowing(t, c)}
	if len(c.Running()) > 0 {
		f.here = c.Node(1)
	}
	f.wiretap = f.tapSource()
	f.source.CreateTopic("orders", 1, 1, topicSettings...)
	f.add(follow.AddRequest{Forward: true, AcceptedRisks: openRisks})
	f.reaches("orders", 0)
	synctest.Wait() // for the other brokers to apply the link and the topic
	f.conn = c.Dial(f.here.Addr(""))
	return f
}

// sequencedBatch has one record. A negative sequence stands for a producer without idempotence.
func sequencedBatch(sequence int32, value string) []byte {
	params := protocol.BatchParams{LeaderEpoch: -1, BaseTimestamp: time.Now().UnixMilli()}
	if sequence >= 0 {
		params.Producer = &protocol.Producer{ID: 1 << 41, BaseSequence: sequence}
	}
	return protocol.AppendBatch(nil, params, []protocol.Record{{Key: []byte("k"), Value: []byte(value)}})
}

func produceRequest(topic string, acks int16, batch []byte) *kmsg.ProduceRequest {
	return &kmsg.ProduceRequest{Version: 9, Acks: acks, TimeoutMillis: 10_000, Topics: []kmsg.ProduceRequestTopic{
		{Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}}},
	}}
}

func (f *forwarding) sendAs(clientID string, req kmsg.Request) {
	f.t.Helper()
	_, err := f.conn.Write(protocol.AppendRequest(nil, protocol.Header{ClientID: clientID, HasClientID: true}, req))
	f.must(err)
}

func (f *forwarding) send(batches ...[]byte) {
	f.t.Helper()
	for _, batch := range batches {
		f.sendAs("checkout", produceRequest("orders", -1, batch))
	}
}

func (f *forwarding) response() kmsg.ProduceResponseTopicPartition {
	f.t.Helper()
	resp, frame := &kmsg.ProduceResponse{Version: 9}, readFrame(f.conn)
	if frame == nil {
		f.t.Fatal("the connection has ended")
	}
	_, err := protocol.ReadResponse(frame[4:], resp)
	f.must(err)
	return resp.Topics[0].Partitions[0]
}

func describe(p kmsg.ProduceResponseTopicPartition) string {
	if p.ErrorMessage == nil {
		return fmt.Sprint("offset ", p.BaseOffset, ", error ", kerr.ErrorForCode(p.ErrorCode))
	}
	return fmt.Sprint(kerr.TypedErrorForCode(p.ErrorCode).Message, ": ", *p.ErrorMessage)
}

func (f *forwarding) wantOffsets(offsets ...int64) {
	f.t.Helper()
	for _, want := range offsets {
		if got := f.response(); got.ErrorCode != 0 || got.BaseOffset != want {
			f.t.Fatalf("got %s, want offset %d", describe(got), want)
		}
	}
}

func (f *forwarding) wantError(code *kerr.Error, words string) {
	f.t.Helper()
	if got := f.response(); got.ErrorCode != code.Code || !strings.Contains(describe(got), words) {
		f.t.Fatalf("got %s, want %s with %q", describe(got), code.Message, words)
	}
}

func (f *forwarding) wantSent(requests int32) {
	f.t.Helper()
	if got := f.produces.Load(); got != requests {
		f.t.Fatalf("the source got %d requests, want %d", got, requests)
	}
}

func (f *forwarding) awaitSent(requests int32) {
	f.t.Helper()
	clustertest.Soon(f.t, "forwarded requests", func() bool { return f.produces.Load() == requests })
}

func TestForwardedBatchesThatTheSourceRewrites(t *testing.T) {
	for _, settings := range []string{"", "message.timestamp.type=LogAppendTime", "compression.type=gzip", "compression.type=lz4 message.timestamp.type=LogAppendTime"} {
		clustertest.RunCase(t, settings, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
			f := newForwarding(t, c, strings.Fields(settings)...)
			f.send(sequencedBatch(0, "a"), sequencedBatch(-1, "b"), sequencedBatch(0, "a"), sequencedBatch(1, "c"))
			f.wantOffsets(0, 1, 0)
			if last := f.response(); last.BaseOffset != 2 || (last.LogAppendTime > 0) != strings.Contains(settings, "LogAppendTime") {
				t.Fatalf("%+v", last)
			}
			f.source.WantValues("orders", "a", "b", "c")
			f.here.WantValues("orders", "a", "b", "c")
		})
	}
}

func TestForwarding(t *testing.T) {
	for name, play := range quickCases(map[string]func(*forwarding){
		"requests are in flight together, and wait for the mirror": func(f *forwarding) {
			f.send(sequencedBatch(0, "a"))
			f.wantOffsets(0)
			f.fetchDelay.Store(int64(300 * time.Millisecond))
			for sequence := range int32(5) {
				f.send(sequencedBatch(1+sequence, strings.Repeat("x", 1_000_000))) // the clients' default limit
			}
			if f.awaitSent(6); f.offsets("orders").HighWatermark > 1 {
				f.t.Error("a request has waited for the response to an earlier request")
			}
			if f.wantOffsets(1, 2, 3, 4, 5); f.offsets("orders").HighWatermark != 6 {
				f.t.Error("a batch was acknowledged before the mirror had it")
			}
		},
		"an offset with another batch is no proof": func(f *forwarding) {
			f.send(sequencedBatch(-1, "a"))
			f.wantOffsets(0)
			for _, batch := range [][]byte{sequencedBatch(-1, "b"), sequencedBatch(0, "a")} {
				f.onProduced.Store(new(func(p *kmsg.ProduceResponseTopicPartition) bool { p.BaseOffset = 0; return true }))
				f.send(batch)
				f.wantError(kerr.RequestTimedOut, "other records")
			}
		},
		"a batch that was deleted before the response came": func(f *forwarding) {
			f.produceDelay.Store(int64(5 * time.Second))
			f.send(sequencedBatch(-1, "a"))
			f.reaches("orders", 1)
			_, err := f.admin(f.source).DeleteRecords(f.ctx, kadm.Offsets{"orders": {0: {Topic: "orders", At: 1}}})
			f.must(err)
			if f.wantOffsets(0); f.offsets("orders").LogStart != 1 {
				f.t.Error("the mirror still has the batch")
			}
		},
		"a batch whose response is lost is not sent again": func(f *forwarding) {
			f.onProduced.Store(new(func(*kmsg.ProduceResponseTopicPartition) bool { return false }))
			f.send(sequencedBatch(-1, "a"))
			f.wantError(kerr.RequestTimedOut, "has not responded")
			f.send(sequencedBatch(-1, "b"))
			f.wantOffsets(1)
			f.wantSent(2)
		},
		"a source that hangs": func(f *forwarding) {
			f.produceDelay.Store(int64(time.Minute))
			f.send(sequencedBatch(0, "a"))
			f.wantError(kerr.RequestTimedOut, "has not responded")
			f.troubled("orders", "did not respond in time")
		},
		"a lost source": func(f *forwarding) {
			f.source.Stop()
			f.send(sequencedBatch(0, "a"))
			f.wantError(kerr.NotEnoughReplicas, "has not forwarded")
		},
		"a pause finishes the batches in flight, and no batch overtakes a rejected one": func(f *forwarding) {
			f.send(sequencedBatch(-1, "a"))
			f.wantOffsets(0)
			f.fetchDelay.Store(int64(time.Second))
			f.send(sequencedBatch(-1, "b"))
			f.awaitSent(2)
			f.setPaused(true)
			f.wantOffsets(1)
			f.send(sequencedBatch(0, "c"))
			f.wantError(kerr.NotEnoughReplicas, "paused")
			f.resume()
			f.send(sequencedBatch(1, "d"))
			f.wantError(kerr.RequestTimedOut, "oldest batch")
			f.wantSent(2)
			f.send(sequencedBatch(0, "c"), sequencedBatch(1, "d"))
			f.wantOffsets(2, 3)
		},
		"a mirror that is far behind": func(f *forwarding) {
			f.send(sequencedBatch(-1, "a"))
			f.wantOffsets(0)
			f.fetchDelay.Store(int64(time.Minute))
			f.until("the lag", func(st *follow.Status) bool { return st.SecondsBehind > 5 })
			f.send(sequencedBatch(-1, "b"))
			f.wantError(kerr.NotEnoughReplicas, "behind")
			f.wantSent(1)
		},
		"the source's verdict on a batch reaches the producer": func(f *forwarding) {
			f.must(f.configure(f.source, "orders", "max.message.bytes=200"))
			f.send(sequencedBatch(0, "a"), sequencedBatch(7, "b"), sequencedBatch(-1, strings.Repeat("x", 300)), []byte("no batch"))
			f.wantOffsets(0)
			f.wantError(kerr.OutOfOrderSequenceNumber, "")
			f.wantError(kerr.MessageTooLarge, "")
			f.wantError(kerr.InvalidRecord, "one batch")
		},
		"acks=0 keeps its order, and does not wait for each batch": func(f *forwarding) {
			f.fetchDelay.Store(int64(time.Second))
			var values []string
			for n := range 600 {
				values = append(values, fmt.Sprint(n))
				f.sendAs("metrics", produceRequest("orders", 0, sequencedBatch(-1, values[n])))
			}
			f.reaches("orders", 600)
			f.source.WantValues("orders", values...)
		},
		"the cutover waits for a batch in flight, and the producer continues": func(f *forwarding) {
			f.produceDelay.Store(int64(6 * time.Second))
			f.send(sequencedBatch(0, "a"))
			f.awaitSent(1)
			f.mustSwitch()
			f.send(sequencedBatch(0, "a"), sequencedBatch(1, "b"))
			f.wantOffsets(0, 0, 1)
			f.wantSent(1)
		},
		"a forgotten producer at the source does not stop the moved producers": func(f *forwarding) {
			f.source.Produce("orders", "direct")
			f.send(sequencedBatch(-1, "moved"))
			f.wantOffsets(1)
			f.source.Produce("orders", "direct") // the link may have taken the first record for a part of its first copy
			f.until("the direct write", func(st *follow.Status) bool { return slices.Contains(st.Migration.TopicsWrittenAtSource, "orders") })
			revision, results := f.here.Image().Link().Revision, make(chan *follow.SwitchResult, 1)
			go func() { results <- f.switchOver(follow.SwitchRequest{Wait: true, PatienceMs: 3000}) }()
			for ; len(results) == 0; time.Sleep(300 * time.Millisecond) {
				f.source.Produce("orders", "direct")
			}
			if r := <-results; !strings.Contains(r.Refusal, "write directly to the source: orders-0") || f.here.Image().Link().Revision != revision {
				f.t.Errorf("%+v", r)
			}
			f.switchOver(follow.SwitchRequest{Cancel: true})
			if f.must(f.setForwarding(openRisks...)); f.here.Image().Link().GaveUp() {
				f.t.Error("clients are still sent back")
			}
			f.mustSwitch()
		},
		"a transactional producer is told to stay": func(f *forwarding) {
			resp, err := f.client(f.here).SeedBrokers()[0].Request(f.ctx, &kmsg.FindCoordinatorRequest{CoordinatorType: 1, CoordinatorKeys: []string{"pay"}})
			f.must(err)
			if c := resp.(*kmsg.FindCoordinatorResponse).Coordinators[0]; c.ErrorCode == 0 || !strings.Contains(*c.ErrorMessage, "on the source cluster until the cutover") {
				f.t.Errorf("%+v", c)
			}
			trial := f.client(f.here, kgo.TransactionalID("here-pay"))
			f.must(trial.BeginTransaction())
			if err := trial.ProduceSync(f.ctx, &kgo.Record{Topic: "orders"}).FirstErr(); !errors.Is(err, kerr.PolicyViolation) {
				f.t.Error(err)
			}
			f.wantSent(0)
		},
		"the status tells forwarded writes from direct writes": func(f *forwarding) {
			f.send(sequencedBatch(0, "a"), sequencedBatch(-1, "b"))
			f.wantOffsets(0, 1)
			want := []follow.ForwardedProducer{{Principal: "User:ANONYMOUS", ClientID: "checkout", Topic: "orders"}}
			if m := f.migration(); !slices.Equal(m.ForwardedProducers, want) || len(m.TopicsWrittenAtSource) > 0 || f.here.Follow().Figures().ForwardedBatches != 2 {
				f.t.Errorf("%+v", m)
			}
			f.source.Produce("orders", "c")
			f.until("the direct write", func(st *follow.Status) bool { return slices.Contains(st.Migration.TopicsWrittenAtSource, "orders") })
			if f.here.CreateTopic("here-own", 1, 1); !slices.Equal(f.migration().TopicsOnlyHere, []string{"here-own"}) {
				f.t.Errorf("%+v", f.migration())
			}
			f.rejected(f.here.Follow().Remove(f.ctx, "old", false), "--forward=false")
		},
	}, "a batch whose response is lost is not sent again", "a lost source", "a pause finishes the batches in flight, and no batch overtakes a rejected one",
		"the status tells forwarded writes from direct writes") {
		clustertest.RunCase(t, name, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) { play(newForwarding(t, c)) })
	}
}

func (f *following) migration() *follow.Migration {
	f.t.Helper()
	st, err := f.here.Follow().Status(f.ctx)
	f.must(err)
	return st.Migration
}

func (f *following) rejected(err error, words string) {
	f.t.Helper()
	if err == nil || !strings.Contains(err.Error(), words) {
		f.t.Fatalf("got the error %v, want %q", err, words)
	}
}

func TestForwardedBatchThatIsCompactedAway(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 1, Settings: []string{"log.cleaner.backoff.ms=100"}}, func(t *testing.T, c *clustertest.Cluster) {
		f := newForwarding(t, c, "cleanup.policy=compact", "segment.ms=100", "min.cleanable.dirty.ratio=0.01")
		first := sequencedBatch(0, "a")
		f.send(first, sequencedBatch(1, "b"))
		f.wantOffsets(0, 1)
		c.Eventually("compaction", func() error {
			f.send(sequencedBatch(-1, "later"))
			f.response()
			return clustertest.Contains(c.Read("orders", 1)[0], "later")
		})
		f.send(first) // a late retry
		f.wantOffsets(0)
	})
}

func TestPlannedLeaderChangeWaitsForForwardedBatches(t *testing.T) {
	for name, change := range quickCases(map[string]func(f *forwarding, leader int32){
		"stop": func(f *forwarding, leader int32) { f.cluster.Stop(leader) },
		"reassignment": func(f *forwarding, leader int32) {
			others := slices.DeleteFunc(f.cluster.Running(), func(id int32) bool { return id == leader })
			_, err := f.admin(f.here).AlterPartitionAssignments(f.ctx, kadm.AlterPartitionAssignmentsReq{"orders": {0: others}})
			f.must(err)
			f.cluster.Await("the new leader", func(img *metadata.Image) bool { return img.Topic("orders").Partitions[0].Leader != leader })
		},
	}, "stop") {
		clustertest.RunCase(t, name, clustertest.Options{Nodes: 3, Settings: []string{"default.replication.factor=3"}}, func(t *testing.T, c *clustertest.Cluster) {
			f := newForwarding(t, c)
			leader := func() int32 { return c.Image().Topic("orders").Partitions[0].Leader }
			f.conn = c.Dial(c.Node(leader()).Addr(""))
			f.send(sequencedBatch(-1, "a"))
			f.wantOffsets(0)
			f.fetchDelay.Store(int64(700 * time.Millisecond))
			f.send(sequencedBatch(-1, "b"))
			f.awaitSent(2)
			change(f, leader())
			f.wantOffsets(1)
			f.conn = c.Dial(c.Node(leader()).Addr(""))
			f.send(sequencedBatch(-1, "c"))
			f.wantOffsets(2)
		})
	}
}

// A direct producer needs one round trip for each window of requests. A forwarded batch may miss the mirror's fetch, and then needs two.
// Depending on the order of goroutines, a window sometimes needs more. For example, a fetch asks for only twice the last response.
// A window whose batches were forwarded or fetched one by one would need five.
func TestRoundTripsOfForwarding(t *testing.T) {
	testutil.OnlyInFull(t, "simulates a long time or much data")
	const roundTrip, windows = 20 * time.Millisecond, 5
	for _, c := range []struct {
		inFlight, batchBytes int32
		maxRoundTrips        float64
	}{{1, 16 << 10, 1}, {5, 16 << 10, 3}, {5, 1_000_000, 4}} {
		clustertest.RunCase(t, fmt.Sprint(c.inFlight, " of ", c.batchBytes), clustertest.Options{}, func(t *testing.T, cluster *clustertest.Cluster) {
			f := newForwarding(t, cluster)
			f.roundTrip.Store(int64(roundTrip))
			value, sent := strings.Repeat("x", int(c.batchBytes)), int32(0)
			var began time.Time
			for acknowledged := range c.inFlight * 2 * windows {
				if acknowledged == c.inFlight*windows { // the first half opens the connection, and lets the fetches grow
					began = time.Now()
				}
				for ; sent < acknowledged+c.inFlight; sent++ {
					f.send(sequencedBatch(sent, value))
				}
				f.wantOffsets(int64(acknowledged))
			}
			roundTrips := float64(time.Since(began)) / float64(windows*roundTrip)
			if t.Logf("%.2f round trips for each window", roundTrips); roundTrips > c.maxRoundTrips {
				t.Errorf("want at most %v", c.maxRoundTrips)
			}
		})
	}
}

func TestForwardingHasBoundedMemory(t *testing.T) {
	testutil.OnlyInFull(t, "simulates a long time or much data")
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		f := newForwarding(t, c, "max.message.bytes=100")
		f.produceDelay.Store(int64(time.Minute))
		large := sequencedBatch(-1, strings.Repeat("x", 13<<20))
		for n := range int32(5) {
			f.awaitSent(n)
			f.conn = c.Dial(f.here.Addr(""))
			f.sendAs("bulk", kmsg.NewPtrApiVersionsRequest()) // a connection's first request must be small
			readFrame(f.conn)
			f.send(large)
		}
		f.wantError(kerr.NotEnoughReplicas, "Too many batches")
		f.wantSent(4)
	})
}

func TestFirstCopyShowsItsProgress(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		f := newFollowing(t, c)
		f.tapSource("fetch.max.bytes=1024").fetchDelay.Store(int64(time.Second))
		f.source.CreateTopic("orders", 1, 1)
		producer := f.client(f.source, kgo.ProducerBatchCompression(kgo.NoCompression()))
		for range 30 {
			f.must(producer.ProduceSync(f.ctx, &kgo.Record{Topic: "orders", Value: make([]byte, 900)}).FirstErr())
		}
		f.add(follow.AddRequest{})
		f.until("half of the records, at one record a second", func(st *follow.Status) bool {
			c := st.FirstCopy
			return c != nil && c.RecordsDone == 15 && c.RecordsLeft == 15 && c.SecondsLeft >= 13 && c.SecondsLeft <= 18
		})
		f.until("the end", func(st *follow.Status) bool { return st.FirstCopy == nil && st.RecordsBehind == 0 })
	})
}

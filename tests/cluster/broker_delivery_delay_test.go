package cluster

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/gregor-broker/gregor/internal/delayed"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/node"
	"github.com/gregor-broker/gregor/replication"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

const (
	testDelay   = 20 * time.Second
	withDelay   = "delivery.delay.ms=20000"
	mostLate    = 20 * time.Millisecond
	longestPoll = 2 * time.Minute // so that only a wake-up brings a record in time
)

// delayedCluster has the topic t.
type delayedCluster struct {
	ruledCluster
	producer *kgo.Client
}

func newDelayedCluster(t *testing.T, c *clustertest.Cluster) delayedCluster {
	producer := c.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0), kgo.MetadataMinAge(10*time.Millisecond))
	return delayedCluster{ruledCluster{c, t, kadm.NewClient(producer)}, producer}
}

func runDelayed(t *testing.T, name string, o clustertest.Options, test func(*testing.T, delayedCluster)) {
	clustertest.RunCase(t, name, o, func(t *testing.T, c *clustertest.Cluster) { test(t, newDelayedCluster(t, c)) })
}

// written is a record, with the times between which the broker has appended it.
type written struct {
	value       string
	sent, acked time.Time
}

func (c delayedCluster) write(partition int32, value string) written {
	c.t.Helper()
	return c.writeWith(c.producer, &kgo.Record{Partition: partition, Value: []byte(value)})
}

func (c delayedCluster) writeWith(producer *kgo.Client, r *kgo.Record) written {
	c.t.Helper()
	sent := time.Now()
	r.Topic = "t"
	c.allows(producer.ProduceSync(c.t.Context(), r).FirstErr())
	return written{string(r.Value), sent, time.Now()}
}

// ends returns the end of partition 0 and its due offset, as ListOffsets reports them.
func (c delayedCluster) ends() (end, due int64) {
	c.t.Helper()
	req := kmsg.NewPtrListOffsetsRequest()
	req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: "t", Partitions: []kmsg.ListOffsetsRequestTopicPartition{{CurrentLeaderEpoch: -1, Timestamp: -1}}}}
	delayed.ListWaiting(&req.Topics[0].Partitions[0])
	resp, err := req.RequestWith(c.t.Context(), c.producer)
	c.allows(err)
	p := &resp.Topics[0].Partitions[0]
	c.allows(kerr.ErrorForCode(p.ErrorCode))
	due = p.Offset - delayed.StateOf(p).Waiting
	return p.Offset, due
}

// wantListed checks the latest offset of partition 0 for a client id.
func (c delayedCluster) wantListed(clientID string, want int64) {
	c.t.Helper()
	listed, err := kadm.NewClient(c.Client(kgo.ClientID(clientID))).ListEndOffsets(c.t.Context(), "t")
	c.allows(err)
	if got, _ := listed.Lookup("t", 0); got.Err != nil || got.Offset != want {
		c.t.Errorf("the latest offset for %s is %+v, want %d", clientID, got, want)
	}
}

func (c delayedCluster) wantEnds(wantEnd, wantDue int64) {
	c.t.Helper()
	if end, due := c.ends(); end != wantEnd || due != wantDue {
		c.t.Fatalf("the end is %d and the due offset %d, want %d and %d", end, due, wantEnd, wantDue)
	}
}

type arrival struct {
	*kgo.Record
	at time.Time
}

// receiver is a consumer that polls all the time.
type receiver struct {
	t        *testing.T
	arrivals chan arrival
	// fetches counts the responses to Fetch and ShareFetch, and lastFrom is the broker of the last one.
	fetches, lastFrom atomic.Int32
}

func (r *receiver) OnBrokerE2E(from kgo.BrokerMetadata, key int16, _ kgo.BrokerE2E) {
	if key == kmsg.Fetch.Int16() || key == kmsg.ShareFetch.Int16() {
		r.fetches.Add(1)
		r.lastFrom.Store(from.NodeID)
	}
}

func (c delayedCluster) receive(opts ...kgo.Opt) *receiver {
	r := &receiver{t: c.t, arrivals: make(chan arrival, 100)}
	client := c.Client(append([]kgo.Opt{
		kgo.ConsumeTopics("t"), kgo.FetchMaxWait(longestPoll), kgo.MetadataMinAge(10 * time.Millisecond), kgo.WithHooks(r),
	}, opts...)...)
	go func(ctx context.Context) {
		for ctx.Err() == nil {
			client.PollFetches(ctx).EachRecord(func(record *kgo.Record) { r.arrivals <- arrival{record, time.Now()} })
		}
	}(c.t.Context())
	return r
}

// wantBetween fails the test unless the next record has the value, and arrives between two times.
func (r *receiver) wantBetween(value string, first, last time.Time) arrival {
	r.t.Helper()
	select {
	case got := <-r.arrivals:
		if string(got.Value) != value || got.at.Before(first) || got.at.After(last.Add(mostLate)) {
			r.t.Fatalf("%q at %v, want %q from %v to %v", got.Value, got.at, value, first, last)
		}
		return got
	case <-time.After(time.Until(last) + longestPoll):
		r.t.Fatalf("%q does not arrive", value)
		return arrival{}
	}
}

func (r *receiver) wantAfter(delay time.Duration, records ...written) {
	r.t.Helper()
	for _, w := range records {
		r.wantBetween(w.value, w.sent.Add(delay), w.acked.Add(delay))
	}
}

func TestDelayedRecordsArriveWhenDue(t *testing.T) {
	old := kversion.Stable()
	old.SetMaxKeyVersion(kmsg.Fetch.Int16(), 4)
	for name, opts := range quickCases(map[string][]kgo.Opt{
		"a fetch session": nil,
		"no session":      {kgo.DisableFetchSessions()},
		"Fetch v4":        {kgo.MaxVersions(old)},
		"read_committed":  {kgo.FetchIsolationLevel(kgo.ReadCommitted())},
		"a group":         {kgo.ConsumerGroup("g"), kgo.DisableAutoCommit()},
		"a share group":   {kgo.ShareGroup("g")},
	}, "a fetch session", "read_committed") {
		runDelayed(t, name, oneBroker(), func(t *testing.T, c delayedCluster) {
			c.CreateTopic("t", 3, 1, withDelay)
			r := c.receive(opts...)
			time.Sleep(longestPoll + testDelay/2) // franz-go may begin its first fetch before it has the offsets of all partitions
			var records []written
			fetches := r.fetches.Load()
			for i := range int32(9) {
				records = append(records, c.write(i%3, fmt.Sprint(i)))
				time.Sleep(333 * time.Millisecond)
			}
			if n := r.fetches.Load() - fetches; n > 0 {
				t.Errorf("%d fetches have ended for records that wait", n)
			}
			r.wantAfter(testDelay, records...)

			time.Sleep(longestPoll + time.Second) // the session is idle, and its requests name no partition
			r.wantAfter(testDelay, c.write(1, "after a pause"))
		})
		runDelayed(t, name+" that begins at the latest offset", oneBroker(), func(t *testing.T, c delayedCluster) {
			c.CreateTopic("t", 1, 1, withDelay)
			w := c.write(0, "before the consumer")
			c.receive(append(opts, kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()))...).wantAfter(testDelay, w)
		})
	}
}

func TestDelayCountsFromTheAppend(t *testing.T) {
	runDelayed(t, "compressed again", oneBroker("log.message.timestamp.type=CreateTime"), func(t *testing.T, c delayedCluster) {
		c.CreateTopic("t", 1, 1, withDelay, "compression.type=gzip")
		r := c.receive()
		w := c.writeWith(c.producer, &kgo.Record{Value: []byte("retried"), Timestamp: time.Now().Add(-time.Hour)})
		got := r.wantBetween(w.value, w.sent.Add(testDelay), w.acked.Add(testDelay))
		if got.Attrs.TimestampType() != 1 || got.Timestamp.Before(w.sent.Truncate(time.Millisecond)) {
			t.Errorf("timestamp %v of type %d", got.Timestamp, got.Attrs.TimestampType())
		}
	})
}

func TestPartitionEndsAtTheDueOffset(t *testing.T) {
	runDelayed(t, "one broker", oneBroker(), func(t *testing.T, c delayedCluster) {
		c.CreateTopic("t", 1, 1, withDelay)
		c.write(0, "due")
		time.Sleep(testDelay + mostLate)
		c.Produce("t", "b", "c", "d")
		c.wantEnds(4, 1)
		c.wantListed("app", 1)
		c.wantListed(delayed.ReadingWaiting("app"), 4)
		c.wantListed(replication.LinkClientPrefix+"old", 4)
		for _, row := range []struct {
			clientID    string
			offset, end int64
			hasRecords  bool
		}{
			{"app", 0, 1, true},
			{"app", 1, 1, false},
			{"app", 3, 3, false},
			{"app", 4, 4, false},
			{delayed.ReadingWaiting("app"), 1, 4, true},
		} {
			req := fetchFromStart(c.Image().Topic("t"))
			req.MaxWaitMillis, req.Topics[0].Partitions[0].FetchOffset = 0, row.offset
			resp, err := req.RequestWith(t.Context(), c.Client(kgo.ClientID(row.clientID)).Broker(1))
			c.allows(err)
			p := resp.Topics[0].Partitions[0]
			if p.ErrorCode != 0 || p.HighWatermark != row.end || p.LastStableOffset != row.end || len(p.RecordBatches) > 0 != row.hasRecords {
				t.Errorf("%+v: %+v", row, p)
			}
		}
		r := c.receive(kgo.ClientID(delayed.ReadingWaiting("app")), kgo.ConsumeResetOffset(kgo.NewOffset().At(4)))
		time.Sleep(time.Second)
		r.wantAfter(0, c.write(0, "at once"))
	})
}

func TestSearchByTimeFindsNoWaitingRecord(t *testing.T) {
	runDelayed(t, "one broker", oneBroker(), func(t *testing.T, c delayedCluster) {
		c.CreateTopic("t", 1, 1, withDelay)
		c.write(0, "first")
		time.Sleep(time.Second)
		second := c.write(0, "second")
		for _, want := range []int64{0, 1} { // kadm returns the latest offset if no record is found
			listed, err := kadm.NewClient(c.producer).ListOffsetsAfterMilli(t.Context(), second.sent.UnixMilli(), "t")
			c.allows(err)
			if got, _ := listed.Lookup("t", 0); got.Err != nil || got.Offset != want {
				t.Errorf("found %+v, want offset %d", got, want)
			}
			time.Sleep(testDelay + mostLate)
		}
	})
}

// sarama reads a partition again if its committed offset is beyond the latest offset.
func TestLatestOffsetDoesNotGoBackWhenTheDelayIsRaised(t *testing.T) {
	testutil.OnlyInFull(t, "simulates a long time or much data")
	for name, setting := range map[string]string{"a delay": withDelay, "no delay": "message.timestamp.type=LogAppendTime"} {
		runDelayed(t, "from "+name, clustertest.Options{Nodes: 3}, func(t *testing.T, c delayedCluster) {
			c.CreateTopic("t", 1, 3, setting)
			c.write(0, "was due")
			time.Sleep(testDelay + mostLate)
			for _, delay := range []string{"120000", "240000"} {
				_, err := kadm.NewClient(c.producer).AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Name: "delivery.delay.ms", Value: &delay}}, "t")
				c.allows(err)
				time.Sleep(time.Second)
				c.write(0, "waits")
				c.wantListed("app", 1)
			}
			c.wantEnds(3, 0)
			c.Stop(c.Image().Topic("t").Partitions[0].Leader)
			c.wantListed("app", 1)
			time.Sleep(4 * time.Minute)
			c.wantListed("app", 3)
		})
	}
}

func TestDelayedTransactions(t *testing.T) {
	readers := map[string]kgo.Opt{"a consumer": kgo.FetchIsolationLevel(kgo.ReadCommitted()), "a share group": kgo.ShareGroup("g")}
	for name, reader := range readers {
		runDelayed(t, name, oneBroker("transaction.state.log.num.partitions=1"), func(t *testing.T, c delayedCluster) {
			c.CreateTopic("t", 1, 1, withDelay)
			_, err := (&kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
				ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "g",
				Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "share.isolation.level", Value: new("read_committed")}},
			}}}).RequestWith(t.Context(), c.producer)
			c.allows(err)
			r, producer := c.receive(reader), c.Client(kgo.TransactionalID("id"), kgo.TransactionTimeout(time.Minute), kgo.ProducerLinger(0))
			begin := func(value string) written {
				c.allows(producer.BeginTransaction())
				return c.writeWith(producer, &kgo.Record{Value: []byte(value)})
			}
			begin("aborted")
			c.allows(producer.EndTransaction(t.Context(), kgo.TryAbort))
			short := begin("short")
			c.allows(producer.EndTransaction(t.Context(), kgo.TryCommit))
			r.wantAfter(testDelay, short)

			// The marker is behind a record that waits, so the due offset does not move with the commit.
			begin("longer than the delay")
			time.Sleep(testDelay + time.Second)
			behind := c.write(0, "behind")
			time.Sleep(time.Second)
			committing := time.Now()
			c.allows(producer.EndTransaction(t.Context(), kgo.TryCommit))
			r.wantBetween("longer than the delay", committing, time.Now())
			r.wantAfter(testDelay, behind)
		})
	}
}

func TestFollowerServesOnlyDueRecords(t *testing.T) {
	testutil.OnlyInFull(t, "runs two brokers through several delays")
	options := clustertest.Options{Settings: []string{"replica.selector.class=org.apache.kafka.common.replica.RackAwareReplicaSelector"}}
	clustertest.Run(t, options, func(t *testing.T, cluster *clustertest.Cluster) {
		cluster.NodeSettings = map[int32][]string{1: {"broker.rack=a"}, 2: {"broker.rack=b"}}
		cluster.StartTogether([]int32{1, 2})
		cluster.AwaitBrokers(2)
		cluster.CreateTopicOn("t", [][]int32{{1, 2}}, withDelay, "min.insync.replicas=2")
		c := newDelayedCluster(t, cluster)
		first := c.write(0, "first")
		if took := first.acked.Sub(first.sent); took > time.Second {
			t.Errorf("the follower has copied the record after %v", took)
		}
		r := c.receive(kgo.Rack("b"))
		time.Sleep(time.Second)
		r.wantAfter(testDelay, first, c.write(0, "second"))
		r.wantAfter(testDelay, c.write(0, "third"))
		if from := r.lastFrom.Load(); from != 2 {
			t.Errorf("the consumer reads from broker %d", from)
		}
	})
}

func TestDelayOutlivesItsLeader(t *testing.T) {
	for name, row := range quickCases(map[string]struct{ oldClock, newClock, late time.Duration }{
		"equal clocks":                  {},
		"a slower clock":                {newClock: -3 * time.Second, late: 3 * time.Second},
		"after a clock that is far off": {oldClock: 24 * time.Hour, late: testDelay},
	}, "a slower clock") {
		clustertest.RunCase(t, name, clustertest.Options{}, func(t *testing.T, cluster *clustertest.Cluster) {
			cluster.Adjust = func(id int32, o *node.Options) {
				ahead := map[int32]time.Duration{2: row.oldClock, 3: row.newClock}[id]
				o.Now = func() time.Time { return time.Now().Add(ahead) }
			}
			cluster.StartTogether([]int32{1, 2, 3})
			cluster.AwaitBrokers(3)
			cluster.CreateTopicOn("t", [][]int32{{2, 3, 1}}, withDelay)
			c := newDelayedCluster(t, cluster)
			r := c.receive()
			delivered := c.write(0, "delivered")
			time.Sleep(testDelay - time.Second)
			waiting := c.write(0, "waiting")
			r.wantAfter(testDelay, delivered)

			c.Kill(2)
			c.Await("broker 3 leads", func(img *metadata.Image) bool { return img.Topic("t").Partitions[0].Leader == 3 })
			after := c.write(0, "after")
			r.wantBetween(waiting.value, waiting.sent.Add(testDelay), waiting.acked.Add(testDelay+row.late))
			r.wantBetween(after.value, after.sent.Add(testDelay), after.acked.Add(testDelay+row.late))
			r.wantAfter(testDelay, c.write(0, "later"))
		})
	}
}

func TestDelayOutlivesARestart(t *testing.T) {
	runDelayed(t, "killed", oneBroker(), func(t *testing.T, c delayedCluster) {
		c.CreateTopic("t", 1, 1, withDelay)
		w := c.write(0, "waiting")
		c.Kill(1)
		c.Start(1)
		c.receive().wantAfter(testDelay, w)
	})
}

func TestChangedDelayAppliesToWaitingRecords(t *testing.T) {
	for name, opts := range map[string][]kgo.Opt{"a consumer": nil, "a share group": {kgo.ShareGroup("g")}} {
		runDelayed(t, name, oneBroker(), func(t *testing.T, c delayedCluster) {
			c.CreateTopic("t", 1, 1, withDelay)
			r := c.receive(opts...)
			r.wantAfter(testDelay, c.write(0, "first"))
			raised := c.write(0, "raised")
			c.wantEnds(2, 1)
			c.allows(c.alter("t", "delivery.delay.ms=60000"))
			c.wantEnds(2, 0) // the consumer is ahead of the due offset now, and must get no record again
			r.wantAfter(time.Minute, raised)

			lowered := c.write(0, "lowered")
			time.Sleep(time.Second)
			c.allows(c.alter("t", "delivery.delay.ms=5000"))
			r.wantAfter(5*time.Second, lowered)

			c.write(0, "removed")
			time.Sleep(time.Second)
			removing := time.Now()
			c.allows(c.alter("t", "delivery.delay.ms"))
			r.wantBetween("removed", removing, time.Now())
			r.wantAfter(0, c.write(0, "without a delay"))
		})
	}
}

func TestRecordsFromBeforeTheDelayAreDue(t *testing.T) {
	runDelayed(t, "CreateTime", oneBroker(), func(t *testing.T, c delayedCluster) {
		c.CreateTopic("t", 1, 1)
		waiting := c.receive()
		for _, age := range []time.Duration{time.Hour, -50 * time.Minute, 0} {
			waiting.wantAfter(0, c.writeWith(c.producer, &kgo.Record{Value: []byte(age.String()), Timestamp: time.Now().Add(-age)}))
		}
		c.allows(c.alter("t", withDelay))
		w, began := c.write(0, "delayed"), time.Now()
		c.wantEnds(4, 3)
		late := c.receive()
		for _, value := range []string{"1h0m0s", "-50m0s", "0s"} {
			late.wantBetween(value, began, began.Add(time.Second))
		}
		waiting.wantAfter(testDelay, w)
		late.wantAfter(testDelay, w)
	})
}

func TestRetentionCountsFromTheDueTime(t *testing.T) {
	const delay = 2 * time.Minute
	for setting, kept := range map[string]time.Duration{"retention.ms=30000": delay + 30*time.Second, "retention.bytes=0": delay} {
		runDelayed(t, setting, oneBroker("log.retention.check.interval.ms=1000"), func(t *testing.T, c delayedCluster) {
			c.CreateTopic("t", 1, 1, fmt.Sprint("delivery.delay.ms=", delay.Milliseconds()), setting, "segment.ms=1000")
			start := func() int64 {
				listed, err := c.admin.ListStartOffsets(t.Context(), "t")
				c.allows(err)
				return listed["t"][0].Offset
			}
			first := c.write(0, "a")
			time.Sleep(time.Minute)
			c.write(0, "b")
			if time.Sleep(time.Until(first.sent.Add(kept))); start() != 0 {
				t.Fatal("the record was deleted too early")
			}
			if time.Sleep(5 * time.Second); start() != 1 {
				t.Fatalf("the log starts at %d", start())
			}
		})
	}
}

func TestDelayMustFitItsTopic(t *testing.T) {
	runDelayed(t, "settings", oneBroker(), func(t *testing.T, c delayedCluster) {
		invalid := func(err error, words string) { t.Helper(); c.fails(err, kerr.InvalidConfig, words) }
		create := func(topic string, settings ...string) error {
			configs := map[string]*string{}
			for _, setting := range settings {
				key, value, _ := strings.Cut(setting, "=")
				configs[key] = &value
			}
			return c.create(topic, 1, configs)
		}
		invalid(create("bad", "delivery.delay.ms=-1"), "at least 0")
		invalid(create("bad", "delivery.delay.ms=9223372036854775807"), "no more than 31536000000")
		c.allows(create("t", withDelay))
		for i, row := range []struct{ setting, words string }{
			{"cleanup.policy=compact", "compacted topic"},
			{"cleanup.policy=delete,compact", "compacted topic"},
			{"message.timestamp.type=CreateTime", "counts from the time of the append"},
		} {
			invalid(create("bad", withDelay, row.setting), row.words)
			invalid(c.alter("t", row.setting), row.words)
			other := fmt.Sprint("other", i)
			c.allows(create(other, row.setting, "delivery.delay.ms=0"))
			invalid(c.alter(other, withDelay), row.words)
		}
		invalid(create("bad", withDelay, "remote.storage.enable=true"), "must stay on the brokers' disks")
		invalid(c.alter("t", "remote.storage.enable=true"), "must stay on the brokers' disks")
		c.allows(create("short", withDelay, "retention.ms=30000", "cleanup.policy=delete"))
		invalid(c.alter("short", "delivery.delay.ms"), "needs retention.ms of at least 40000")
		c.allows(c.alter("short", "delivery.delay.ms=5000"))
		_, err := c.admin.FetchOffsets(t.Context(), "g")
		c.allows(err)
		invalid(c.alter("__consumer_offsets", withDelay), "internal topic")

		compactAll := func() error {
			return c.altered(c.admin.AlterBrokerConfigs(t.Context(), configChange("log.cleanup.policy=compact")))
		}
		invalid(compactAll(), "Set cleanup.policy=delete for that topic first")
		c.allows(c.alter("t", "cleanup.policy=delete"))
		c.allows(compactAll())
		invalid(create("bad", withDelay), "set cleanup.policy=delete for this topic")
		invalid(c.alter("t", "cleanup.policy"), "set cleanup.policy=delete for this topic")
	})
	runDelayed(t, "a broker's file", oneBroker(), func(t *testing.T, c delayedCluster) {
		c.CreateTopic("t", 1, 1, withDelay)
		c.Stop(1)
		c.Start(1, "log.cleanup.policy=compact,delete")
		c.write(0, "a compacted topic would reject a record without a key")
		described, err := c.admin.DescribeTopicConfigs(t.Context(), "t")
		c.allows(err)
		values := map[string]string{}
		for _, config := range described[0].Configs {
			values[config.Key] = config.MaybeValue()
		}
		if values["cleanup.policy"] != "delete" || values["message.timestamp.type"] != "LogAppendTime" {
			t.Errorf("the settings are %v", values)
		}
	})
}

package cluster

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/replication"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// quietFor writes to orders for some time, during which the doctor must not warn.
func (c doctorCluster) quietFor(d time.Duration) {
	c.t.Helper()
	producer := c.Client()
	defer producer.Close()
	for end := time.Now().Add(d); time.Now().Before(end); pass(10 * time.Second) {
		c.produce(producer, "orders", 1)
		if got := c.report(); strings.HasPrefix(got, "warning") {
			c.t.Fatal(got)
		}
	}
}

// keepPolling reads without commits until the member is closed.
func (c doctorCluster) keepPolling(member *kgo.Client) *kgo.Client {
	go func() {
		for ctx := c.t.Context(); ctx.Err() == nil; {
			if member.PollFetches(ctx).IsClientClosed() {
				return
			}
		}
	}()
	return member
}

// Kafka Streams subscribes to its repartition topics, and creates them only during its first rebalance.
func TestTopicThatIsCreatedAfterItsConsumerStarts(t *testing.T) {
	withDoctor(t, doctorNodes(1), func(t *testing.T, c doctorCluster) {
		c.keepPolling(c.member("shop"))
		c.finds("^warning unknown-topic")
		c.CreateTopic("orders", 1, 1)
		c.quietFor(30 * time.Second)
	})
}

func TestErrorsThatALinkProvokes(t *testing.T) {
	withDoctor(t, doctorNodes(1), func(t *testing.T, c doctorCluster) {
		c.CreateTopic("orders", 1, 1)
		probe := func(clientID string) {
			client := c.Client(kgo.ClientID(clientID))
			beyondTheEnd := kmsg.NewFetchRequestTopicPartition()
			beyondTheEnd.FetchOffset = 900
			fetch := kmsg.NewPtrFetchRequest()
			fetch.Topics = []kmsg.FetchRequestTopic{{TopicID: c.Image().Topic("orders").ID, Partitions: []kmsg.FetchRequestTopicPartition{beyondTheEnd}}}
			for range 4 {
				c.must(kadm.NewClient(client).Metadata(t.Context(), "__transaction_state"))
				c.must(fetch.RequestWith(t.Context(), client))
				pass(10 * time.Second)
			}
		}
		probe(replication.LinkClientPrefix + "1")
		if got := c.report(); got != "" {
			t.Errorf("with a link: %s", got)
		}
		probe("shop")
		c.finds("warning unknown-topic: .*Clients: shop at")
		c.finds("warning .*OFFSET_OUT_OF_RANGE.*Clients: shop at.*raise the topic's retention")
	})
}

func TestBatchJobThatIsThenRetired(t *testing.T) {
	testutil.OnlyInFull(t, "simulates a long time or much data")
	withDoctor(t, doctorNodes(3), func(t *testing.T, c doctorCluster) {
		c.CreateTopic("orders", 1, 3, "retention.ms=300000")
		for range 5 {
			c.quietFor(30 * time.Second)
			job := c.member("job")
			c.consume(job, 3)
			job.Close()
		}
		c.quietFor(5 * time.Minute)
		c.finds("note group-no-members", "note group-retention")
	})
}

func TestDeploymentsOfMembersWithOneClientID(t *testing.T) {
	testutil.OnlyInFull(t, "replaces each member of a group three times")
	for _, static := range []bool{false, true} {
		t.Run(fmt.Sprint("static=", static), func(t *testing.T) {
			withDoctor(t, doctorNodes(1), func(t *testing.T, c doctorCluster) {
				c.CreateTopic("orders", 4, 1)
				members := make([]*kgo.Client, 4)
				for range 4 {
					for i, old := range members {
						if old != nil {
							old.Close()
						}
						var opts []kgo.Opt
						if static {
							opts = append(opts, kgo.InstanceID(fmt.Sprint("pod-", i)))
						}
						members[i] = c.member("rdkafka", opts...)
						c.quietFor(10 * time.Second)
					}
				}
			})
		})
	}
}

func TestSinkThatCommitsRarely(t *testing.T) {
	testutil.OnlyInFull(t, "simulates a long time or much data")
	withDoctor(t, doctorNodes(1), func(t *testing.T, c doctorCluster) {
		c.CreateTopic("orders", 1, 1)
		c.Produce("orders", "first")
		sink := c.member("sink")
		c.consume(sink, 1)
		c.keepPolling(sink)
		c.quietFor(12 * time.Minute)
		c.finds("^note group-stuck")
		c.finds("^warning group-stuck: .* for 15m")
	})
}

func TestReaderOfAPurgedTopic(t *testing.T) {
	withDoctor(t, doctorNodes(1), func(t *testing.T, c doctorCluster) {
		c.CreateTopic("orders", 1, 1)
		c.produce(c.Client(), "orders", 5)
		c.consume(c.member("reader"), 1)
		c.must(c.admin().DeleteRecords(t.Context(), kadm.Offsets{"orders": {0: {At: 5}}}))
		c.finds("^note group-retention: .*A client has deleted records")
	})
}

// Some libraries commit the offset of the last processed record instead of the next one, so their lag never falls below 1.
func TestConsumerThatCommitsOneOffsetLess(t *testing.T) {
	testutil.OnlyInFull(t, "simulates most of a topic's retention")
	withDoctor(t, doctorNodes(1), func(t *testing.T, c doctorCluster) {
		c.CreateTopic("orders", 2, 1, "retention.ms=600000")
		producer := c.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
		member := c.keepPolling(c.member("reader"))
		write := func(partition int32) *kgo.Record {
			record := &kgo.Record{Topic: "orders", Partition: partition}
			c.must(producer.ProduceSync(t.Context(), record).First())
			pass(20 * time.Second)
			return record
		}
		process := func(partition int32) {
			record := write(partition)
			if got := c.report(); strings.HasPrefix(got, "warning") {
				t.Fatal(got)
			}
			record.Offset--
			c.must(nil, member.CommitRecords(t.Context(), record))
		}
		const busy, quiet = 0, 1
		process(quiet)
		for range 25 { // beyond 80% of retention.ms
			process(busy)
		}
		process(quiet)
	})
}

func TestProducerWhoseRetrySucceeds(t *testing.T) {
	withDoctor(t, doctorNodes(1, "testing.enable=true"), func(t *testing.T, c doctorCluster) {
		c.CreateTopic("orders", 1, 1)
		const fault = `{"api":"Produce","error":"NOT_ENOUGH_REPLICAS","times":1}`
		for _, severity := range []string{"note", "note", "warning"} {
			if status, text := c.Node(1).Do(http.MethodPost, "/test/faults", fault); status != http.StatusCreated {
				t.Fatal(status, text)
			}
			c.produce(c.Client(), "orders", 1)
			if got := c.report(); !strings.Contains(got, severity+" client-error: Requests fail with NOT_ENOUGH_REPLICAS") {
				t.Fatalf("want a %s, got: %s", severity, got)
			}
			pass(5 * time.Second)
		}
	})
}

// A Kafka Connect worker rejoins its group for each change of a connector.
func TestWorkerThatRejoins(t *testing.T) {
	withDoctor(t, doctorNodes(1), func(t *testing.T, c doctorCluster) {
		c.CreateTopic("orders", 1, 1)
		keepRejoining := func(member *kgo.Client) {
			for range 8 {
				pass(10 * time.Second)
				member.ForceRebalance()
			}
		}
		keepRejoining(c.Client(kgo.ConsumerGroup("workers"), kgo.GroupProtocol("connect"), kgo.ConsumeTopics("orders")))
		if got := c.report(); got != "" {
			t.Errorf("with a worker: %s", got)
		}
		keepRejoining(c.member("consumer"))
		c.finds("^warning group-rebalancing: Group billing keeps rebalancing")
	})
}

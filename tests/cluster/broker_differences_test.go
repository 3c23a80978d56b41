package cluster

import (
	"context"
	"errors"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/tests/kit/clustertest"
)

// These tests run franz-go's consumers against the deliberate differences that docs/compatibility.md lists.

// application is a franz-go client in a process that can be killed.
type application struct {
	*kgo.Client
	t *testing.T
	// kill closes the client's connections, and lets it open no others. So the client does not leave its group.
	kill func()
}

func startApplication(t *testing.T, c *clustertest.Cluster, opts ...kgo.Opt) *application {
	alive, kill := context.WithCancel(context.Background())
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		if alive.Err() != nil {
			return nil, errors.New("the application was killed")
		}
		conn, err := c.Network.Host("192.0.2.100").DialContext(ctx, network, address)
		if err == nil {
			context.AfterFunc(alive, func() { _ = conn.Close() })
		}
		return conn, err
	}
	return &application{Client: c.Client(append(opts, kgo.Dialer(dial))...), t: t, kill: kill}
}

// startMember starts a member of the consumer group g. Without options, it uses the classic protocol and the cooperative assignor.
func startMember(t *testing.T, c *clustertest.Cluster, opts ...kgo.Opt) *application {
	return startApplication(t, c, append(opts, kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t"), kgo.DisableAutoCommit())...)
}

// wantValues fails the test unless the next records have these values, in any order, and arrive within the limit of simulated time.
func (a *application) wantValues(limit time.Duration, want ...string) {
	a.t.Helper()
	ctx, cancel := context.WithTimeout(a.t.Context(), limit)
	defer cancel()
	var got []string
	for len(got) < len(want) {
		fetches := a.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			a.t.Fatalf("read %q, want %q: %v", got, want, err)
		}
		fetches.EachRecord(func(r *kgo.Record) { got = append(got, string(r.Value)) })
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		a.t.Fatalf("read %q, want %q", got, want)
	}
}

func (a *application) commit() {
	a.t.Helper()
	if err := a.CommitUncommittedOffsets(a.t.Context()); err != nil {
		a.t.Fatal(err)
	}
}

func writeTo(t *testing.T, c *clustertest.Cluster, partition int32, value string) {
	t.Helper()
	producer := c.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err := producer.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Partition: partition, Value: []byte(value)}).FirstErr(); err != nil {
		t.Fatal(err)
	}
}

func oneBroker(settings ...string) clustertest.Options {
	return clustertest.Options{Nodes: 1, Settings: append(settings, "offsets.topic.num.partitions=1", "share.coordinator.state.topic.num.partitions=1")}
}

// beforeSessionTimeout is far below the session timeout of 45 s, for which Kafka keeps a killed member.
const beforeSessionTimeout = 15 * time.Second

func TestRestartedConsumerResumesAtOnce(t *testing.T) {
	for name, opts := range map[string][]kgo.Opt{
		"classic":         nil,
		"consumer":        {kgo.ServerSideBalancer()},
		"static consumer": {kgo.ServerSideBalancer(), kgo.InstanceID("a")},
	} {
		clustertest.RunCase(t, name, oneBroker(), func(t *testing.T, c *clustertest.Cluster) {
			c.CreateTopic("t", 2, 1)
			writeTo(t, c, 0, "a")
			first := startMember(t, c, opts...)
			first.wantValues(time.Minute, "a")
			first.commit()
			first.kill()
			writeTo(t, c, 0, "b")
			writeTo(t, c, 1, "c")
			time.Sleep(time.Second) // simulated time, in which the process starts again
			startMember(t, c, opts...).wantValues(beforeSessionTimeout, "b", "c")
		})
	}
}

func TestConsumerResumesAtAnOldCommitAfterAShortStop(t *testing.T) {
	options := oneBroker("offsets.retention.minutes=1", "offsets.retention.check.interval.ms=1000")
	clustertest.Run(t, options, func(t *testing.T, c *clustertest.Cluster) {
		c.CreateTopic("t", 1, 1)
		c.Produce("t", "a")
		first := startMember(t, c, kgo.ServerSideBalancer())
		first.wantValues(time.Minute, "a")
		first.commit()
		time.Sleep(2 * time.Minute) // simulated time, in which the commit becomes older than the retention
		first.Close()
		time.Sleep(30 * time.Second) // simulated time, in which the group is empty
		c.Produce("t", "b")
		startMember(t, c, kgo.ServerSideBalancer()).wantValues(time.Minute, "b")
	})
}

func TestStaticConsumerThatChangesItsProtocolGetsUnassignedPartitions(t *testing.T) {
	clustertest.Run(t, oneBroker(), func(t *testing.T, c *clustertest.Cluster) {
		c.CreateTopic("t", 1, 1)
		c.Produce("t", "a")
		classic := startMember(t, c, kgo.InstanceID("a"))
		classic.wantValues(time.Minute, "a")
		classic.commit()
		classic.Close() // a static member does not leave its group
		grown, err := kadm.NewClient(c.Client()).UpdatePartitions(t.Context(), 2, "t")
		if err = errors.Join(err, grown.Error()); err != nil {
			t.Fatal(err)
		}
		writeTo(t, c, 1, "b")
		startMember(t, c, kgo.InstanceID("a"), kgo.ServerSideBalancer()).wantValues(beforeSessionTimeout, "b")
	})
}

func TestStaticConsumerRestartsDuringACooperativeRebalance(t *testing.T) {
	clustertest.Run(t, oneBroker(), func(t *testing.T, c *clustertest.Cluster) {
		c.CreateTopic("t", 2, 1)
		c.Produce("t", "a")
		// The first member is killed while it gives up a partition, and so never asks for the second round.
		revoking := make(chan int32, 1)
		first := startMember(t, c, kgo.InstanceID("a"), kgo.OnPartitionsRevoked(func(_ context.Context, _ *kgo.Client, revoked map[string][]int32) {
			if len(revoked["t"]) == 1 && t.Context().Err() == nil {
				revoking <- revoked["t"][0]
				<-t.Context().Done()
			}
		}))
		first.wantValues(time.Minute, "a")
		first.commit()
		second := startMember(t, c, kgo.InstanceID("b"))
		revoked := <-revoking
		first.kill()
		writeTo(t, c, revoked, "b")
		startMember(t, c, kgo.InstanceID("a"))
		second.wantValues(beforeSessionTimeout, "b")
	})
}

func TestConsumerWithABacklogDoesNotWaitForFetchMinBytes(t *testing.T) {
	const wait = 5 * time.Second
	clustertest.Run(t, oneBroker(), func(t *testing.T, c *clustertest.Cluster) {
		c.CreateTopic("t", 1, 1)
		c.Produce("t", "a", "b", "c")
		consumer := startApplication(t, c, kgo.ConsumeTopics("t"), kgo.FetchMinBytes(1000), kgo.FetchMaxPartitionBytes(1), kgo.FetchMaxWait(wait))
		consumer.wantValues(wait/2, "a", "b")
		consumer.wantValues(2*wait, "c")
	})
}

func startShareMember(t *testing.T, c *clustertest.Cluster, topic string) *application {
	resp, err := (&kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "g",
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "share.auto.offset.reset", Value: new("earliest")}},
	}}}).RequestWith(t.Context(), c.Client())
	if err != nil || resp.Resources[0].ErrorCode != 0 {
		t.Fatalf("%+v, %v", resp, err)
	}
	return startApplication(t, c, kgo.ShareGroup("g"), kgo.ConsumeTopics(topic))
}

func TestShareConsumerThatJoinsRightAfterAnotherStartsEarly(t *testing.T) {
	const beforeNextHeartbeat = 10 * time.Second
	options := oneBroker("group.share.heartbeat.interval.ms=15000", "group.share.assignment.interval.ms=5000")
	clustertest.Run(t, options, func(t *testing.T, c *clustertest.Cluster) {
		c.CreateTopic("orders", 1, 1)
		c.Produce("orders", "a")
		// The first member makes the group initialize its partition. The assignment for the second member begins the assignment interval.
		for _, id := range []string{"first", "second"} {
			joinAs(t, c, "share", id)
			time.Sleep(time.Second) // simulated time
		}
		startShareMember(t, c, "orders").wantValues(beforeNextHeartbeat, "a")
	})
}

func TestShareConsumerContinuesBehindALoneMarker(t *testing.T) {
	clustertest.Run(t, oneBroker("transaction.state.log.num.partitions=1"), func(t *testing.T, c *clustertest.Cluster) {
		c.CreateTopic("t", 1, 1)
		consumer := startShareMember(t, c, "t")
		producer := c.Client(kgo.TransactionalID("p"), kgo.DefaultProduceTopic("t"))
		for _, value := range []string{"a", "b"} {
			if err := errors.Join(producer.BeginTransaction(), producer.ProduceSync(t.Context(), kgo.StringRecord(value)).FirstErr()); err != nil {
				t.Fatal(err)
			}
			consumer.wantValues(time.Minute, value)
			if err := producer.EndTransaction(t.Context(), kgo.TryCommit); err != nil {
				t.Fatal(err)
			}
			// The consumer polls while only the marker is left to read.
			idle, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			fetches := consumer.PollFetches(idle)
			cancel()
			if !errors.Is(fetches.Err(), context.DeadlineExceeded) {
				t.Fatalf("the marker gave the application %d records and the error %v", fetches.NumRecords(), fetches.Err())
			}
		}
	})
}

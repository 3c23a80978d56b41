package brokertest_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/brokertest"
)

// These are the six tests of docs/fault-injection.md: what applications have to survive and
// could not try with a broker that always works.

func client(t *testing.T, b *brokertest.Broker, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	c, err := kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(b.Addr()), kgo.ProducerLinger(0)}, opts...)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

func soon(t *testing.T) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	return ctx
}

// TestCommitFailsAfterProcessing has a member lose its group between the work and the
// commit: the next one gets the same record.
func TestCommitFailsAfterProcessing(t *testing.T) {
	t.Parallel()
	b := brokertest.Start(t)
	b.CreateTopic("orders", 1)
	ctx := soon(t)
	if err := client(t, b).ProduceSync(ctx, &kgo.Record{Topic: "orders", Value: []byte("one")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	fault := b.Inject(brokertest.Fault{API: "OffsetCommit", Group: "clerks", Error: "UNKNOWN_MEMBER_ID", Times: 1})
	processed := 0
	for _, wantErr := range []error{kerr.UnknownMemberID, nil} {
		c := client(t, b, kgo.ConsumerGroup("clerks"), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit(), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
		records := c.PollRecords(ctx, 1).Records()
		processed += len(records)
		if err := c.CommitRecords(ctx, records...); !errors.Is(err, wantErr) {
			t.Errorf("commit: %v, want %v", err, wantErr)
		}
		c.Close()
	}
	if processed != 2 || fault.Hits() != 1 {
		t.Errorf("processed %d times, %d commits failed", processed, fault.Hits())
	}
}

// TestFencedProducer has a producer learn at its commit that another took its place.
func TestFencedProducer(t *testing.T) {
	t.Parallel()
	b := brokertest.Start(t)
	b.CreateTopic("payments", 1)
	b.Inject(brokertest.Fault{API: "EndTxn", TransactionalID: "cashier", Error: "PRODUCER_FENCED"})
	ctx := soon(t)
	c := client(t, b, kgo.TransactionalID("cashier"))
	if err := c.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	if err := c.ProduceSync(ctx, &kgo.Record{Topic: "payments", Value: []byte("10")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	if err := c.EndTransaction(ctx, kgo.TryCommit); !errors.Is(err, kerr.ProducerFenced) {
		t.Errorf("commit: %v", err)
	}
}

// TestLeaderMoves has the leader change between two records.
func TestLeaderMoves(t *testing.T) {
	t.Parallel()
	brokers := brokertest.StartCluster(t, 3)
	b := brokers[0]
	b.CreateTopic("orders", 1)
	c, ctx := client(t, b), soon(t)
	for i := range 6 {
		b.MoveLeader("orders", 0, int32(i%3)+1)
		r, err := c.ProduceSync(ctx, &kgo.Record{Topic: "orders", Value: []byte{byte(i)}}).First()
		if err != nil || r.Offset != int64(i) {
			t.Fatalf("record %d: offset %d, %v", i, r.Offset, err)
		}
	}
}

// TestSlowBroker has the broker answer later than the application wants to wait.
func TestSlowBroker(t *testing.T) {
	t.Parallel()
	b := brokertest.Start(t)
	b.CreateTopic("orders", 1)
	c, ctx := client(t, b), soon(t)
	slow := b.Inject(brokertest.Fault{API: "Produce", Topic: "orders", Delay: time.Hour})
	stored := make(chan error, 1)
	c.Produce(ctx, &kgo.Record{Topic: "orders", Value: []byte("late")}, func(_ *kgo.Record, err error) { stored <- err })
	select {
	case err := <-stored:
		t.Errorf("it was not slow: %v", err)
	case <-time.After(100 * time.Millisecond): // here an application tells its user to be patient
	}
	slow.Remove()
	if err := <-stored; err != nil || slow.Hits() != 0 {
		t.Errorf("%v, %d hits of a rule that is gone", err, slow.Hits())
	}
}

// TestPoisonRecord has one partition answer that it is damaged, and the other go on.
func TestPoisonRecord(t *testing.T) {
	t.Parallel()
	b := brokertest.Start(t)
	b.CreateTopic("orders", 2)
	ctx := soon(t)
	producer := client(t, b, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	for p := range int32(2) {
		if err := producer.ProduceSync(ctx, &kgo.Record{Topic: "orders", Partition: p, Value: []byte("x")}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	b.Inject(brokertest.Fault{API: "Fetch", Topic: "orders", Partition: new(int32(1)), Error: "CORRUPT_MESSAGE"})
	c := client(t, b, kgo.KeepRetryableFetchErrors(), kgo.ConsumeTopics("orders"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	good, bad := 0, 0
	for good == 0 || bad == 0 {
		fetches := c.PollFetches(ctx)
		if ctx.Err() != nil {
			t.Fatalf("%d good, %d bad", good, bad)
		}
		fetches.EachError(func(_ string, p int32, err error) {
			if p != 1 || !errors.Is(err, kerr.CorruptMessage) {
				t.Errorf("partition %d: %v", p, err)
			}
			bad++
		})
		fetches.EachRecord(func(r *kgo.Record) {
			if r.Partition != 0 {
				t.Errorf("a record of partition %d", r.Partition)
			}
			good++
		})
	}
}

// TestLostAnswer has the broker store a record and the client not hear of it.
func TestLostAnswer(t *testing.T) {
	t.Parallel()
	b := brokertest.Start(t)
	b.CreateTopic("orders", 1)
	lost := b.Inject(brokertest.Fault{API: "Produce", Close: true, Late: true, Times: 1})
	c, ctx := client(t, b), soon(t)
	for want := range int64(2) {
		r, err := c.ProduceSync(ctx, &kgo.Record{Topic: "orders", Value: []byte("once")}).First()
		if err != nil || r.Offset != want {
			t.Errorf("offset %d, want %d, %v", r.Offset, want, err)
		}
	}
	if lost.Hits() != 1 {
		t.Errorf("%d answers were lost", lost.Hits())
	}
}

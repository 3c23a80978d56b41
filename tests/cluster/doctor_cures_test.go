package cluster

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/gregor-broker/gregor/doctor/diagnosis"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

func TestAbandonedGroupsHideNoStoppedApplication(t *testing.T) {
	withDoctor(t, doctorNodes(1), func(t *testing.T, c doctorCluster) {
		c.CreateTopic("orders", 1, 1)
		c.produce(c.Client(), "orders", 9)
		admin := c.admin()
		for i := range 25 {
			c.must(nil, admin.CommitAllOffsets(t.Context(), fmt.Sprint("cache-", i), kadm.Offsets{"orders": {0: {At: 8}}}))
		}
		c.must(nil, admin.CommitAllOffsets(t.Context(), "payments", kadm.Offsets{"orders": {0: {At: 1}}}))
		c.finds("^note group-no-members: Group payments has no members, and a lag of 8")
		var r diagnosis.Report
		c.Get(1, diagnosis.ReportPath, &r)
		if blocks := diagnosis.Blocks(r.Findings()); len(r.Notes) != 11 || len(blocks) != 2 || blocks[1].Cause().SimilarCount() != 24 {
			t.Errorf("%d notes in the blocks %+v", len(r.Notes), blocks)
		}
	})
}

func TestConsumerSkipsWhatRetentionHasLeft(t *testing.T) {
	withDoctor(t, doctorNodes(1), func(t *testing.T, c doctorCluster) {
		c.CreateTopic("orders", 1, 1)
		c.produce(c.Client(), "orders", 20)
		admin := c.admin()
		c.must(nil, admin.CommitAllOffsets(t.Context(), "billing", kadm.Offsets{"orders": {0: {At: 1}}}))
		c.must(admin.DeleteRecords(t.Context(), kadm.Offsets{"orders": {0: {At: 5}}}))
		pass(15 * time.Minute)
		c.must(nil, admin.CommitAllOffsets(t.Context(), "billing", kadm.Offsets{"orders": {0: {At: 20}}}))
		c.finds("removed 4 unread offsets.*skipped 15 offsets.*auto.offset.reset=latest.*gregor group reset --to start --topic=orders billing")
	})
}

func TestRejectedPurgeIsANote(t *testing.T) {
	withDoctor(t, doctorNodes(1), func(t *testing.T, c doctorCluster) {
		c.CreateTopic("orders", 1, 1)
		c.must(c.admin().DeleteRecords(t.Context(), kadm.Offsets{"orders": {0: {At: 5}}}))
		c.finds(`^note client-error: A purge was rejected: OFFSET_OUT_OF_RANGE \(topic orders\) \| 1 time on broker 1, 0s ago.*\n$`)
	})
}

func TestDeletedTopicComesBack(t *testing.T) {
	withDoctor(t, doctorNodes(3, "default.replication.factor=3"), func(t *testing.T, c doctorCluster) {
		c.CreateTopic("prices", 12, 3, "cleanup.policy=compact")
		c.must(c.admin().DeleteTopic(t.Context(), "prices"))
		pass(time.Second) // until all brokers know
		producer := c.Client(kgo.ClientID("shop"), kgo.AllowAutoTopicCreation())
		c.produce(producer, "prices", 1)
		c.produce(producer, "carts", 1)
		c.finds(`note recreated-topic: A deleted topic came back .*prices.*1 partition.*shop at.*\n$`)
		producer.Close()
		c.must(c.admin().DeleteTopic(t.Context(), "prices"))
		pass(time.Second) // until all brokers know
		c.CreateTopic("prices", 12, 3, "cleanup.policy=compact")
		if got := c.report(); got != "" {
			t.Errorf("after the repair: %s", got)
		}
	})
}

func TestTimeoutExplainsAFencedProducer(t *testing.T) {
	withDoctor(t, doctorNodes(1), func(t *testing.T, c doctorCluster) {
		c.CreateTopic("orders", 1, 1)
		for range 3 {
			producer := c.Client(kgo.ClientID("exporter"), kgo.TransactionalID("export"), kgo.TransactionTimeout(3*time.Second))
			c.must(nil, producer.BeginTransaction())
			c.produce(producer, "orders", 1)
			pass(30 * time.Second)
			if producer.EndTransaction(t.Context(), kgo.TryCommit) == nil {
				t.Fatal("the transaction did not time out")
			}
		}
		c.finds(`^warning client-error: .*TRANSACTION_TIMED_OUT.*Commit sooner`, `PRODUCER_FENCED.*exporter at.*Commit sooner.*\n$`)
		c.showsOnly("exporter", "TRANSACTION_TIMED_OUT")
		const client = "Clients: exporter at "
		if cause := c.blocks()[0].Cause(); !strings.Contains(cause.Brief, client) || !strings.Contains(cause.Detail, client) || cause.SimilarCount() > 0 {
			t.Errorf("want the client, and no similar finding, got %+v", cause)
		}
	})
}

func TestFindingsNameTheRejectedValues(t *testing.T) {
	withDoctor(t, withAuthorizer(), func(t *testing.T, c doctorCluster) {
		c.CreateTopic("orders", 1, 1)
		c.member("hasty", kgo.SessionTimeout(4*time.Second))
		c.finds(`session.timeout.ms is 4000, and the brokers allow 6000 to 1800000 \|`)
		if c.Client(kgo.TransactionalID("job"), kgo.TransactionTimeout(time.Hour)).BeginTransaction() == nil {
			t.Error("the timeout was accepted")
		}
		c.finds(`transaction.timeout.ms is 3600000, and the brokers allow up to 900000 \|`)
		c.Client().ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Timestamp: time.Now().Add(3 * time.Hour)})
		c.finds(`Message: the timestamp \d+ is \S+, and arrived at`)

		c.allow(kadm.NewACLs().Clusters(), "User:ANONYMOUS", kadm.OpDescribe)
		c.finds(`session.timeout.ms is 4000 \|`, `transaction.timeout.ms is 3600000 \|`)
	})
}

func TestProducerThatFlushesEachRecord(t *testing.T) {
	testutil.OnlyInFull(t, "sends 2,500 produce requests")
	withDoctor(t, doctorNodes(1), func(t *testing.T, c doctorCluster) {
		c.CreateTopic("orders", 1, 1)
		producer := c.Client(kgo.ClientID("shop"), kgo.ProducerLinger(0))
		for range 2500 {
			c.produce(producer, "orders", 1)
			pass(8 * time.Millisecond)
		}
		c.finds("^note client-load: The application shop hardly batches.*Do not flush")
	})
}

func TestOnlyMemberRestartsAtOneRecord(t *testing.T) {
	withDoctor(t, doctorNodes(1), func(t *testing.T, c doctorCluster) {
		c.CreateTopic("orders", 1, 1)
		c.produce(c.Client(), "orders", 5)
		member := c.member("reader")
		c.consume(member, 1)
		for range 15 {
			member.Close()
			member = c.member("reader")
			pass(12 * time.Second)
		}
		c.finds("^warning group-stuck: .*at offset 1 of orders-0.*probably fails at that record.*#a-record-that-crashes-each-consumer",
			"warning group-rebalancing: .*look at the record")
		member.Close()
		if got := c.report(); !strings.HasPrefix(got, "warning group-stuck") {
			t.Errorf("between two starts: %s", got)
		}
	})
}

func TestLatePollsExplainAStuckGroup(t *testing.T) {
	withDoctor(t, doctorNodes(1), func(t *testing.T, c doctorCluster) {
		c.CreateTopic("orders", 1, 1)
		c.produce(c.Client(), "orders", 5)
		withoutReason := kversion.Stable() // as kafka-python leaves its group
		withoutReason.SetMaxKeyVersion(kmsg.LeaveGroup.Int16(), 4)
		join := func() *kgo.Client {
			return c.member("reader", kgo.MaxVersions(withoutReason), kgo.RebalanceTimeout(10*time.Second))
		}
		member := join()
		c.consume(member, 1)
		for range 12 {
			pass(15 * time.Second)
			member.Close()
			member = join()
		}
		c.finds("^warning group-rebalancing: .*take fewer records", "warning group-stuck: .*take fewer records")
		if got := c.report(); strings.Contains(got, "skip") || strings.Contains(got, "probably fails") {
			t.Errorf("the record is blamed: %s", got)
		}
	})
}

// blocks returns the findings as the command and the console group them.
func (c doctorCluster) blocks() []diagnosis.Block {
	var r diagnosis.Report
	c.Get(1, diagnosis.ReportPath, &r)
	return diagnosis.Blocks(r.Findings())
}

// showsOnly expects one block with one entry.
func (c doctorCluster) showsOnly(application, kind string) {
	c.t.Helper()
	if blocks := c.blocks(); len(blocks) != 1 || len(blocks[0].Entries) != 1 || blocks[0].Name != application || blocks[0].Cause().Kind != kind {
		c.t.Errorf("want only %s for %q, got %+v", kind, application, blocks)
	}
}

func (c doctorCluster) leaveTransactionOpen(topic string) {
	producer := c.Client(kgo.ClientID("ledger"), kgo.TransactionalID("tx-7"), kgo.TransactionTimeout(10*time.Minute))
	c.must(nil, producer.BeginTransaction())
	c.produce(producer, topic, 3)
}

func TestGroupWaitsForAnOpenTransaction(t *testing.T) {
	testutil.OnlyInFull(t, "simulates a long time or much data")
	withDoctor(t, doctorNodes(3), func(t *testing.T, c doctorCluster) {
		c.CreateTopic("orders", 1, 3)
		c.Produce("orders", "a")
		c.consume(c.member("auditor", kgo.FetchIsolationLevel(kgo.ReadCommitted())), 1)
		c.leaveTransactionOpen("orders")
		c.finds("^warning open-transaction", "group-stuck")
		blocks := c.blocks()
		if len(blocks) != 1 || blocks[0].Name != "ledger" || len(blocks[0].Entries) != 2 {
			t.Fatalf("want one block with both findings, got %+v", blocks)
		}
		if cause, stuck := blocks[0].Cause(), blocks[0].Entries[1]; cause.Check != "open-transaction" || stuck.Cure != cause.Cure {
			t.Errorf("the cause is %+v, and the group's cure is %q", cause, stuck.Cure)
		}
	})
}

func TestAbortedRecordsBeforeAnOpenTransaction(t *testing.T) {
	for name, between := range quickCases(map[string]struct {
		// ends has the transactions between the group's offset and the open one. All have one producer.
		ends   []kgo.TransactionEndTry
		plain  bool
		blocks int
	}{
		"only aborted records":       {ends: []kgo.TransactionEndTry{kgo.TryAbort, kgo.TryAbort}, blocks: 1},
		"a committed transaction":    {ends: []kgo.TransactionEndTry{kgo.TryAbort, kgo.TryCommit, kgo.TryAbort}, blocks: 2},
		"a non-transactional record": {ends: []kgo.TransactionEndTry{kgo.TryAbort}, plain: true, blocks: 2},
	}, "a committed transaction") {
		t.Run(name, func(t *testing.T) {
			withDoctor(t, doctorNodes(1), func(t *testing.T, c doctorCluster) {
				c.CreateTopic("orders", 1, 1)
				c.Produce("orders", "a")
				c.consume(c.member("auditor", kgo.FetchIsolationLevel(kgo.ReadCommitted())), 1)
				producer := c.Client(kgo.TransactionalID("earlier"))
				for _, end := range between.ends {
					c.must(nil, producer.BeginTransaction())
					c.produce(producer, "orders", 100)
					if between.plain {
						c.Produce("orders", "b")
					}
					c.must(nil, producer.EndTransaction(t.Context(), end))
				}
				c.leaveTransactionOpen("orders")
				c.finds("^warning open-transaction", "group-stuck")
				if blocks := c.blocks(); len(blocks) != between.blocks {
					t.Errorf("want %d blocks, got %+v", between.blocks, blocks)
				}
			})
		})
	}
}

func TestOpenTransactionExplainsNoGroupThatIsStuckElsewhere(t *testing.T) {
	for name, committed := range quickCases(map[string]int{"before": 1, "after": 3}, "before") {
		t.Run(name, func(t *testing.T) {
			withDoctor(t, doctorNodes(1), func(t *testing.T, c doctorCluster) {
				c.CreateTopic("orders", 1, 1)
				c.Produce("orders", "a", "b")
				c.leaveTransactionOpen("orders")
				c.consume(c.member("auditor"), committed)
				c.finds("^warning open-transaction", `group-stuck: .*\| Read the consumer's log`)
				if blocks := c.blocks(); len(blocks) != 2 {
					t.Errorf("want a block for each application, got %+v", blocks)
				}
			})
		})
	}
}

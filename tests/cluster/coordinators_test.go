package cluster

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/memstore"
	"github.com/gregor-broker/gregor/node"
	"github.com/gregor-broker/gregor/storage/vfs"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/transcript"
)

func wantMetrics(t *testing.T, n *clustertest.Node, want map[string]string) {
	t.Helper()
	got := clustertest.Scrape(t, n)
	for name, w := range want {
		if got[name] != w {
			t.Errorf("%s is %q, want %q", name, got[name], w)
		}
	}
}

// A transaction that its coordinator does not know of hangs. That is told once
// it lasts for longer than any transaction may, and five minutes (KIP-664).
func TestLateTransactionsAreTold(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		var ahead atomic.Int64
		n := c.StandaloneWith(node.Options{Store: memstore.New(), FS: vfs.NewMem(), Now: func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }},
			"http.address=127.0.0.1:0", "transaction.state.log.num.partitions=1", "offsets.topic.num.partitions=1",
			"transaction.partition.verification.enable=false", "transaction.max.timeout.ms=600000",
			"transaction.abort.timed.out.transaction.cleanup.interval.ms=3600000") // or the broker may end it first
		n.AwaitLoaded()
		s := clustertest.NewTranscript(t, n)
		s.Topics("a")
		id := "x"
		p := s.Init(5, id, 60000, transcript.Nobody)
		s.Produce(11, &id, p, 0, true, "a:0")
		s.Last(`produce v11 "x" P0/0 sequence 0: a-0 NONE at 0`)
		late := func(want string) {
			t.Helper()
			wantMetrics(t, n, map[string]string{"partitions_with_late_transactions": want, "producer_ids": "1"})
		}
		late("0")
		ahead.Store(int64(14 * time.Minute))
		late("0")
		ahead.Store(int64(15*time.Minute + time.Second))
		late("1")
		s.Markers(1, p, false, 0, 0, "a:0") // what kafka-transactions.sh abort does
		late("0")
	})
}

func TestCoordinatorMetrics(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		n := c.Standalone(
			"http.address=127.0.0.1:0", "transaction.state.log.num.partitions=3", "offsets.topic.num.partitions=2")
		s := clustertest.NewTranscript(t, n)
		s.Topics("a")
		n.AwaitLoaded()
		id, other, unknown := "x", "y", "unknown"
		p := s.Init(5, id, 60000, transcript.Nobody)
		s.Produce(12, &id, p, 0, true, "a:0")
		s.CommitOffset(5, id, p, "g", -1, "a:0")
		p = s.End(5, id, p, true)
		s.Produce(12, &id, p, 0, true, "a:0")
		s.Init(5, id, 60000, transcript.Nobody) // fences, and aborts what is open
		q := s.Init(5, other, 60000, transcript.Nobody)
		s.Produce(12, &other, q, 0, true, "a:0")
		s.Produce(11, &unknown, q, 0, true, "a:1")
		clustertest.TrueWithin(t, 20*time.Second, "the markers are written", func() bool { return n.Markers.Pending() == 0 })
		wantMetrics(t, n, map[string]string{
			`group_coordinator_partitions{state="active"}`:        "2",
			`group_coordinator_partitions{state="loading"}`:       "0",
			`group_coordinator_partitions{state="failed"}`:        "0",
			`transaction_coordinator_partitions{state="active"}`:  "3",
			`transaction_coordinator_partitions{state="loading"}`: "0",
			`transaction_coordinator_partitions{state="failed"}`:  "0",
			`group_offsets`:                               "1",
			`group_offset_commits_total`:                  "1",
			`transactions_decided_total{result="commit"}`: "1",
			`transactions_decided_total{result="abort"}`:  "1",
			`transaction_fences_total`:                    "1",
			`transaction_timeouts_total`:                  "0",
			`transaction_markers_pending`:                 "0",
			`transactional_ids{state="Ongoing"}`:          "1",
			`transactional_ids{state="Empty"}`:            "1",
			`transaction_verification_failures_total`:     "1",
			`partitions_with_late_transactions`:           "0",
			`group_rebalances_total{protocol="classic"}`:  "0",
			`group_rebalances_total{protocol="consumer"}`: "0",
			`group_offset_expirations_total`:              "0",
			`group_offset_deletions_total`:                "0",
			`transactional_id_expirations_total`:          "0",
			`produce_handed_on_total`:                     "0",
			`produce_handed_on_failures_total`:            "0",
		})
	})
}

// TestCoordinatorsMove: the process that coordinates a group and a
// transactional id is killed, and another goes on with what they had: offsets
// that were committed, and a transaction that was open.
func TestCoordinatorsMove(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 3, Voters: 3, Settings: []string{
		"offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1",
		"offsets.topic.replication.factor=3", "transaction.state.log.replication.factor=3",
	}}, func(t *testing.T, c *clustertest.Cluster) {
		ctx, cancel := context.WithTimeout(context.Background(), 90*time.Second)
		defer cancel()
		cl := c.Client(kgo.DefaultProduceTopic("t"), kgo.TransactionalID("tx"), kgo.MetadataMinAge(10*time.Millisecond))
		c.CreateTopic("t", 1, 3, "min.insync.replicas=2")

		write := func(commit bool, values ...string) error {
			if err := cl.BeginTransaction(); err != nil {
				return err
			}
			for _, v := range values {
				if err := cl.ProduceSync(ctx, &kgo.Record{Value: []byte(v)}).FirstErr(); err != nil {
					return err
				}
			}
			return cl.EndTransaction(ctx, kgo.TransactionEndTry(commit))
		}
		if err := write(true, "a", "b"); err != nil {
			t.Fatal(err)
		}
		if err := write(false, "x"); err != nil {
			t.Fatal(err)
		}
		// read consumes n records as a member of the group and commits.
		read := func(n int) (got []string) {
			t.Helper()
			m := c.Client(kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t"), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.DisableAutoCommit(),
				kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.MetadataMinAge(10*time.Millisecond))
			defer m.Close()
			for len(got) < n {
				f := m.PollFetches(ctx)
				if ctx.Err() != nil {
					t.Fatalf("%v after %q", f.Err(), got)
				}
				f.EachRecord(func(r *kgo.Record) { got = append(got, string(r.Value)) })
			}
			if err := m.CommitUncommittedOffsets(ctx); err != nil {
				t.Fatal(err)
			}
			return got
		}
		if got := fmt.Sprint(read(2)); got != "[a b]" {
			t.Errorf("read %s", got)
		}
		c.AwaitISR("t", 3)
		c.AwaitISR(metadata.OffsetsTopic, 3)
		c.AwaitISR(metadata.TransactionsTopic, 3)

		// Whoever coordinates goes: nodes 1 and 2 in order, or node 3
		// by force, with a transaction open.
		if err := cl.BeginTransaction(); err != nil {
			t.Fatal(err)
		}
		if err := cl.ProduceSync(ctx, &kgo.Record{Value: []byte("c")}).FirstErr(); err != nil {
			t.Fatal(err)
		}
		img := c.Node(1).Image()
		leader := img.Topic(metadata.TransactionsTopic).Partitions[0].Leader
		t.Logf("transactions are coordinated by %d, groups by %d, t is led by %d", leader,
			img.Topic(metadata.OffsetsTopic).Partitions[0].Leader, img.Topic("t").Partitions[0].Leader)
		if leader == 3 {
			c.Kill(3)
		} else {
			c.Stop(leader)
		}
		if err := cl.EndTransaction(ctx, kgo.TryCommit); err != nil {
			t.Fatal(err)
		}
		if err := write(true, "d"); err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(read(2)); got != "[c d]" {
			t.Errorf("then read %s", got)
		}
	})
}

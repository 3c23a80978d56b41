package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/memstore"
	"github.com/gregor-broker/gregor/node"
	"github.com/gregor-broker/gregor/storage/vfs"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/transcript"
)

// TestTransactionsLikeKafka plays requests of transactions, right and wrong
// ones, and compares every answer with what Apache Kafka 4.3.1 gave. To record
// that again: GREGOR_RECORD_FROM=host:port of a Kafka.
func TestTransactionsLikeKafka(t *testing.T) {
	golden := filepath.Join("testdata", "transactions.txt")
	if kafka := os.Getenv("GREGOR_RECORD_FROM"); kafka != "" {
		s := &transcript.Client{T: t, Conn: clustertest.OnThisMachine(t).Dial(kafka), Prefix: fmt.Sprintf("txn%d-", time.Now().UnixNano())}
		playTransactions(s)
		if err := os.MkdirAll("testdata", 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(golden, []byte(s.Text()), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		n := c.Standalone(
			"transaction.state.log.num.partitions=3", "offsets.topic.num.partitions=50")
		s := &transcript.Client{T: t, Conn: n.Dial(n.Addr("")), Prefix: "txn-"}
		playTransactions(s)
		want, err := os.ReadFile(golden)
		if err != nil {
			t.Fatal(err)
		}
		wantLines, gotLines := strings.Split(string(want), "\n"), strings.Split(s.Text(), "\n")
		better := betterThanKafka()
		for i := range max(len(wantLines), len(gotLines)) {
			w, g := at2(wantLines, i), at2(gotLines, i)
			if instead, is := better[w]; is {
				delete(better, w)
				w = instead
			}
			if w != g {
				t.Errorf("line %d\n kafka:  %s\n gregor: %s", i+1, w, g)
			}
		}
		if len(better) > 0 {
			t.Errorf("Kafka does not answer so: %v", better)
		}
	})
}

// betterThanKafka are the answers in which gregor differs on purpose, by Kafka's. A request that
// comes after the end of its transaction, as from a network that repeats it, makes Kafka refuse the
// next transaction of a producer that keeps its epoch, which librdkafka does not survive. Here
// it changes nothing.
func betterThanKafka() map[string]string {
	return map[string]string{
		`produce v10 "old" P4/0 sequence 2: b-0 OUT_OF_ORDER_SEQUENCE_NUMBER at -1`:                                                          `produce v10 "old" P4/0 sequence 2: b-0 NONE at 3`,
		`fetch b:0 isolation 0: NONE high watermark 4 last stable 4 aborted [] batches [0:data P4/0 1:data P4/0 2:commit P4/0 3:abort P4/0]`: `fetch b:0 isolation 0: NONE high watermark 5 last stable 5 aborted [] batches [0:data P4/0 1:data P4/0 2:commit P4/0 3:data P4/0 4:abort P4/0]`,
		`fetch b:0 isolation 1: NONE high watermark 4 last stable 4 aborted [] batches [0:data P4/0 1:data P4/0 2:commit P4/0 3:abort P4/0]`: `fetch b:0 isolation 1: NONE high watermark 5 last stable 5 aborted [P4 from 3] batches [0:data P4/0 1:data P4/0 2:commit P4/0 3:data P4/0 4:abort P4/0]`,
	}
}

func at2(lines []string, i int) string {
	if i < len(lines) {
		return lines[i]
	}
	return "(nothing)"
}

func setUpTransactions(s *transcript.Client) {
	s.T.Helper()
	req := kmsg.NewPtrCreateTopicsRequest()
	req.TimeoutMillis = 10000
	for _, name := range []string{"a", "b", "c", "d", "e", "f"} {
		rt := kmsg.NewCreateTopicsRequestTopic()
		rt.Topic, rt.NumPartitions, rt.ReplicationFactor = s.Prefix+name, 2, 1
		req.Topics = append(req.Topics, rt)
	}
	for _, rt := range s.Ask(req, 5).(*kmsg.CreateTopicsResponse).Topics {
		if rt.ErrorCode != 0 {
			s.T.Fatal(rt.Topic, transcript.ErrName(rt.ErrorCode))
		}
	}
	for _, kind := range []int8{0, 1} {
		transcript.Settled(s, func() (any, int16) {
			f := kmsg.NewPtrFindCoordinatorRequest()
			f.CoordinatorType, f.CoordinatorKeys = kind, []string{s.Prefix + "x"}
			code := s.Ask(f, 4).(*kmsg.FindCoordinatorResponse).Coordinators[0].ErrorCode
			if code == kerr.CoordinatorNotAvailable.Code {
				code = kerr.ConcurrentTransactions.Code
			}
			return nil, code
		})
	}
}

func playTransactions(s *transcript.Client) {
	s.T.Helper()
	setUpTransactions(s)
	id := func(name string) string { return s.Prefix + name }
	ptr := func(name string) *string { return &name }

	s.Section("InitProducerId")
	s.Init(4, "", 60000, transcript.Nobody)
	s.Init(4, id("timeouts"), 0, transcript.Nobody)
	s.Init(4, id("timeouts"), -5, transcript.Nobody)
	s.Init(4, id("timeouts"), 1<<30, transcript.Nobody)
	s.Init(4, id("odd"), 60000, transcript.ProducerID{ID: 5_000_000_000, Epoch: -1})
	s.Init(4, id("odd"), 60000, transcript.ProducerID{ID: -1, Epoch: 5})
	s.Init(4, id("i"), 60000, transcript.Nobody)
	s.Describe(id("i"))
	p := s.Init(4, id("i"), 50000, transcript.Nobody)
	q := s.Init(4, id("i"), 60000, p)
	s.Init(4, id("i"), 60000, p)          // a retry
	s.Init(4, id("i"), 60000, p.Plus(-1)) // fenced
	s.Init(3, id("i"), 60000, p.Plus(-1))
	s.Init(4, id("i"), 60000, q.Plus(1))
	s.Init(4, id("i"), 60000, transcript.ProducerID{ID: q.ID + 1_000_000_000, Epoch: q.Epoch})
	q = s.Init(4, id("i"), 60000, q)
	s.Init(4, id("unheard"), 60000, transcript.ProducerID{ID: q.ID, Epoch: 7})

	s.Section("AddPartitionsToTxn of clients")
	s.Add(3, id("nobody"), q, "a:0")
	s.Add(3, "", q, "a:0")
	s.Add(3, id("i"), transcript.ProducerID{ID: q.ID + 1_000_000_000, Epoch: q.Epoch}, "a:0")
	for _, v := range []int16{1, 2, 3} {
		s.Add(v, id("i"), q.Plus(-1), "a:0")
		s.Add(v, id("i"), q.Plus(1), "a:0")
	}
	s.Add(3, id("i"), q, "a:0", "nowhere:0", "b:9")
	s.Describe(id("i"))
	s.Add(3, id("i"), q, "a:0", "b:1")
	s.Add(3, id("i"), q, "a:0")
	s.Add(3, id("i"), q)
	s.Describe(id("i"))
	s.Add(3, id("i"), q, "a:1")

	s.Section("AddPartitionsToTxn of brokers")
	for _, v := range []int16{4, 5} {
		s.AddBatched(v, true, id("i"), q, "a:0", "a:1", "c:0")
		s.AddBatched(v, true, id("i"), q.Plus(-1), "a:0")
		s.AddBatched(v, true, id("i"), transcript.ProducerID{ID: q.ID + 1_000_000_000, Epoch: 0}, "a:0")
		s.AddBatched(v, true, id("nobody"), q, "a:0")
		s.AddBatched(v, true, "", q, "a:0")
		s.AddBatched(v, true, id("i"), q, "nowhere:0", "a:0")
		s.AddBatched(v, false, id("i"), q.Plus(1), "c:0")
		s.AddBatched(v, false, id("nobody"), q, "c:0")
		s.AddBatched(v, false, id("i"), q, "nowhere:0", "c:0")
	}
	s.AddBatched(4, false, id("i"), q, "c:0")
	s.Describe(id("i"))

	s.Section("offsets in a transaction, as clients did before version 2")
	s.CommitOffset(3, id("i"), q, id("g"), -1, "a:0") // the group is not added
	s.CommitOffset(4, id("i"), q, id("g"), -1, "a:0")
	s.AddOffsets(3, "", q, id("g"))
	s.AddOffsets(3, id("nobody"), q, id("g"))
	s.AddOffsets(1, id("i"), q.Plus(-1), id("g"))
	s.AddOffsets(3, id("i"), q.Plus(-1), id("g"))
	s.AddOffsets(3, id("i"), q, id("g"))
	s.CommitOffset(3, id("i"), q.Plus(-1), id("g"), -1, "a:0")
	s.CommitOffset(3, id("nobody"), q, id("g"), -1, "a:0")
	s.CommitOffset(3, id("i"), q, id("g"), 3, "a:0")
	s.CommitOffset(3, id("i"), q, id("g"), -1, "a:0", "nowhere:0", "a:7")
	s.FetchOffset(id("g"), "a:0", false)
	s.FetchOffset(id("g"), "a:0", true)
	s.Describe(id("i"))

	s.Section("EndTxn before version 2")
	s.End(3, "", q, true)
	s.End(3, id("nobody"), q, true)
	s.End(3, id("i"), transcript.ProducerID{ID: q.ID + 1_000_000_000, Epoch: 0}, true)
	s.End(1, id("i"), q.Plus(-1), true)
	s.End(3, id("i"), q.Plus(-1), true)
	s.End(3, id("i"), q.Plus(1), true)
	s.End(3, id("i"), q, true)
	s.Describe(id("i"))
	s.End(3, id("i"), q, true)
	s.End(3, id("i"), q, false)
	s.FetchOffset(id("g"), "a:0", true)
	s.Init(4, id("i"), 60000, q)
	s.End(3, id("i"), q.Plus(1), true) // in Empty
	s.End(3, id("i"), q.Plus(1), false)

	s.Section("Produce before version 2")
	p = s.Init(4, id("old"), 60000, transcript.Nobody)
	for _, v := range []int16{10, 11} {
		s.Produce(v, ptr(id("old")), p, 0, true, "b:0") // not added
		s.Produce(v, ptr(id("nobody")), p, 0, true, "b:0")
		s.Produce(v, ptr(id("old")), p.Plus(1), 0, true, "b:0")
		s.Produce(v, nil, p, 0, true, "b:0")
	}
	s.Add(3, id("old"), p, "b:0")
	s.Produce(10, ptr(id("old")), p, 0, true, "b:0")
	s.Produce(10, ptr(id("old")), p, 0, true, "b:0") // a retry
	s.Produce(10, ptr(id("old")), p, 1, true, "b:0", "b:1")
	s.Produce(10, ptr(id("old")), p, 2, false, "b:0")
	s.Produce(10, ptr(id("old")), p, 5, true, "b:0")
	s.FetchBounds("b:0")
	s.End(3, id("old"), p, true)
	s.Describe(id("old"))
	s.FetchBounds("b:0")
	s.Produce(10, ptr(id("old")), p, 1, true, "b:0") // late
	s.Produce(11, ptr(id("old")), p, 2, true, "b:0")
	s.Add(3, id("old"), p, "b:0")
	s.Produce(10, ptr(id("old")), p, 2, true, "b:0")
	s.End(3, id("old"), p, false)
	s.Describe(id("old"))
	s.FetchBounds("b:0")

	s.Section("version 2")
	p = s.Init(5, id("new"), 60000, transcript.Nobody)
	s.End(5, id("new"), p, true)
	p = s.End(5, id("new"), p, false) // an abort without a transaction
	s.Describe(id("new"))
	s.Produce(12, ptr(id("new")), p.Plus(-1), 0, true, "c:0")
	s.Produce(12, ptr(id("new")), p.Plus(1), 0, true, "c:0")
	s.Produce(12, ptr(id("nobody")), p, 0, true, "c:0")
	s.Produce(12, ptr(id("new")), p, 3, true, "c:0")
	s.Describe(id("new"))
	s.Produce(12, ptr(id("new")), p, 0, true, "c:0", "c:1")
	s.Produce(12, ptr(id("new")), p, 0, true, "c:0")
	s.Produce(12, ptr(id("new")), p, 1, true, "c:0")
	s.Describe(id("new"))
	s.CommitOffset(5, id("new"), p, id("h"), -1, "a:0", "nowhere:0")
	s.CommitOffset(5, id("new"), p.Plus(-1), id("h2"), -1, "a:0")
	s.CommitOffset(5, id("nobody"), p, id("h2"), -1, "a:0")
	s.Describe(id("new"))
	s.FetchOffset(id("h"), "a:0", true)
	s.End(5, id("new"), p.Plus(-1), true)
	s.End(5, id("new"), p.Plus(1), true)
	next := s.End(5, id("new"), p, true)
	s.Describe(id("new"))
	s.End(5, id("new"), p, true) // a retry
	s.End(5, id("new"), p, false)
	s.End(5, id("new"), p.Plus(-1), true)
	s.End(5, id("new"), next, true)
	s.End(3, id("new"), next, true)
	s.End(3, id("new"), p, true)
	s.FetchOffset(id("h"), "a:0", true)
	s.FetchBounds("c:0")
	s.Produce(12, ptr(id("new")), p, 2, true, "c:0")
	s.Produce(12, ptr(id("new")), p, 1, true, "c:0") // a late retry
	s.Produce(12, ptr(id("new")), next, 0, true, "c:0")
	s.End(5, id("new"), p, true) // delayed: it must not end this transaction
	s.End(5, id("new"), p, false)
	s.FetchBounds("c:0")
	next = s.End(5, id("new"), next, false)
	s.Describe(id("new"))
	s.FetchBounds("c:0")
	s.End(5, id("new"), next, false)
	s.Describe(id("new"))

	s.Section("fencing an ongoing transaction")
	p = s.Init(4, id("z1"), 60000, transcript.Nobody)
	s.Add(3, id("z1"), p, "d:0")
	s.Produce(10, ptr(id("z1")), p, 0, true, "d:0")
	q = s.Init(4, id("z1"), 60000, transcript.Nobody)
	s.Describe(id("z1"))
	s.Produce(10, ptr(id("z1")), p, 1, true, "d:0")
	s.End(3, id("z1"), p, true)
	s.Add(3, id("z1"), p, "d:0")
	s.FetchBounds("d:0")
	p = s.Init(5, id("z2"), 60000, transcript.Nobody)
	s.Produce(12, ptr(id("z2")), p, 0, true, "d:1")
	q = s.Init(5, id("z2"), 60000, p)
	s.Describe(id("z2"))
	s.Produce(12, ptr(id("z2")), p, 1, true, "d:1")
	s.End(5, id("z2"), p, true)
	s.FetchBounds("d:1")
	_ = q

	s.Section("WriteTxnMarkers")
	s.Init(5, id("m"), 60000, transcript.Nobody)
	p = s.Init(5, id("m"), 60000, transcript.Nobody)
	s.Produce(12, ptr(id("m")), p, 0, true, "e:0")
	s.Markers(1, p.Plus(-1), false, 0, 0, "e:0")
	s.Markers(2, p.Plus(-1), false, 0, 2, "e:0")
	s.Markers(2, p, false, 0, 2, "e:0") // equal epoch: a late marker
	s.Markers(2, p.Plus(1), false, 7, 2, "e:0", "nowhere:0", "e:9")
	s.Markers(2, p.Plus(1), false, 7, 2, "e:0") // a retry
	s.Markers(2, p.Plus(2), false, 6, 2, "e:0") // an older coordinator
	s.Markers(1, p.Plus(1), true, 7, 0, "e:0")
	s.FetchBounds("e:0")
	s.Markers(1, transcript.ProducerID{ID: 7_000_000_000, Epoch: 0}, true, 0, 0, "e:1")
	s.FetchBounds("e:1")

	s.Section("DescribeTransactions and ListTransactions")
	s.Describe("")
	s.Describe(id("nobody"))
	p = s.Init(5, id("list-1"), 60000, transcript.Nobody)
	s.Produce(12, ptr(id("list-1")), p, 0, true, "f:0")
	s.Init(5, id("list-2"), 60000, transcript.Nobody)
	time.Sleep(2 * time.Millisecond) // for the transaction to be longer than 0 ms
	s.List(0, nil, nil, -1, nil)
	s.List(1, []string{"Ongoing"}, nil, -1, nil)
	s.List(1, []string{"Ongoing", "Sleeping"}, nil, -1, nil)
	s.List(1, []string{"Sleeping"}, nil, -1, nil)
	s.List(1, []string{"ongoing"}, nil, -1, nil)
	s.List(1, []string{"Dead", "PrepareEpochFence"}, nil, -1, nil)
	s.List(1, nil, []int64{p.ID}, -1, nil)
	s.List(1, nil, []int64{p.ID, -5}, 0, nil)
	s.List(1, nil, nil, 3_600_000, nil)
	s.List(1, []string{"Ongoing"}, nil, 0, nil)
	s.List(2, nil, nil, -1, ptr("list"))
	s.List(2, nil, nil, -1, ptr(".*list-[1]"))
	s.List(2, nil, nil, -1, ptr(""))
	s.List(2, nil, nil, -1, ptr("(*"))
	s.List(2, []string{"Empty"}, nil, -1, ptr(".*list.*"))
}

// txnNodes starts the same node again and again.
type txnNodes struct {
	cluster *clustertest.Cluster
	t       *testing.T
	store   *memstore.Store
	fs      *vfs.Mem
}

func newTxnNodes(t *testing.T, c *clustertest.Cluster) *txnNodes {
	return &txnNodes{c, t, memstore.New(), vfs.NewMem()}
}

func (x *txnNodes) start() (*clustertest.Node, *transcript.Client) {
	x.t.Helper()
	n := x.cluster.StandaloneWith(node.Options{Store: x.store, FS: x.fs}, "transaction.state.log.num.partitions=1", "offsets.topic.num.partitions=1")
	n.AwaitLoaded()
	return n, clustertest.NewTranscript(x.t, n)
}

// A transaction goes on over a restart of its broker, on which everything it
// knows is soft but the logs.
func TestTransactionOverRestart(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		x := newTxnNodes(t, c)
		n, s := x.start()
		s.Topics("a")
		id := "x"
		p := s.Init(5, id, 60000, transcript.Nobody)
		s.Produce(12, &id, p, 0, true, "a:0")
		s.CommitOffset(5, id, p, "g", -1, "a:0")
		n.Stop()
		n, s = x.start()
		s.Produce(12, &id, p, 1, true, "a:0", "a:1")
		s.Last(`produce v12 "x" P0/0 sequence 1: a-0 NONE at 1, a-1 OUT_OF_ORDER_SEQUENCE_NUMBER at -1`)
		s.Produce(12, &id, p, 0, true, "a:1")
		s.FetchOffset("g", "a:0", true)
		s.Last("fetch offset stable true: UNSTABLE_OFFSET_COMMIT -1")
		next := s.End(5, id, p, true)
		s.Describe(id)
		s.Last(`describe "x": NONE CompleteCommit P0/1 timeout 60000 started []`)
		s.FetchOffset("g", "a:0", true)
		s.Last("fetch offset stable true: NONE 42")
		for _, tp := range []string{"a:0", "a:1"} {
			s.FetchBounds(tp)
		}
		n.Stop()
		_, s = x.start()
		s.End(5, id, p, true) // a retry of long ago
		s.Produce(12, &id, p, 2, true, "a:0")
		s.Last(`produce v12 "x" P0/0 sequence 2: a-0 INVALID_PRODUCER_EPOCH at -1`)
		s.Produce(12, &id, next, 0, true, "a:0")
		s.FetchBounds("a:0")
		s.Last("fetch a:0 isolation 1: NONE high watermark 4 last stable 3 aborted [] batches [0:data P0/0 1:data P0/0 2:commit P0/1]")
	})
}

// A broker that ends between the decision and its markers writes them when it is
// back.
func TestMarkersAfterRestart(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		for _, commit := range []bool{true, false} {
			x := newTxnNodes(t, c)
			n, s := x.start()
			s.Topics("a")
			id := "x"
			p := s.Init(5, id, 60000, transcript.Nobody)
			s.Produce(12, &id, p, 0, true, "a:0", "a:1")
			s.CommitOffset(5, id, p, "g", -1, "a:0")
			n.Markers.Close()
			s.End(5, id, p, commit)
			n.Stop()

			_, s = x.start()
			s.Describe(id)
			kind, offset := "commit", 42
			if commit {
				s.Last(`describe "x": NONE CompleteCommit P0/1 timeout 60000 started []`)
			} else {
				s.Last(`describe "x": NONE CompleteAbort P0/1 timeout 60000 started []`)
				kind, offset = "abort", -1
			}
			s.FetchOffset("g", "a:0", true)
			s.Last(fmt.Sprintf("fetch offset stable true: NONE %d", offset))
			s.FetchBounds("a:1")
			// A broker that comes back may lead in two epochs, one after the other:
			// each coordinator writes the markers, the second time without effect.
			got := s.Lines[len(s.Lines)-1]
			marker := fmt.Sprintf(":%s P0/1", kind)
			if markers := strings.Count(got, marker); markers == 0 || strings.Count(got, ":") != 3+markers || !strings.Contains(got, "last stable "+fmt.Sprint(1+markers)+" ") {
				t.Fatalf("got %s, want a record and then only %s", got, kind)
			}
		}
	})
}

// Partitions that were deleted meanwhile do not keep a transaction from ending.
func TestTransactionOnDeletedTopic(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		n, s := newTxnNodes(t, c).start()
		s.Topics("a", "b")
		id := "x"
		p := s.Init(5, id, 60000, transcript.Nobody)
		s.Produce(12, &id, p, 0, true, "a:0", "b:0")
		del := kmsg.NewPtrDeleteTopicsRequest()
		del.TopicNames, del.TimeoutMillis = []string{"b"}, 10000
		s.Ask(del, 5)
		s.End(5, id, p, true)
		s.Describe(id)
		s.Last(`describe "x": NONE CompleteCommit P0/1 timeout 60000 started []`)
		_ = n
	})
}

// A client may name the coordinator's own topic, as part of a transaction or for
// markers that it sends itself. The coordinator stays, and comes back. The answers are
// those of Apache Kafka 4.3.1.
func TestMarkersForTheCoordinatorsOwnTopic(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		x := newTxnNodes(t, c)
		n, s := x.start()
		s.Topics("a")
		id, own := "x", metadata.TransactionsTopic+":0"
		p := s.Init(5, id, 60000, transcript.Nobody)
		s.Markers(1, p, true, 0, 0, own)
		s.Last("markers v1 P0/0 commit true coordinator epoch 0 version 0: __transaction_state-0 NONE")
		s.Add(3, id, p, own, "a:0")
		s.Last(`add v3 "x" P0/0: __transaction_state-0 TOPIC_AUTHORIZATION_FAILED, a-0 OPERATION_NOT_ATTEMPTED`)
		s.AddBatched(5, false, id, p, own, "a:0")
		s.Last(`add v5 verify only false "x" P0/0: NONE, "x", __transaction_state-0 NONE, a-0 NONE`)
		s.Produce(11, &id, p, 0, true, "a:0")
		s.End(4, id, p, true)
		s.Describe(id)
		s.Last(`describe "x": NONE CompleteCommit P0/0 timeout 60000 started []`)
		n.Stop()
		_, s = x.start()
		s.Describe(id)
		s.Last(`describe "x": NONE CompleteCommit P0/0 timeout 60000 started []`)
	})
}

// The time of a transaction is over: it is aborted, and its producer fenced.
func TestTransactionTimeout(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		n := c.Standalone("transaction.state.log.num.partitions=1", "offsets.topic.num.partitions=1")
		s := clustertest.NewTranscript(t, n)
		s.Topics("a")
		id := "x"
		p := s.Init(5, id, 50, transcript.Nobody)
		s.Produce(12, &id, p, 0, true, "a:0")
		req := kmsg.NewPtrDescribeTransactionsRequest()
		req.TransactionalIDs = []string{id}
		clustertest.Within(t, 20*time.Second, "the abort", func() error {
			if state := s.Ask(req, 0).(*kmsg.DescribeTransactionsResponse).TransactionStates[0].State; state != "CompleteAbort" {
				return fmt.Errorf("still %s", state)
			}
			return nil
		})
		s.Produce(12, &id, p, 1, true, "a:0")
		s.Last(`produce v12 "x" P0/0 sequence 1: a-0 INVALID_PRODUCER_EPOCH at -1`)
		s.FetchBounds("a:0")
		s.Last("fetch a:0 isolation 1: NONE high watermark 2 last stable 2 aborted [P0 from 0] batches [0:data P0/0 1:abort P0/1]")
	})
}

// Transactions of one record, one right after the other: each begins while the
// markers of the last are under way.
func TestTransactionsBackToBack(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, cluster *clustertest.Cluster) {
		n := cluster.Standalone("transaction.state.log.num.partitions=1")
		c := n.Client(kgo.TransactionalID("x"), kgo.AllowAutoTopicCreation(),
			kgo.DefaultProduceTopic("t"), kgo.ProducerLinger(0))
		defer c.Close()
		for i := range 300 {
			if err := c.BeginTransaction(); err != nil {
				t.Fatal(err)
			}
			if err := c.ProduceSync(t.Context(), kgo.StringRecord("v")).FirstErr(); err != nil {
				t.Fatalf("transaction %d: %v", i, err)
			}
			if err := c.EndTransaction(t.Context(), kgo.TransactionEndTry(i%3 > 0)); err != nil {
				t.Fatalf("transaction %d: %v", i, err)
			}
		}
	})
}

// find-hanging asks one broker about all its replicas.
func TestFollowerDescribesProducers(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Voters: 3}, func(t *testing.T, cluster *clustertest.Cluster) {
		c := startStallingCluster(t, cluster, "2", [][]int32{{1, 2, 3}})
		c.write(c.producer(), 0, "v")()
		req := kmsg.NewPtrDescribeProducersRequest()
		req.Topics = []kmsg.DescribeProducersRequestTopic{{Topic: "t", Partitions: []int32{0}}}
		for broker, n := range c.Nodes() {
			p := clustertest.NewTranscript(t, n).Ask(req, 0).(*kmsg.DescribeProducersResponse).Topics[0].Partitions[0]
			if p.ErrorCode != 0 || len(p.ActiveProducers) != 1 {
				t.Errorf("broker %d: %s, %d producers", broker, transcript.ErrName(p.ErrorCode), len(p.ActiveProducers))
			}
		}
	})
}

package cluster

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/coordinator/runtime"
	"github.com/gregor-broker/gregor/coordinator/txn"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/storage"
	"github.com/gregor-broker/gregor/storage/vfs"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
	"github.com/gregor-broker/gregor/tests/kit/transcript"
)

// The two brokers of cutCluster.
const (
	coordinatorBroker int32 = 1
	partitionBroker   int32 = 2
)

// cutCluster has the transaction coordinator on one broker, and topic a and the groups on another, so that
// either side can lose the ends of its logs. It drives the transactional id x.
type cutCluster struct {
	*clustertest.Cluster
	t      *testing.T
	disks  map[int32]*vfs.Mem
	saved  map[int32]*vfs.Mem
	scribe map[int32]*transcript.Client

	bumps     bool // transaction version 2
	producer  transcript.ProducerID
	sequences map[string]int32
}

func newCutCluster(t *testing.T, c *clustertest.Cluster, bumps bool) *cutCluster {
	return newShardedCutCluster(t, c, bumps, 1)
}

func newShardedCutCluster(t *testing.T, cluster *clustertest.Cluster, bumps bool, shards int32) *cutCluster {
	c := &cutCluster{
		Cluster: cluster, t: t, bumps: bumps, scribe: map[int32]*transcript.Client{},
		disks: map[int32]*vfs.Mem{coordinatorBroker: vfs.NewMem(), partitionBroker: vfs.NewMem()}, saved: map[int32]*vfs.Mem{},
	}
	c.start(coordinatorBroker)
	c.start(partitionBroker)
	c.AwaitBrokers(2)
	c.CreateTopicOn(metadata.TransactionsTopic, slices.Repeat([][]int32{{coordinatorBroker}}, int(shards)))
	c.CreateTopicOn(metadata.OffsetsTopic, [][]int32{{partitionBroker}})
	c.CreateTopicOn("a", [][]int32{{partitionBroker}, {partitionBroker}})
	c.awaitLeaders()
	return c
}

func (c *cutCluster) start(id int32) {
	c.SetDisk(id, c.disks[id])
	n := c.Start(id, "metadata.store=etcd", // so that the node stamps its disk
		"unclean.recovery.timeout.ms=45000", // longer than eventually waits; the default would cost minutes of simulated heartbeats
		"offsets.topic.replication.factor=1", "transaction.state.log.replication.factor=1", "controlled.shutdown.enable=false",
		"transaction.abort.timed.out.transaction.cleanup.interval.ms=3600000") // so that no sweep hides a missed event
	c.scribe[id] = clustertest.NewTranscript(c.t, n)
}

func (c *cutCluster) awaitLeaders() {
	c.t.Helper()
	for _, n := range c.Nodes() {
		n.Await("the leaders", func(img *metadata.Image) bool {
			return img.Topic("a") != nil && !slices.ContainsFunc(img.Topics(), func(t *metadata.Topic) bool {
				return slices.ContainsFunc(t.Partitions, func(p *metadata.Partition) bool {
					return p.Leader < 0 || img.Broker(p.Leader).Epoch != c.Node(p.Leader).Image().Broker(p.Leader).Epoch
				})
			})
		})
		n.AwaitLoaded()
	}
}

// sync is the last moment whose records survive a broker's next power cut.
func (c *cutCluster) sync(id int32) {
	for _, l := range c.Node(id).Logs.Logs() {
		if err := l.Flush(); err != nil {
			c.t.Fatal(err)
		}
	}
	c.saved[id] = c.disks[id].CrashClone(1)
}

func (c *cutCluster) cutPower(ids ...int32) {
	for _, id := range ids {
		if c.Node(id) != nil {
			c.Stop(id)
		}
	}
	for _, id := range ids {
		c.disks[id] = c.saved[id]
		c.start(id)
	}
	c.awaitLeaders()
}

// setState writes a record for x that has no tagged field of gregor's, as Kafka does.
func (c *cutCluster) setState(state txn.State, epoch int16) {
	c.t.Helper()
	value := kmsg.NewTxnMetadataValue()
	value.Version, value.State, value.ProducerID, value.ProducerEpoch = 1, state, c.producer.ID, epoch
	value.TimeoutMillis, value.LastUpdateTimestamp = 600_000, time.Now().UnixMilli()
	record := runtime.Record{Key: (&kmsg.TxnMetadataKey{TransactionalID: "x"}).AppendTo(nil), Value: value.AppendTo(nil)}
	if _, err := c.Node(coordinatorBroker).Txns.Call(c.t.Context(), 0, func(_ *txn.Shard, _ time.Time, t runtime.Ticket) runtime.Result {
		return runtime.Result{Records: []runtime.Record{record}, Replies: []runtime.Reply{{Ticket: t}}}
	}); err != nil {
		c.t.Fatal(err)
	}
	c.producer.Epoch = epoch
}

// compactCoordinator leaves the last record of the coordinator's log, and restarts the coordinator cleanly.
func (c *cutCluster) compactCoordinator() {
	c.t.Helper()
	log := c.Node(coordinatorBroker).Logs.Log(storage.TopicPartition{Topic: metadata.TransactionsTopic})
	if err := log.SetLogStartOffset(log.LogEndOffset() - 1); err != nil {
		c.t.Fatal(err)
	}
	c.Stop(coordinatorBroker)
	c.start(coordinatorBroker)
	c.awaitLeaders()
}

// eventually repeats a request until its line has all of some parts.
// It polls because a client gets no event when a broker has finished a repair.
func (c *cutCluster) eventually(id int32, request func(*transcript.Client), parts ...string) {
	c.t.Helper()
	s := c.scribe[id]
	clustertest.Within(c.t, 30*time.Second, "the response", func() error {
		request(s)
		return clustertest.Contains(s.Lines[len(s.Lines)-1], parts...)
	})
}

func (c *cutCluster) version(before, with int16) int16 {
	if c.bumps {
		return with
	}
	return before
}

func (c *cutCluster) startProducer() {
	c.t.Helper()
	c.eventually(coordinatorBroker, func(s *transcript.Client) { c.producer = s.Init(5, "x", 600_000, transcript.Nobody) }, "NONE")
	c.sequences = map[string]int32{}
}

func (c *cutCluster) write(partitions ...string) {
	c.t.Helper()
	for _, tp := range partitions {
		if !c.bumps {
			c.eventually(coordinatorBroker, func(s *transcript.Client) { s.Add(3, "x", c.producer, tp) }, "NONE")
		}
		c.eventually(partitionBroker, func(s *transcript.Client) {
			s.Produce(c.version(11, 12), new("x"), c.producer, c.sequences[tp], true, tp)
		}, "NONE")
		c.sequences[tp]++
	}
}

func (c *cutCluster) commitOffset() {
	c.t.Helper()
	if !c.bumps {
		c.eventually(coordinatorBroker, func(s *transcript.Client) { s.AddOffsets(3, "x", c.producer, "g") }, "NONE")
	}
	c.eventually(partitionBroker, func(s *transcript.Client) { s.CommitOffset(c.version(3, 5), "x", c.producer, "g", -1, "a:0") }, "NONE")
}

// end returns when all markers are written.
func (c *cutCluster) end(commit bool) {
	c.t.Helper()
	var next transcript.ProducerID
	c.eventually(coordinatorBroker, func(s *transcript.Client) { next = s.End(c.version(3, 5), "x", c.producer, commit) }, "NONE")
	if c.bumps {
		c.producer, c.sequences = next, map[string]int32{}
	}
	c.eventually(coordinatorBroker, func(s *transcript.Client) { s.Describe("x") }, "Complete")
}

// holds waits until nothing is open in a partition, and compares how its records ended: "c" for each that is
// committed, and "a" for each that is aborted.
func (c *cutCluster) holds(tp, want string) {
	c.t.Helper()
	c.holdsOn(c.Node(partitionBroker), tp, want)
}

func (c *cutCluster) holdsOn(n *clustertest.Node, tp, want string) {
	c.t.Helper()
	p, err := n.Partitions.Partition("a", transcript.PartitionOf(tp))
	if err != nil {
		c.t.Fatal(err)
	}
	c.eventually(partitionBroker, func(s *transcript.Client) {
		s.Note("held back: %d records", p.Snapshot().LogEnd-p.Snapshot().LastStable)
	}, ": 0 records")
	s := c.scribe[partitionBroker]
	s.FetchBounds(tp)
	_, batches, _ := strings.Cut(s.Lines[len(s.Lines)-1], "batches")
	got, open := "", 0
	for _, batch := range strings.Split(batches, ":")[1:] {
		if open++; !strings.HasPrefix(batch, "data") {
			got, open = got+strings.Repeat(batch[:1], open-1), 0
		}
	}
	if got != want {
		c.t.Errorf("%s has %q, want %q: %s", tp, got, want, batches)
	}
}

func (c *cutCluster) stableOffset(want string) {
	c.t.Helper()
	c.eventually(partitionBroker, func(s *transcript.Client) { s.FetchOffset("g", "a:0", true) }, "NONE "+want)
}

func TestTransactionsAgreeAfterAPowerCut(t *testing.T) {
	testutil.OnlyInFull(t, "plays a power cut at each step")
	t.Parallel()
	for name, play := range map[string]func(c *cutCluster){
		"nothing is lost": func(c *cutCluster) {
			c.startProducer()
			c.write("a:0", "a:1")
			c.end(true)
			c.write("a:0")
			c.commitOffset()
			c.sync(coordinatorBroker)
			c.sync(partitionBroker)
			c.cutPower(partitionBroker, coordinatorBroker)
			c.write("a:0")
			c.end(true)
			c.holds("a:0", "ccc")
			c.stableOffset("42")
			if committed, aborted := c.Node(partitionBroker).Reconciler.Repaired(); committed+aborted > 0 {
				c.t.Errorf("%d commits and %d aborts", committed, aborted)
			}
		},
		"nothing is lost after the producer bumped its epoch": func(c *cutCluster) {
			c.startProducer()
			c.write("a:0", "a:1")
			old := c.producer
			c.eventually(coordinatorBroker, func(s *transcript.Client) { c.producer = s.Init(5, "x", 600_000, old) }, "NONE")
			c.sequences = map[string]int32{}
			c.write("a:0")
			c.sync(coordinatorBroker)
			c.sync(partitionBroker)
			c.cutPower(partitionBroker, coordinatorBroker)
			c.end(true)
			c.holds("a:0", "ac")
			c.holds("a:1", "a")
		},
		"the coordinator loses transactions and epochs": func(c *cutCluster) {
			c.startProducer()
			c.sync(coordinatorBroker)
			for range 3 {
				c.startProducer()
				c.write("a:0", "a:1")
				c.end(true)
			}
			c.write("a:0")
			c.commitOffset()
			c.cutPower(coordinatorBroker)
			c.holds("a:0", "ccca")
			c.stableOffset("-1")
			c.startProducer()
			c.write("a:0", "a:1")
			c.end(true)
			c.holds("a:0", "cccac")
		},
		"the coordinator loses the producer": func(c *cutCluster) {
			c.sync(coordinatorBroker)
			c.startProducer()
			c.write("a:0")
			c.cutPower(coordinatorBroker)
			c.holds("a:0", "a")
		},
		"the coordinator loses a commit and the next transaction": func(c *cutCluster) {
			c.startProducer()
			c.write("a:0")
			c.sync(coordinatorBroker)
			c.end(true)
			c.write("a:0")
			c.cutPower(coordinatorBroker)
			c.holds("a:0", "ca")
			c.eventually(coordinatorBroker, func(s *transcript.Client) { s.End(c.version(3, 5), "x", c.producer, true) }, "PRODUCER_FENCED")
		},
		"only one partition has the commit": func(c *cutCluster) {
			c.startProducer()
			c.write("a:0", "a:1")
			c.commitOffset()
			c.sync(coordinatorBroker)
			c.scribe[partitionBroker].Markers(2, c.producer.Plus(c.version(0, 1)), true, 0, int8(c.version(0, 2)), "a:1")
			c.cutPower(coordinatorBroker)
			c.holds("a:0", "c")
			c.stableOffset("42")
		},
		"partitions lose an abort marker": func(c *cutCluster) {
			c.startProducer()
			c.write("a:0")
			c.commitOffset()
			c.sync(partitionBroker)
			c.end(false)
			c.write("a:1")
			if !c.bumps { // the next transaction has the partition before it returns
				c.scribe[coordinatorBroker].Add(3, "x", c.producer, "a:0")
			}
			c.cutPower(partitionBroker)
			c.write("a:0")
			c.end(true)
			c.holds("a:0", "ac")
			c.stableOffset("-1")
		},
		"a partition returns while markers are being written": func(c *cutCluster) {
			c.startProducer()
			c.write("a:0")
			c.commitOffset()
			c.sync(partitionBroker)
			c.Stop(partitionBroker)
			c.eventually(coordinatorBroker, func(s *transcript.Client) { s.End(c.version(3, 5), "x", c.producer, true) }, "NONE")
			c.cutPower(partitionBroker)
			c.holds("a:0", "c")
			c.stableOffset("42")
			c.eventually(coordinatorBroker, func(s *transcript.Client) { s.Describe("x") }, "CompleteCommit")
		},
		"partitions lose a commit marker": func(c *cutCluster) {
			c.startProducer()
			c.write("a:0")
			c.end(false)
			c.write("a:0")
			c.commitOffset()
			c.sync(partitionBroker)
			c.end(true)
			c.write("a:0")
			c.end(false)
			c.cutPower(partitionBroker)
			c.holds("a:0", "ac")
			c.stableOffset("42")
		},
	} {
		for _, bumps := range []bool{false, true} {
			clustertest.RunCase(t, fmt.Sprintf("%s, version 2 %v", name, bumps), clustertest.Options{}, func(t *testing.T, cluster *clustertest.Cluster) {
				play(newCutCluster(t, cluster, bumps))
			})
		}
	}
}

// A partition loses an abort marker after compaction has removed the transaction from the coordinator's log.
func TestAbortedRecordsStayAbortedAfterCompaction(t *testing.T) {
	t.Parallel()
	loseAbort := func(t *testing.T, cluster *clustertest.Cluster, beforeCompaction func(*cutCluster)) *cutCluster {
		c := newCutCluster(t, cluster, false)
		c.startProducer()
		c.write("a:0")
		c.sync(partitionBroker)
		c.end(false)
		c.write("a:1")
		c.end(true)
		beforeCompaction(c)
		c.compactCoordinator()
		c.eventually(coordinatorBroker, func(s *transcript.Client) { s.Add(3, "x", c.producer, "a:0") }, "NONE")
		c.cutPower(partitionBroker)
		c.holds("a:0", "a")
		return c
	}
	clustertest.RunCase(t, "the last record has the receipt", clustertest.Options{}, func(t *testing.T, cluster *clustertest.Cluster) {
		c := loseAbort(t, cluster, func(*cutCluster) {})
		c.write("a:0")
		c.end(true)
		c.holds("a:0", "ac")
	})
	clustertest.RunCase(t, "the receipt is missing", clustertest.Options{}, func(t *testing.T, cluster *clustertest.Cluster) {
		c := loseAbort(t, cluster, func(c *cutCluster) { c.setState(txn.CompleteCommit, c.producer.Epoch) })
		c.eventually(coordinatorBroker, func(s *transcript.Client) { s.End(3, "x", c.producer, true) }, "PRODUCER_FENCED")
	})
}

// Missing receipts alone cost no transaction.
func TestTransactionWithoutReceiptsContinues(t *testing.T) {
	t.Parallel()
	begin := func(t *testing.T, cluster *clustertest.Cluster) *cutCluster {
		c := newCutCluster(t, cluster, false)
		c.startProducer()
		c.setState(txn.CompleteCommit, c.producer.Epoch)
		c.compactCoordinator()
		c.write("a:0")
		c.sync(partitionBroker)
		c.Stop(partitionBroker)
		return c
	}
	clustertest.RunCase(t, "after a clean election", clustertest.Options{}, func(t *testing.T, cluster *clustertest.Cluster) {
		c := begin(t, cluster)
		c.start(partitionBroker)
		c.awaitLeaders()
		c.write("a:0")
		c.end(true)
		c.holds("a:0", "cc")
	})
	clustertest.RunCase(t, "if it was decided", clustertest.Options{}, func(t *testing.T, cluster *clustertest.Cluster) {
		c := begin(t, cluster)
		c.eventually(coordinatorBroker, func(s *transcript.Client) { s.End(3, "x", c.producer, true) }, "NONE")
		c.cutPower(partitionBroker)
		c.holds("a:0", "c")
	})
}

func TestCommitOfAFormerProducerIDIsRepaired(t *testing.T) {
	t.Parallel()
	for _, left := range []int16{0, 1} {
		clustertest.RunCase(t, fmt.Sprintf("%d more transactions with that id", left), clustertest.Options{}, func(t *testing.T, cluster *clustertest.Cluster) {
			c := newCutCluster(t, cluster, true)
			c.startProducer()
			c.setState(txn.Empty, math.MaxInt16-1-left)
			former := c.producer.ID
			c.write("a:0")
			c.sync(partitionBroker)
			c.end(true)
			for range 2 {
				c.write("a:1")
				c.end(false)
			}
			if c.producer.ID == former {
				t.Fatal("the producer has kept its id")
			}
			c.cutPower(partitionBroker)
			c.holds("a:0", "c")
		})
	}
}

// A history that is sent to another broker has only a producer's last 1,024 transactions.
func TestCommitIsRepairedAfterManyLaterTransactions(t *testing.T) {
	testutil.OnlyInFull(t, "simulates a long time or much data")
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, cluster *clustertest.Cluster) {
		c := newCutCluster(t, cluster, false)
		c.startProducer()
		c.write("a:0")
		c.sync(partitionBroker)
		c.end(true)
		for range 1024 {
			c.eventually(coordinatorBroker, func(s *transcript.Client) { s.Add(3, "x", c.producer, "a:1") }, "NONE")
			c.end(false)
		}
		c.cutPower(partitionBroker)
		c.holds("a:0", "c")
	})
}

// No election is needed: a transaction that no coordinator knows is found when it stays open.
func TestSweepAbortsAHangingTransaction(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, cluster *clustertest.Cluster) {
		n := cluster.Standalone("offsets.topic.num.partitions=3", "transaction.state.log.num.partitions=3", "transaction.partition.verification.enable=false")
		c := &cutCluster{t: t, scribe: map[int32]*transcript.Client{partitionBroker: clustertest.NewTranscript(t, n)}}
		s := c.scribe[partitionBroker]
		s.Topics("a")
		live := s.Init(5, "live", 600_000, transcript.Nobody)
		s.Produce(12, new("live"), live, 0, true, "a:1")
		s.Produce(11, new("x"), transcript.ProducerID{ID: 77}, 0, true, "a:0")
		c.holdsOn(n, "a:0", "a")
		s.End(5, "live", live, true)
		c.holdsOn(n, "a:1", "c")
	})
}

package node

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
	"github.com/gregor-broker/gregor/metadata/memstore"
	"github.com/gregor-broker/gregor/storage"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// The two brokers of cutCluster.
const (
	coordinatorBroker int32 = 1
	partitionBroker   int32 = 2
)

// cutCluster has the transaction coordinator on one broker, and topic a and the groups on another, so that
// either side can lose the ends of its logs. It drives the transactional id x.
type cutCluster struct {
	t      *testing.T
	store  *memstore.Store
	nodes  map[int32]*Node
	disks  map[int32]*vfs.Mem
	saved  map[int32]*vfs.Mem
	scribe map[int32]*scribe

	bumps     bool // transaction version 2
	producer  producerID
	sequences map[string]int32
}

func newCutCluster(t *testing.T, bumps bool) *cutCluster { return newShardedCutCluster(t, bumps, 1) }

func newShardedCutCluster(t *testing.T, bumps bool, shards int32) *cutCluster {
	c := &cutCluster{
		t: t, store: memstore.New(), bumps: bumps, nodes: map[int32]*Node{}, scribe: map[int32]*scribe{},
		disks: map[int32]*vfs.Mem{coordinatorBroker: vfs.NewMem(), partitionBroker: vfs.NewMem()}, saved: map[int32]*vfs.Mem{},
	}
	c.start(coordinatorBroker)
	c.start(partitionBroker)
	on := func(name string, broker, partitions int32) metadata.NewTopic {
		topic := metadata.NewTopic{Name: name, Partitions: -1, ReplicationFactor: -1}
		for i := range partitions {
			topic.Assignment = append(topic.Assignment, metadata.PartitionAssignment{Partition: i, Replicas: []int32{broker}})
		}
		return topic
	}
	topics := []metadata.NewTopic{on(metadata.TransactionsTopic, coordinatorBroker, shards), on(metadata.OffsetsTopic, partitionBroker, 1), on("a", partitionBroker, 2)}
	for _, r := range c.nodes[coordinatorBroker].controller.CreateTopics(t.Context(), topics, false) {
		if r.Err != nil {
			t.Fatal(r.Err, r.Message)
		}
	}
	c.awaitLeaders()
	return c
}

func (c *cutCluster) start(id int32) {
	n := startNode(c.t, Options{Store: c.store, Shared: true, FS: c.disks[id]}, fmt.Sprint("node.id=", id),
		"offsets.topic.replication.factor=1", "transaction.state.log.replication.factor=1", "controlled.shutdown.enable=false",
		"transaction.abort.timed.out.transaction.cleanup.interval.ms=3600000") // so that no sweep hides a missed event
	c.nodes[id], c.scribe[id] = n, newScribe(c.t, n.Addr(""), "")
}

func (c *cutCluster) awaitLeaders() {
	c.t.Helper()
	for _, n := range c.nodes {
		err := n.controller.Await(c.t.Context(), func(img *metadata.Image) bool {
			return img.Topic("a") != nil && !slices.ContainsFunc(img.Topics(), func(t *metadata.Topic) bool {
				return slices.ContainsFunc(t.Partitions, func(p *metadata.Partition) bool {
					return p.Leader < 0 || img.Broker(p.Leader).Epoch != c.nodes[p.Leader].controller.Image().Broker(p.Leader).Epoch
				})
			})
		})
		if err != nil {
			c.t.Fatal(err)
		}
		awaitLoaded(n)
	}
}

// sync is the last moment whose records survive a broker's next power cut.
func (c *cutCluster) sync(id int32) {
	for _, l := range c.nodes[id].logs.Logs() {
		if err := l.Flush(); err != nil {
			c.t.Fatal(err)
		}
	}
	c.saved[id] = c.disks[id].CrashClone(1)
}

func (c *cutCluster) cutPower(ids ...int32) {
	for _, id := range ids {
		stopNode(c.t, c.nodes[id])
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
	value.Version, value.State, value.ProducerID, value.ProducerEpoch = 1, state, c.producer.id, epoch
	value.TimeoutMillis, value.LastUpdateTimestamp = 600_000, time.Now().UnixMilli()
	record := runtime.Record{Key: (&kmsg.TxnMetadataKey{TransactionalID: "x"}).AppendTo(nil), Value: value.AppendTo(nil)}
	if _, err := c.nodes[coordinatorBroker].txns.Call(c.t.Context(), 0, func(_ *txn.Shard, _ time.Time, t runtime.Ticket) runtime.Result {
		return runtime.Result{Records: []runtime.Record{record}, Replies: []runtime.Reply{{Ticket: t}}}
	}); err != nil {
		c.t.Fatal(err)
	}
	c.producer.epoch = epoch
}

// compactCoordinator leaves the last record of the coordinator's log, and restarts the coordinator cleanly.
func (c *cutCluster) compactCoordinator() {
	c.t.Helper()
	log := c.nodes[coordinatorBroker].logs.Log(storage.TopicPartition{Topic: metadata.TransactionsTopic})
	if err := log.SetLogStartOffset(log.LogEndOffset() - 1); err != nil {
		c.t.Fatal(err)
	}
	stopNode(c.t, c.nodes[coordinatorBroker])
	c.start(coordinatorBroker)
	c.awaitLeaders()
}

// eventually repeats a request until its line has all of some parts.
// It polls because a client gets no event when a broker has finished a repair.
func (c *cutCluster) eventually(id int32, request func(*scribe), parts ...string) {
	c.t.Helper()
	s := c.scribe[id]
	for began := time.Now(); ; time.Sleep(10 * time.Millisecond) {
		request(s)
		got := s.lines[len(s.lines)-1]
		if !slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(got, part) }) {
			return
		}
		if time.Since(began) > 30*time.Second {
			c.t.Fatalf("got %s, want %q", got, parts)
		}
	}
}

func (c *cutCluster) version(before, with int16) int16 {
	if c.bumps {
		return with
	}
	return before
}

func (c *cutCluster) startProducer() {
	c.t.Helper()
	c.eventually(coordinatorBroker, func(s *scribe) { c.producer = s.init(5, "x", 600_000, nobody) }, "NONE")
	c.sequences = map[string]int32{}
}

func (c *cutCluster) write(partitions ...string) {
	c.t.Helper()
	for _, tp := range partitions {
		if !c.bumps {
			c.eventually(coordinatorBroker, func(s *scribe) { s.add(3, "x", c.producer, tp) }, "NONE")
		}
		c.eventually(partitionBroker, func(s *scribe) { s.produce(c.version(11, 12), new("x"), c.producer, c.sequences[tp], true, tp) }, "NONE")
		c.sequences[tp]++
	}
}

func (c *cutCluster) commitOffset() {
	c.t.Helper()
	if !c.bumps {
		c.eventually(coordinatorBroker, func(s *scribe) { s.addOffsets(3, "x", c.producer, "g") }, "NONE")
	}
	c.eventually(partitionBroker, func(s *scribe) { s.commitOffset(c.version(3, 5), "x", c.producer, "g", -1, "a:0") }, "NONE")
}

// end returns when all markers are written.
func (c *cutCluster) end(commit bool) {
	c.t.Helper()
	var next producerID
	c.eventually(coordinatorBroker, func(s *scribe) { next = s.end(c.version(3, 5), "x", c.producer, commit) }, "NONE")
	if c.bumps {
		c.producer, c.sequences = next, map[string]int32{}
	}
	c.eventually(coordinatorBroker, func(s *scribe) { s.describe("x") }, "Complete")
}

// holds waits until nothing is open in a partition, and compares how its records ended: "c" for each that is
// committed, and "a" for each that is aborted.
func (c *cutCluster) holds(tp, want string) {
	c.t.Helper()
	p, err := c.nodes[partitionBroker].partitions.Partition("a", partitionOf(tp))
	if err != nil {
		c.t.Fatal(err)
	}
	c.eventually(partitionBroker, func(s *scribe) {
		s.note("held back: %d records", p.Snapshot().LogEnd-p.Snapshot().LastStable)
	}, ": 0 records")
	s := c.scribe[partitionBroker]
	s.fetchBounds(tp)
	_, batches, _ := strings.Cut(s.lines[len(s.lines)-1], "batches")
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
	c.eventually(partitionBroker, func(s *scribe) { s.fetchOffset("g", "a:0", true) }, "NONE "+want)
}

func TestTransactionsAgreeAfterAPowerCut(t *testing.T) {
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
			if committed, aborted := c.nodes[partitionBroker].reconciler.Repaired(); committed+aborted > 0 {
				c.t.Errorf("%d commits and %d aborts", committed, aborted)
			}
		},
		"nothing is lost after the producer bumped its epoch": func(c *cutCluster) {
			c.startProducer()
			c.write("a:0", "a:1")
			old := c.producer
			c.eventually(coordinatorBroker, func(s *scribe) { c.producer = s.init(5, "x", 600_000, old) }, "NONE")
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
			c.eventually(coordinatorBroker, func(s *scribe) { s.end(c.version(3, 5), "x", c.producer, true) }, "PRODUCER_FENCED")
		},
		"only one partition has the commit": func(c *cutCluster) {
			c.startProducer()
			c.write("a:0", "a:1")
			c.commitOffset()
			c.sync(coordinatorBroker)
			c.scribe[partitionBroker].markers(2, c.producer.plus(c.version(0, 1)), true, 0, int8(c.version(0, 2)), "a:1")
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
				c.scribe[coordinatorBroker].add(3, "x", c.producer, "a:0")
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
			stopNode(c.t, c.nodes[partitionBroker])
			c.eventually(coordinatorBroker, func(s *scribe) { s.end(c.version(3, 5), "x", c.producer, true) }, "NONE")
			c.cutPower(partitionBroker)
			c.holds("a:0", "c")
			c.stableOffset("42")
			c.eventually(coordinatorBroker, func(s *scribe) { s.describe("x") }, "CompleteCommit")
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
			runSimulated(t, fmt.Sprintf("%s, version 2 %v", name, bumps), func(t *testing.T) {
				play(newCutCluster(t, bumps))
			})
		}
	}
}

// A partition loses an abort marker after compaction has removed the transaction from the coordinator's log.
func TestAbortedRecordsStayAbortedAfterCompaction(t *testing.T) {
	t.Parallel()
	loseAbort := func(t *testing.T, beforeCompaction func(*cutCluster)) *cutCluster {
		c := newCutCluster(t, false)
		c.startProducer()
		c.write("a:0")
		c.sync(partitionBroker)
		c.end(false)
		c.write("a:1")
		c.end(true)
		beforeCompaction(c)
		c.compactCoordinator()
		c.eventually(coordinatorBroker, func(s *scribe) { s.add(3, "x", c.producer, "a:0") }, "NONE")
		c.cutPower(partitionBroker)
		c.holds("a:0", "a")
		return c
	}
	runSimulated(t, "the last record has the receipt", func(t *testing.T) {
		c := loseAbort(t, func(*cutCluster) {})
		c.write("a:0")
		c.end(true)
		c.holds("a:0", "ac")
	})
	runSimulated(t, "the receipt is missing", func(t *testing.T) {
		c := loseAbort(t, func(c *cutCluster) { c.setState(txn.CompleteCommit, c.producer.epoch) })
		c.eventually(coordinatorBroker, func(s *scribe) { s.end(3, "x", c.producer, true) }, "PRODUCER_FENCED")
	})
}

// Missing receipts alone cost no transaction.
func TestTransactionWithoutReceiptsContinues(t *testing.T) {
	t.Parallel()
	begin := func(t *testing.T) *cutCluster {
		c := newCutCluster(t, false)
		c.startProducer()
		c.setState(txn.CompleteCommit, c.producer.epoch)
		c.compactCoordinator()
		c.write("a:0")
		c.sync(partitionBroker)
		stopNode(t, c.nodes[partitionBroker])
		return c
	}
	runSimulated(t, "after a clean election", func(t *testing.T) {
		c := begin(t)
		c.start(partitionBroker)
		c.awaitLeaders()
		c.write("a:0")
		c.end(true)
		c.holds("a:0", "cc")
	})
	runSimulated(t, "if it was decided", func(t *testing.T) {
		c := begin(t)
		c.eventually(coordinatorBroker, func(s *scribe) { s.end(3, "x", c.producer, true) }, "NONE")
		c.cutPower(partitionBroker)
		c.holds("a:0", "c")
	})
}

func TestCommitOfAFormerProducerIDIsRepaired(t *testing.T) {
	t.Parallel()
	for _, left := range []int16{0, 1} {
		runSimulated(t, fmt.Sprintf("%d more transactions with that id", left), func(t *testing.T) {
			c := newCutCluster(t, true)
			c.startProducer()
			c.setState(txn.Empty, math.MaxInt16-1-left)
			former := c.producer.id
			c.write("a:0")
			c.sync(partitionBroker)
			c.end(true)
			for range 2 {
				c.write("a:1")
				c.end(false)
			}
			if c.producer.id == former {
				t.Fatal("the producer has kept its id")
			}
			c.cutPower(partitionBroker)
			c.holds("a:0", "c")
		})
	}
}

// A history that is sent to another broker has only a producer's last 1,024 transactions.
func TestCommitIsRepairedAfterManyLaterTransactions(t *testing.T) {
	simulated(t, func(t *testing.T) {
		c := newCutCluster(t, false)
		c.startProducer()
		c.write("a:0")
		c.sync(partitionBroker)
		c.end(true)
		for range 1024 {
			c.eventually(coordinatorBroker, func(s *scribe) { s.add(3, "x", c.producer, "a:1") }, "NONE")
			c.end(false)
		}
		c.cutPower(partitionBroker)
		c.holds("a:0", "c")
	})
}

// No election is needed: a transaction that no coordinator knows is found when it stays open.
func TestSweepAbortsAHangingTransaction(t *testing.T) {
	simulated(t, testSweepAbortsAHangingTransaction)
}

func testSweepAbortsAHangingTransaction(t *testing.T) {
	n := inMemory(t, "transaction.partition.verification.enable=false")
	c := &cutCluster{t: t, nodes: map[int32]*Node{partitionBroker: n}, scribe: map[int32]*scribe{partitionBroker: newScribe(t, n.Addr(""), "")}}
	s := c.scribe[partitionBroker]
	s.topics("a")
	live := s.init(5, "live", 600_000, nobody)
	s.produce(12, new("live"), live, 0, true, "a:1")
	s.produce(11, new("x"), producerID{id: 77}, 0, true, "a:0")
	c.holds("a:0", "a")
	s.end(5, "live", live, true)
	c.holds("a:1", "c")
}

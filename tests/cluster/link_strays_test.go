package cluster

import (
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/link/follow"
	"github.com/gregor-broker/gregor/metadata/memstore"
	"github.com/gregor-broker/gregor/node"
	"github.com/gregor-broker/gregor/replication"
	"github.com/gregor-broker/gregor/schema/rest"
	"github.com/gregor-broker/gregor/storage"
	"github.com/gregor-broker/gregor/storage/remote"
	"github.com/gregor-broker/gregor/storage/vfs"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
)

func (f *following) writesStrays(topics string, records, troubles int) {
	f.t.Helper()
	if got := f.strays(follow.StraysRequest{Write: true, Topics: topics}); got.Written != records || len(got.Troubles) != troubles {
		f.t.Fatalf("want %d records and %d troubles: %+v", records, troubles, got)
	}
}

func TestStraysOfAnotherTopicIDAreNotWrittenUnasked(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		f := newFollowing(t, c)
		f.source.CreateTopic("orders", 1, -1)
		f.source.Produce("orders", "a")
		f.add(follow.AddRequest{})
		f.mustSwitch()
		_, err := f.admin(f.source).DeleteTopic(f.ctx, "orders")
		f.must(err)
		f.source.CreateTopic("orders", 1, -1)
		f.source.Produce("orders", "a")
		f.writesStrays("", 0, 1)
		f.writesStrays("orders", 1, 0)
	})
}

func TestStraysBelowTheCut(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		f := newFollowing(t, c)
		restart, store, disk := f.replaceableSource(), memstore.New(), vfs.NewMem()
		restart(node.Options{Store: store, FS: disk})
		f.source.CreateTopic("orders", 1, -1)
		f.source.Produce("orders", "a")
		synced := disk.KillClone()
		f.source.Produce("orders", "b", "c")
		f.add(follow.AddRequest{})
		f.mustSwitch()
		for _, late := range []string{"late", "later"} { // the second time, the source loses a stray that was written
			restart(node.Options{Store: store, FS: synced.KillClone()})
			f.writesStrays("", 0, 0)
			f.source.Produce("orders", late)
			f.until("it is counted", func(st *follow.Status) bool { return st.Strays == 1 })
			f.writesStrays("", 1, 0)
			f.writesStrays("", 0, 0)
		}
		f.here.WantValues("orders", "a", "b", "c", "late", "later")
	})
}

func TestSplitTransactionInTheBucket(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		f := withTieredMirror(t, c, remote.NewMemory())
		p := f.begins(f.source, "till", "t", "debit")
		f.reaches("t", 3)
		f.switchNow(1, 0)
		f.must(p.ProduceSync(f.ctx, &kgo.Record{Topic: "t", Value: []byte("credit")}).FirstErr())
		f.must(p.EndTransaction(f.ctx, kgo.TryCommit))
		f.until("the source has the marker", func(*follow.Status) bool {
			there, err := f.source.Partitions.Partition("t", 0)
			f.must(err)
			at := there.Snapshot()
			return at.LastStable == at.LogEnd
		})
		f.here.Produce("t", "own")
		f.until("tiered", func(*follow.Status) bool { return f.offsets("t").LocalStart == 5 })
		f.writesStrays("", 2, 0)
		f.writesStrays("", 0, 0)
	})
}

// A topic that is undeleted here has a new id and no cut, like one that is created here.
func TestStraysAreNotAddedUnaskedToRecordsOfUnknownOrigin(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		f := newFollowing(t, c)
		f.add(follow.AddRequest{})
		f.mustSwitch()
		for _, topic := range []string{"empty", "filled"} {
			f.source.CreateTopic(topic, 1, -1)
			f.here.CreateTopic(topic, 1, -1)
			f.source.Produce(topic, "a")
		}
		f.here.Produce("filled", "a")
		f.writesStrays("", 1, 1)
		f.source.Produce("empty", "b")
		f.writesStrays("", 1, 1)
		f.writesStrays("filled", 1, 0)
		f.here.WantValues("empty", "a", "b")
	})
}

func TestSplitTransactionAfterCompaction(t *testing.T) {
	for name, c := range quickCases(map[string]struct{ here, source, markerGoes, whole bool }{
		"nowhere": {whole: true}, "at the source": {source: true, whole: true}, "here": {here: true},
		"in both": {here: true, source: true}, "of all that the source got later": {source: true, markerGoes: true},
	}, "nowhere", "here") {
		clustertest.RunCase(t, name, clustertest.Options{}, func(t *testing.T, cluster *clustertest.Cluster) {
			f := newFollowing(t, cluster, "log.cleaner.backoff.ms=20", "producer.id.expiration.ms=2000", "producer.id.expiration.check.interval.ms=500")
			f.here = inMemory(t, cluster, "log.cleaner.backoff.ms=20")
			f.source.CreateTopic("t", 1, -1, "cleanup.policy=compact", "min.cleanable.dirty.ratio=0.001")
			uncompressed := kgo.ProducerBatchCompression(kgo.NoCompression())
			send := func(cl *kgo.Client, key string) {
				f.must(cl.ProduceSync(f.ctx, &kgo.Record{Topic: "t", Key: []byte(key), Value: []byte(key)}).FirstErr())
			}
			compact := func(n *clustertest.Node) {
				f.must(f.configure(n, "t", "segment.ms=50"))
				filler := f.client(n, uncompressed)
				f.until("compacted", func(*follow.Status) bool {
					send(filler, "filler")
					p, err := n.Partitions.Partition("t", 0)
					f.must(err)
					led, _ := p.Led()
					_, markers := f.stored(n, "t")
					return led.Log.CleanedBelow() > 20 && (!c.markerGoes || markers == 0)
				})
			}
			till := f.client(f.source, uncompressed, kgo.TransactionalID("till"))
			f.must(till.BeginTransaction())
			send(till, "debit")
			f.add(follow.AddRequest{})
			f.reaches("t", 1)
			f.switchNow(1, 0)
			if c.markerGoes {
				f.must(f.configure(f.source, "t", "delete.retention.ms=100"))
			} else {
				send(till, "credit")
			}
			f.must(till.EndTransaction(f.ctx, kgo.TryCommit))
			f.until("the source has the marker", func(*follow.Status) bool {
				_, markers := f.stored(f.source, "t")
				return markers == 1
			})
			if c.here {
				compact(f.here)
			}
			if c.source {
				compact(f.source)
			}
			got := f.strays(follow.StraysRequest{Write: true, Topics: "t"})
			whole := slices.ContainsFunc(got.Records, func(r follow.Stray) bool { return string(r.Key) == "debit" })
			if whole != c.whole || whole != (len(got.Troubles) == 0) {
				t.Fatalf("the first part is written: %v; troubles: %v", whole, got.Troubles)
			}
		})
	}
}

// A search ends after 1,000 strays. The next one then begins within the transaction, at an offset that is also within the aborted one here.
func TestTransactionAtLostOffsetsIsWrittenOnce(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, cluster *clustertest.Cluster) {
		f := newFollowing(t, cluster)
		restart, store, disk := f.replaceableSource(), memstore.New(), vfs.NewMem()
		restart(node.Options{Store: store, FS: disk})
		f.source.CreateTopic("orders", 1, -1)
		send := func(c *kgo.Client, batches int) {
			for range batches {
				var batch []*kgo.Record
				for range 100 {
					batch = append(batch, &kgo.Record{Topic: "orders"})
				}
				f.must(c.ProduceSync(f.ctx, batch...).FirstErr())
			}
		}
		f.must(f.begins(f.source, "till", "orders", "kept").EndTransaction(f.ctx, kgo.TryCommit))
		f.add(follow.AddRequest{})
		f.reaches("orders", 2)
		synced := disk.KillClone()
		send(f.begins(f.source, "till", "orders", "open"), 15)
		f.reaches("orders", 1503)
		f.switchNow(1, 0)
		restart(node.Options{Store: store, FS: synced})
		late := f.begins(f.source, "till", "orders", "late")
		send(late, 12)
		f.must(late.EndTransaction(f.ctx, kgo.TryCommit))
		f.until("the transaction is committed", func(st *follow.Status) bool { return st.MoreStrays })
		f.writesStrays("", 1201, 0)
	})
}

// With acks=1, a source acknowledges records that no consumer can read yet.
func TestUncommittedLateWritesAreReported(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		f := newFollowing(t, c)
		f.source.CreateTopic("orders", 1, -1)
		f.add(follow.AddRequest{})
		f.mustSwitch()
		hold := f.source.Partitions.Hold(time.Minute) // keeps the high watermark where it is
		p, err := f.source.Partitions.Partition("orders", 0)
		f.must(err)
		_, err = p.Append(oneRecord(), replication.AppendOptions{Acks: 1, Version: 13, Origin: storage.Client, Now: time.Now()})
		f.must(err)
		f.writesStrays("", 0, 1)
		hold.Release()
		clustertest.Soon(t, "the sync that commits the record", func() bool { return p.Snapshot().HighWatermark == 1 })
		f.writesStrays("", 1, 0)
	})
}

// The first record of the transaction is before the cut and the second is a stray. The topic bills gets only the marker after the cut.
func TestStrayOfATransactionThatWasOpen(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		f := newFollowing(t, c)
		f.source.CreateTopic("orders", 1, -1)
		p := f.begins(f.source, "till", "orders", "first")
		commit := func() {
			f.must(p.EndTransaction(f.ctx, kgo.TryCommit))
			clustertest.Within(t, time.Second, "the markers, which follow the response", func() error {
				described, err := kadm.NewClient(p).DescribeTransactions(f.ctx, "till")
				return errors.Join(err, clustertest.Contains(described["till"].State, "CompleteCommit"))
			})
		}
		f.source.CreateTopic("bills", 1, -1)
		f.must(p.ProduceSync(f.ctx, &kgo.Record{Topic: "bills"}).FirstErr())
		f.add(follow.AddRequest{})
		f.mustSwitch()
		f.must(p.ProduceSync(f.ctx, &kgo.Record{Topic: "orders", Value: []byte("second")}).FirstErr())
		commit()
		if strays := f.strays(follow.StraysRequest{Write: true}); strays.Written != 0 || len(strays.Troubles) != 2 {
			t.Fatalf("while the transaction is open here: %+v", strays)
		}
		f.must(f.begins(f.here, "till", "orders", "own").EndTransaction(f.ctx, kgo.TryCommit)) // aborts the first part
		if strays := f.strays(follow.StraysRequest{Write: true}); strays.Written != 3 || len(strays.Troubles) != 0 {
			t.Fatalf("not the whole transaction: %+v", strays)
		}
		f.must(p.BeginTransaction())
		f.must(p.ProduceSync(f.ctx, &kgo.Record{Topic: "orders", Value: []byte("next")}).FirstErr())
		commit()
		if strays := f.strays(follow.StraysRequest{Write: true}); strays.Written != 1 || len(strays.Troubles) != 0 {
			t.Fatalf("the producer's next transaction: %+v", strays)
		}
		f.here.WantValues("orders", "first", "own", "first", "second", "next") // with the aborted record
		strays, err := f.here.Follow().Strays(f.ctx, "old", follow.StraysRequest{})
		if err != nil || len(strays.Records)+len(strays.Troubles) > 0 {
			t.Errorf("left: %+v, %v", strays, err)
		}
	})
}

func TestStraysAreWrittenOnceByTwoAskers(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 2, Voters: 1, Settings: fewShards}, func(t *testing.T, c *clustertest.Cluster) {
		f := newFollowing(t, c)
		f.here = c.Node(1)
		f.source.CreateTopic("orders", 1, -1)
		f.add(follow.AddRequest{})
		f.mustSwitch()
		f.source.Produce("orders", "a", "b", "c")
		var asking sync.WaitGroup
		var mu sync.Mutex
		written := 0
		write := func(n *clustertest.Node) {
			strays, err := n.Follow().Strays(f.ctx, "old", follow.StraysRequest{Write: true})
			mu.Lock()
			defer mu.Unlock()
			if err == nil {
				written += strays.Written
			} else if !errors.Is(err, kerr.PolicyViolation) {
				t.Error(err)
			}
		}
		for _, n := range c.Nodes() {
			asking.Go(func() { write(n) })
		}
		asking.Wait()
		for _, n := range c.Nodes() { // each may have its turn afterwards
			f.source.Produce("orders", "later")
			write(n)
		}
		if written != 5 {
			t.Fatalf("5 strays were written as %d", written)
		}
	})
}

func TestStraysBehindAnOpenTransaction(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		f := newFollowing(t, c)
		f.source.CreateTopic("orders", 1, -1)
		open := f.begins(f.source, "till", "orders", "before the cutover")
		f.add(follow.AddRequest{})
		f.mustSwitch()
		f.source.Produce("orders", "a")
		if s := f.strays(follow.StraysRequest{}); len(s.Records) != 1 || len(s.Troubles) > 0 {
			t.Fatalf("a stray outside of transactions: %+v", s)
		}
		late := f.begins(f.source, "shop", "orders", "b")
		f.source.Produce("orders", "c")
		for _, written := range []int{1, 0} { // the cut must not pass the undecided record
			if s := f.strays(follow.StraysRequest{Write: true}); s.Written != written || len(s.Records) != 1+written || len(s.Troubles) != 1 || !strings.Contains(s.Troubles[0].What, "unknown") {
				t.Fatalf("beside an undecided record: %+v", s)
			}
		}
		f.must(late.EndTransaction(f.ctx, kgo.TryCommit))
		f.must(open.EndTransaction(f.ctx, kgo.TryAbort))
		written := 0
		f.until("the other strays are written", func(*follow.Status) bool {
			written += f.strays(follow.StraysRequest{Write: true}).Written
			return written >= 2
		})
		f.here.WantValues("orders", "before the cutover", "a", "b", "c")

		f.source.Stop()
		f.lookNow()
		f.until("the count is unknown", func(st *follow.Status) bool { return strings.Contains(st.StraysUnknown, "does not respond") })
	})
}

func TestStraysDoNotOverwriteState(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, cluster *clustertest.Cluster) {
		f := newFollowing(t, cluster)
		f.source.CreateTopic(rest.Topic, 1, -1, "cleanup.policy=compact")
		f.source.CreateTopic("balances", 1, -1, "cleanup.policy=compact")
		f.source.CreateTopic("orders", 1, -1)
		f.source.CreateTopic("clicks", 1, -1)
		f.add(follow.AddRequest{})
		f.mustSwitch()
		topics := []string{rest.Topic, "balances", "orders", "clicks"}
		for _, topic := range topics {
			f.source.Produce(topic, "stray")
		}
		s := f.strays(follow.StraysRequest{Allowed: func(topic string) bool { return topic != "clicks" }})
		if len(s.Records) != 3 || !mentions(s.Warnings, "balances: It is compacted") || !mentions(s.Warnings, "schema id") ||
			len(s.Troubles) != 1 || !strings.Contains(s.Troubles[0].What, "not searched") {
			t.Errorf("the list: %+v", s)
		}
		for _, c := range []struct {
			topics   string
			troubles int
			ends     []int64
		}{{"ord.*", 0, []int64{0, 0, 1, 0}}, {"", 2, []int64{0, 0, 1, 1}}, {".*", 1, []int64{0, 1, 1, 1}}} {
			s := f.strays(follow.StraysRequest{Write: true, Topics: c.topics})
			var ends []int64
			for _, topic := range topics {
				ends = append(ends, f.offsets(topic).LogEnd)
			}
			if !slices.Equal(ends, c.ends) || len(s.Troubles) != c.troubles {
				t.Errorf("--topics %q: the logs end at %v after %+v", c.topics, ends, s)
			}
		}
	})
}

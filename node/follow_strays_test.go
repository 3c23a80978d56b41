package node

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/metadata/memstore"
	"github.com/gregor-broker/gregor/node/follow"
	"github.com/gregor-broker/gregor/replication"
	"github.com/gregor-broker/gregor/storage"
	"github.com/gregor-broker/gregor/storage/remote"
	"github.com/gregor-broker/gregor/storage/vfs"
)

func (f *following) writesStrays(topics string, records, troubles int) {
	f.t.Helper()
	if got := f.strays(follow.StraysRequest{Write: true, Topics: topics}); got.Written != records || len(got.Troubles) != troubles {
		f.t.Fatalf("want %d records and %d troubles: %+v", records, troubles, got)
	}
}

func TestStraysOfAnotherTopicIDAreNotWrittenUnasked(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFollowing(t)
		f.create(f.source, "orders", nil)
		f.write(f.source, "orders", "a")
		f.add(follow.AddRequest{})
		f.mustSwitch()
		_, err := f.admin(f.source).DeleteTopic(f.ctx, "orders")
		f.must(err)
		f.create(f.source, "orders", nil)
		f.write(f.source, "orders", "a")
		f.writesStrays("", 0, 1)
		f.writesStrays("orders", 1, 0)
	})
}

func TestStraysBelowTheCut(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFollowing(t)
		restart, store, disk := f.replaceableSource(), memstore.New(), vfs.NewMem()
		restart(Options{Store: store, FS: disk})
		f.create(f.source, "orders", nil)
		f.write(f.source, "orders", "a")
		synced := disk.KillClone()
		f.write(f.source, "orders", "b", "c")
		f.add(follow.AddRequest{})
		f.mustSwitch()
		for _, late := range []string{"late", "later"} { // the second time, the source loses a stray that was written
			restart(Options{Store: store, FS: synced.KillClone()})
			f.writesStrays("", 0, 0)
			f.write(f.source, "orders", late)
			f.until("it is counted", func(st *follow.Status) bool { return st.Strays == 1 })
			f.writesStrays("", 1, 0)
			f.writesStrays("", 0, 0)
		}
		f.reads("orders", "a", "b", "c", "late", "later")
	})
}

func TestSplitTransactionInTheBucket(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := withTieredMirror(t, remote.NewMemory())
		p := f.begins(f.source, "till", "t", "debit")
		f.reaches("t", 3)
		f.switchNow(1, 0)
		f.must(p.ProduceSync(f.ctx, &kgo.Record{Topic: "t", Value: []byte("credit")}).FirstErr())
		f.must(p.EndTransaction(f.ctx, kgo.TryCommit))
		f.until("the source has the marker", func(*follow.Status) bool {
			there, err := f.source.partitions.Partition("t", 0)
			f.must(err)
			at := there.Snapshot()
			return at.LastStable == at.LogEnd
		})
		f.write(f.here, "t", "own")
		f.until("tiered", func(*follow.Status) bool { return f.offsets("t").LocalStart == 5 })
		f.writesStrays("", 2, 0)
		f.writesStrays("", 0, 0)
	})
}

// A topic that is undeleted here has a new id and no cut, like one that is created here.
func TestStraysAreNotAddedUnaskedToRecordsOfUnknownOrigin(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFollowing(t)
		f.add(follow.AddRequest{})
		f.mustSwitch()
		for _, topic := range []string{"empty", "filled"} {
			f.create(f.source, topic, nil)
			f.create(f.here, topic, nil)
			f.write(f.source, topic, "a")
		}
		f.write(f.here, "filled", "a")
		f.writesStrays("", 1, 1)
		f.write(f.source, "empty", "b")
		f.writesStrays("", 1, 1)
		f.writesStrays("filled", 1, 0)
		f.reads("empty", "a", "b")
	})
}

func TestSplitTransactionAfterCompaction(t *testing.T) {
	for name, c := range map[string]struct{ here, source, markerGoes, whole bool }{
		"nowhere": {whole: true}, "at the source": {source: true, whole: true}, "here": {here: true},
		"in both": {here: true, source: true}, "of all that the source got later": {source: true, markerGoes: true},
	} {
		runSimulated(t, name, func(t *testing.T) {
			f := newFollowing(t, "log.cleaner.backoff.ms=20", "producer.id.expiration.ms=2000", "producer.id.expiration.check.interval.ms=500")
			f.here = inMemory(t, "log.cleaner.backoff.ms=20")
			f.create(f.source, "t", map[string]*string{"cleanup.policy": new("compact"), "min.cleanable.dirty.ratio": new("0.001")})
			uncompressed := kgo.ProducerBatchCompression(kgo.NoCompression())
			send := func(cl *kgo.Client, key string) {
				f.must(cl.ProduceSync(f.ctx, &kgo.Record{Topic: "t", Key: []byte(key), Value: []byte(key)}).FirstErr())
			}
			compact := func(n *Node) {
				f.must(f.configure(n, "t", "segment.ms=50"))
				filler := f.client(n, uncompressed)
				f.until("compacted", func(*follow.Status) bool {
					send(filler, "filler")
					p, err := n.partitions.Partition("t", 0)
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
	simulated(t, func(t *testing.T) {
		f := newFollowing(t)
		restart, store, disk := f.replaceableSource(), memstore.New(), vfs.NewMem()
		restart(Options{Store: store, FS: disk})
		f.create(f.source, "orders", nil)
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
		restart(Options{Store: store, FS: synced})
		late := f.begins(f.source, "till", "orders", "late")
		send(late, 12)
		f.must(late.EndTransaction(f.ctx, kgo.TryCommit))
		f.until("the transaction is committed", func(st *follow.Status) bool { return st.MoreStrays })
		f.writesStrays("", 1201, 0)
	})
}

// With acks=1, a source acknowledges records that no consumer can read yet.
func TestUncommittedLateWritesAreReported(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFollowing(t)
		f.create(f.source, "orders", nil)
		f.add(follow.AddRequest{})
		f.mustSwitch()
		hold := f.source.partitions.Hold(time.Minute) // keeps the high watermark where it is
		p, err := f.source.partitions.Partition("orders", 0)
		f.must(err)
		_, err = p.Append(records(false), replication.AppendOptions{Acks: 1, Version: 13, Origin: storage.Client, Now: time.Now()})
		f.must(err)
		f.writesStrays("", 0, 1)
		hold.Release()
		f.writesStrays("", 1, 0)
	})
}

package node

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/metadata/memstore"
	"github.com/gregor-broker/gregor/node/follow"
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

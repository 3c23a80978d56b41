package cluster

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/link/follow"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/memstore"
	"github.com/gregor-broker/gregor/metadata/retry"
	"github.com/gregor-broker/gregor/node"
	"github.com/gregor-broker/gregor/storage/vfs"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// snapshotOf copies the metadata and the disk of a source. Each result of the returned function is a new copy of that snapshot.
func (f *following) snapshotOf(from *memstore.Store, disk *vfs.Mem) func() node.Options {
	kvs, _, err := retry.List(f.ctx, from, "")
	f.must(err)
	files := disk.KillClone()
	return func() node.Options {
		store := memstore.New()
		for _, kv := range kvs {
			if kv.Lease == 0 {
				_, err := store.Txn(f.ctx, metadata.Txn{Then: []metadata.Op{{Key: kv.Key, Value: kv.Value}}})
				f.must(err)
			}
		}
		return node.Options{Store: store, FS: files.KillClone()}
	}
}

func TestSourceFromADiskSnapshot(t *testing.T) {
	testutil.OnlyInFull(t, "simulates a long time or much data")
	for _, tc := range []struct {
		written []string
		// restartsBefore and restartsAfter raise the source's leader epoch before the lost records and after the new records.
		restartsBefore, restartsAfter bool
	}{
		{written: nil},
		{written: []string{"x"}},
		{written: []string{"x", "y"}},
		{written: []string{"x", "y", "z"}},
		{written: []string{"x"}, restartsAfter: true},
		{written: []string{"x", "y", "z"}, restartsAfter: true},
		{written: []string{"x", "y"}, restartsBefore: true},
	} {
		clustertest.RunCase(t, fmt.Sprintf("%+v", tc), clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
			f := newFollowing(t, c)
			restart, store, disk := f.replaceableSource(), memstore.New(), vfs.NewMem()
			restart(node.Options{Store: store, FS: disk})
			f.source.CreateTopic("orders", 1, -1)
			f.source.Produce("orders", "a")
			snapshot := f.snapshotOf(store, disk)
			source := snapshot()
			if restart(source); tc.restartsBefore {
				restart(source)
			}
			f.source.Produce("orders", "b", "c")
			f.add(follow.AddRequest{})
			f.reaches("orders", 3)
			f.must(f.here.Follow().Change(f.ctx, "old", follow.Change{Paused: new(true)}))
			source = snapshot()
			restart(source)
			if f.source.Produce("orders", tc.written...); tc.restartsAfter {
				restart(source)
			}
			if f.resume(); len(tc.written) < 2 {
				f.troubled("orders", hasStopped)
				f.resume()
			}
			if tc.restartsBefore { // a source with a lower epoch than the mirror's records serves no fetch
				f.switchExpires("UNKNOWN_LEADER_EPOCH")
			} else {
				f.switchExpires("used a leader epoch of orders-0 twice")
				f.troubled("", "add it again")
			}
			f.must(f.here.Follow().Remove(f.ctx, "old", false))
			f.add(follow.AddRequest{})
			f.mustSwitch()
			f.here.WantValues("orders", append([]string{"a"}, tc.written...)...)
		})
	}
}

// The source's batch is larger than the mirror's, so it fits only into a response that has no other batch before it.
func TestEveryPartitionIsComparedWithItsSource(t *testing.T) {
	testutil.OnlyInFull(t, "simulates a long time or much data")
	const partitions = 6
	for differing := range int32(partitions) {
		clustertest.RunCase(t, fmt.Sprint(differing), clustertest.Options{}, func(t *testing.T, cluster *clustertest.Cluster) {
			f := newFollowing(t, cluster)
			restart, store, disk := f.replaceableSource(), memstore.New(), vfs.NewMem()
			write := func(partition int32, size int) {
				c := f.client(f.source, kgo.ProducerBatchCompression(kgo.NoCompression()))
				f.must(c.ProduceSync(f.ctx, &kgo.Record{Topic: "orders", Partition: partition, Value: []byte(strings.Repeat("v", size))}).FirstErr())
			}
			restart(node.Options{Store: store, FS: disk})
			f.source.CreateTopic("orders", partitions, 1)
			for n := range int32(partitions) {
				write(n, 2000)
			}
			snapshot := f.snapshotOf(store, disk)
			restart(snapshot())
			write(differing, 10)
			f.add(follow.AddRequest{})
			f.until("all is copied", func(*follow.Status) bool {
				var records int64
				for n := range int32(partitions) {
					if p, err := f.here.Partitions.Partition("orders", n); err == nil {
						records += p.Snapshot().HighWatermark
					}
				}
				return records == partitions+1
			})
			f.must(f.here.Follow().Change(f.ctx, "old", follow.Change{Paused: new(true)}))
			restart(snapshot())
			write(differing, 3000)
			f.resume()
			f.troubled("", fmt.Sprintf("orders-%d twice", differing))
			f.switchOver(follow.SwitchRequest{Now: true})
			if s := f.strays(follow.StraysRequest{}); len(s.Troubles) == 0 {
				t.Errorf("the search for strays claims to be complete: %+v", s)
			}
		})
	}
}

func TestComparisonIsNotRepeatedForANewTopic(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, cluster *clustertest.Cluster) {
		const size = 500_000
		f := newFollowing(t, cluster)
		f.source.CreateTopic("orders", 1, -1)
		c := f.client(f.source, kgo.ProducerBatchCompression(kgo.NoCompression()))
		f.must(c.ProduceSync(f.ctx, &kgo.Record{Topic: "orders", Value: make([]byte, size)}).FirstErr())
		f.add(follow.AddRequest{})
		f.reaches("orders", 1)
		f.source.CreateTopic("bills", 1, -1)
		f.source.Produce("bills", "a")
		f.reaches("bills", 1)
		f.mustSwitch()
		volumes, _ := f.source.Partitions.Volumes()
		if sent := volumes["orders"].BytesOut.Load(); sent < size || sent >= 2*size {
			t.Errorf("the source has sent %d bytes for a batch of %d", sent, size)
		}
	})
}

// The source is started from a snapshot in order to get a deleted topic back.
func TestTopicThatReturnsFromASnapshotIsCompared(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		f := newFollowing(t, c)
		restart, store, disk := f.replaceableSource(), memstore.New(), vfs.NewMem()
		restart(node.Options{Store: store, FS: disk})
		f.source.CreateTopic("bills", 1, -1)
		f.source.CreateTopic("orders", 1, -1)
		f.source.Produce("orders", "a")
		snapshot := f.snapshotOf(store, disk)
		restart(snapshot())
		f.source.Produce("orders", "b")
		f.add(follow.AddRequest{})
		f.reaches("orders", 2)
		_, err := f.admin(f.source).DeleteTopic(f.ctx, "orders")
		f.must(err)
		f.troubled("orders", "gone at the source")
		f.must(f.here.Follow().Change(f.ctx, "old", follow.Change{Paused: new(true)}))
		restart(snapshot())
		f.source.Produce("orders", "x", "y")
		f.resume()
		f.troubled("", "orders-0 twice")
	})
}

// The source is down from before the failover until its start from snapshots. The search either finds all late writes, or fails each time.
func TestStraysOfASourceFromADiskSnapshot(t *testing.T) {
	testutil.OnlyInFull(t, "simulates a long time or much data")
	for _, written := range [][]string{nil, {"x"}, {"x", "y"}, {"x", "y", "z"}} {
		// The restarts raise the source's leader epoch before the lost records, and after the late writes.
		for _, restarts := range []struct{ before, after int }{{1, 0}, {1, 1}, {3, 0}, {3, 4}} {
			clustertest.RunCase(t, fmt.Sprint(written, restarts), clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
				f := newFollowing(t, c)
				restart, store, disk := f.replaceableSource(), memstore.New(), vfs.NewMem()
				source := node.Options{Store: store, FS: disk}
				restart(source)
				f.source.CreateTopic("orders", 1, -1)
				f.source.Produce("orders", "a")
				snapshot := f.snapshotOf(store, disk)
				f.source.Produce("orders", "b", "c")
				source = f.snapshotOf(store, disk)()
				for range restarts.before {
					restart(source)
				}
				f.source.Produce("orders", "d", "e")
				f.add(follow.AddRequest{})
				f.reaches("orders", 5)
				f.must(f.here.Follow().Change(f.ctx, "old", follow.Change{Paused: new(true)}))
				f.switchOver(follow.SwitchRequest{Now: true})
				f.must(f.here.Follow().Change(f.ctx, "old", follow.Change{Paused: new(true)}))
				f.writesStrays("", 0, 0)
				source = snapshot()
				restart(source)
				f.source.Produce("orders", written...)
				for range restarts.after {
					restart(source)
				}
				reusesEpoch := restarts.before == 1 && len(written) > 0
				for range 2 { // the first call may move the cut
					s := f.strays(follow.StraysRequest{Write: true})
					if told := len(s.Troubles) > 0 && strings.Contains(s.Troubles[0].What, "orders-0 twice"); told != reusesEpoch || !told && len(s.Troubles) > 0 {
						t.Fatalf("epoch used twice: %v; the search says %+v", reusesEpoch, s)
					}
				}
				if !reusesEpoch {
					f.here.WantValues("orders", append([]string{"a", "b", "c", "d", "e"}, written...)...)
				}
			})
		}
	}
}

// A source that has lost its last records in a crash leads in a new epoch, so the search finds its late writes.
func TestStraysOfASourceThatHasLostItsLastRecord(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		f := newFollowing(t, c)
		restart, store, disk := f.replaceableSource(), memstore.New(), vfs.NewMem()
		restart(node.Options{Store: store, FS: disk})
		f.source.CreateTopic("orders", 1, -1)
		f.source.Produce("orders", "a")
		snapshot := f.snapshotOf(store, disk)
		f.source.Produce("orders", "b")
		f.add(follow.AddRequest{})
		f.reaches("orders", 2)
		f.switchOver(follow.SwitchRequest{Now: true})
		restart(snapshot())
		f.writesStrays("", 0, 0)
		f.source.Produce("orders", "x")
		f.writesStrays("", 1, 0)
		f.here.WantValues("orders", "a", "b", "x")
	})
}

func TestRecordsThatASnapshotBringsBackAreReported(t *testing.T) {
	for _, then := range testutil.Size([]string{"acknowledged"}, []string{"left", "acknowledged", "deleted again"}) {
		clustertest.RunCase(t, then, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
			f := newFollowing(t, c)
			restart, store, disk := f.replaceableSource(), memstore.New(), vfs.NewMem()
			restart(node.Options{Store: store, FS: disk})
			f.source.CreateTopic("orders", 1, -1)
			f.source.Produce("orders", "a", "b", "c")
			snapshot := f.snapshotOf(store, disk)
			f.add(follow.AddRequest{})
			f.reaches("orders", 3)
			f.deleteAtSource("orders", 2)
			restart(snapshot())
			f.troubled("orders", "has older records again")
			switch then {
			case "acknowledged":
				f.must(f.here.Follow().Change(f.ctx, "old", follow.Change{Acknowledge: true}))
				_, err := f.admin(f.source).DeleteRecords(f.ctx, kadm.Offsets{"orders": {0: {Topic: "orders", At: 1}}})
				f.must(err)
			case "deleted again":
				f.deleteAtSource("orders", 2)
			}
			if then != "left" {
				f.until("the report ends", func(st *follow.Status) bool { return !strings.Contains(fmt.Sprint(st.Troubles), "older records") })
			}
			r := f.switchOver(follow.SwitchRequest{Wait: true})
			if warned := strings.Contains(fmt.Sprint(r.Warnings), "orders-0: It lacks older records"); !r.Switched || warned != (then == "left") {
				t.Fatalf("%+v", r)
			}
			f.here.WantValues("orders", "c")
		})
	}
}

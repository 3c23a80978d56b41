package cluster

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregor-broker/gregor/link/follow"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/memstore"
	"github.com/gregor-broker/gregor/metadata/retry"
	"github.com/gregor-broker/gregor/node"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/vfs"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// replaceableSource returns a function that stops the source, and starts another at the same advertised address.
func (f *following) replaceableSource() (restart func(node.Options)) {
	var far atomic.Pointer[clustertest.Node]
	address := f.relay(func() string { return far.Load().Addr("") }, func() {})
	return func(o node.Options) {
		f.source.Stop()
		f.source = f.cluster.StandaloneWith(o, append([]string{"log.dirs=/data", "advertised.listeners=PLAINTEXT://" + address}, openByDefault...)...)
		far.Store(f.source)
		f.bootstrap = address
	}
}

func (f *following) pausesFor(words string) {
	f.t.Helper()
	f.troubled("", "paused itself")
	f.troubled("", words)
}

func (f *following) resume() {
	f.t.Helper()
	f.must(f.here.Follow().Change(f.ctx, "old", follow.Change{Paused: new(false)}))
}

func TestStandbyOutlivesAnEmptySource(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		f := newFollowing(t, c)
		restart := f.replaceableSource()
		restart(node.Options{Store: memstore.New(), FS: vfs.NewMem(), ClusterID: f.source.ClusterID()})
		f.source.CreateTopic("orders", 1, -1)
		f.source.Produce("orders", "a")
		f.addACLs(f.source, allowing("User:ANONYMOUS", kadm.OpAll).Topics("orders"))
		f.add(follow.AddRequest{Groups: metadata.GroupsByOffsets, Deletes: true})
		f.reaches("orders", 1)
		restart(node.Options{Store: memstore.New(), FS: vfs.NewMem(), ClusterID: f.source.ClusterID()})
		f.source.CreateTopic("orders", 1, -1)
		f.pausesFor("none of its former topics")
		if r := f.switchOver(follow.SwitchRequest{Now: true}); !r.Switched || len(f.here.Image().ACLs().All()) != 1 {
			t.Fatalf("%+v", r)
		}
		f.here.WantValues("orders", "a")
	})
}

// The restored source lacks an ACL, and no record.
func TestStandbyOutlivesARestoredSource(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		f := newFollowing(t, c)
		restart, disk, lost, restored := f.replaceableSource(), vfs.NewMem(), memstore.New(), memstore.New()
		restart(node.Options{Store: lost, FS: disk})
		f.source.CreateTopic("orders", 1, -1)
		f.source.Produce("orders", "a")
		kvs, revision, err := retry.List(f.ctx, lost, "")
		f.must(err)
		f.addACLs(f.source, allowing("User:ANONYMOUS", kadm.OpAll).Topics("orders"))
		f.add(follow.AddRequest{})
		f.reaches("orders", 1)
		_, ops, err := metadata.RestorationFrom(metadata.RestoreSource{}, kvs, revision, f.source.ID(), nil, time.Now())
		f.must(err)
		for _, txn := range metadata.Batches(ops, restored.Limits(), metadata.Unformed()) {
			_, err := restored.Txn(f.ctx, txn)
			f.must(err)
		}
		restart(node.Options{Store: restored, FS: disk})
		f.source.Produce("orders", "b")
		f.pausesFor("was restored")
		if len(f.here.Image().ACLs().All()) != 1 {
			t.Fatal("the ACL is gone")
		}
		f.resume()
		f.until("no loss is accepted", func(*follow.Status) bool { return !f.here.Image().Link().AcceptsLoss })
		f.mustSwitch()
		f.here.WantValues("orders", "a", "b")
	})
}

// restorePoint returns a function that restores the source to its present state, with its metadata and its disk.
func (f *following) restorePoint(restart func(node.Options), store *memstore.Store, disk *vfs.Mem) (restore func()) {
	kvs, revision, err := retry.List(f.ctx, store, "")
	f.must(err)
	files, restored := disk.KillClone(), memstore.New()
	return func() {
		_, ops, err := metadata.RestorationFrom(metadata.RestoreSource{}, kvs, revision, f.source.ID(), nil, time.Now())
		f.must(err)
		for _, txn := range metadata.Batches(ops, restored.Limits(), metadata.Unformed()) {
			_, err := restored.Txn(f.ctx, txn)
			f.must(err)
		}
		restart(node.Options{Store: restored, FS: files})
	}
}

// withRestorePoint follows the topic "orders", which has two records with the same key at the restore point.
func withRestorePoint(t *testing.T, c *clustertest.Cluster) (f *following, restore func()) {
	f = newFollowing(t, c)
	restart, store, disk := f.replaceableSource(), memstore.New(), vfs.NewMem()
	restart(node.Options{Store: store, FS: disk})
	f.source.CreateTopic("orders", 1, -1)
	f.source.Produce("orders", "a", "a")
	f.add(follow.AddRequest{})
	f.reaches("orders", 2)
	return f, f.restorePoint(restart, store, disk)
}

func (f *following) deleteAtSource(topic string, below int64) {
	f.t.Helper()
	_, err := f.admin(f.source).DeleteRecords(f.ctx, kadm.Offsets{topic: {0: {Topic: topic, At: below}}})
	f.must(err)
	f.until("the deletion is copied", func(*follow.Status) bool { return f.offsets(topic).LogStart == below })
}

func (f *following) configure(n *clustertest.Node, topic string, settings ...string) error {
	f.t.Helper()
	var changes []kadm.AlterConfig
	for _, setting := range settings {
		key, value, _ := strings.Cut(setting, "=")
		changes = append(changes, kadm.AlterConfig{Name: key, Value: &value})
	}
	results, err := f.admin(n).AlterTopicConfigs(f.ctx, changes, topic)
	f.must(err)
	return results[0].Err
}

func TestNoCutoverWithoutWhatARestoreBringsBack(t *testing.T) {
	testutil.OnlyInFull(t, "simulates a long time or much data")
	for name, change := range map[string]func(*following){
		"deleted records": func(f *following) { f.deleteAtSource("orders", 1) },
		"compacted records": func(f *following) {
			f.must(f.configure(f.source, "orders", "cleanup.policy=compact", "max.compaction.lag.ms=1000"))
			f.until("compacted", func(*follow.Status) bool {
				p, err := f.here.Partitions.Partition("orders", 0)
				f.must(err)
				led, leads := p.Led()
				return leads && led.Log.CleanedBelow() > 0
			})
		},
		"a later partition": func(f *following) {
			_, err := f.admin(f.source).UpdatePartitions(f.ctx, 2, "orders")
			f.must(err)
			f.until("two partitions", func(st *follow.Status) bool { return st.Partitions == 2 })
		},
	} {
		clustertest.RunCase(t, name, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
			f, restore := withRestorePoint(t, c)
			change(f)
			restore()
			f.pausesFor("was restored")
			f.resume()
			f.troubled("orders", "add it again")
			time.Sleep(10 * time.Second) // simulated time; the error must outlast further looks at the source
			f.switchExpires("add it again")
			f.must(f.here.Follow().Remove(f.ctx, "old", false))
			f.add(follow.AddRequest{})
			f.mustSwitch()
			f.here.WantValues("orders", "a", "a")
		})
	}
}

func TestRestoredSourceDeletesTheRecordsAgain(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		f, restore := withRestorePoint(t, c)
		f.deleteAtSource("orders", 1)
		restore()
		f.pausesFor("was restored")
		f.resume()
		f.troubled("orders", "starts at offset 1 here and at 0")
		f.deleteAtSource("orders", 1)
		f.mustSwitch()
	})
}

// A standby that was restored itself has leader epochs far above those of its source.
func TestStandbyWithHighEpochsNoticesARestore(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		f, restore := withRestorePoint(t, c)
		id := metadata.PartitionID{Topic: f.here.Image().Topic("orders").ID}
		f.must(f.here.Controller.RaiseEpochs(f.ctx, []metadata.EpochRaise{{PartitionID: id, Epoch: 1 << 30}}))
		f.source.Produce("orders", "only")
		f.reaches("orders", 3)
		restore()
		f.pausesFor("was restored")
		f.here.WantValues("orders", "a", "a", "only")
	})
}

func TestRestorePointThatIsOlderThanAllMirrors(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		f, restore := withRestorePoint(t, c)
		f.must(f.here.Follow().Remove(f.ctx, "old", false))
		f.source.CreateTopic("bills", 1, -1)
		f.source.Produce("bills", "only")
		f.add(follow.AddRequest{Topics: "bills", Deletes: true})
		f.reaches("bills", 1)
		restore()
		f.pausesFor("was restored")
		f.here.WantValues("bills", "only")
	})
}

func TestGapOfARestoreIsNoSignOfCompactionAmongStrays(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		f, restore := withRestorePoint(t, c)
		f.must(f.configure(f.source, "orders", "cleanup.policy=compact"))
		f.until("the mirror is compacted", func(*follow.Status) bool {
			return f.here.Image().Topic("orders").Configs["cleanup.policy"] == "compact"
		})
		restore()
		f.pausesFor("was restored")
		p, err := f.source.Partitions.Partition("orders", 0)
		f.must(err)
		led, _ := p.Led()
		gap := protocol.Batch(protocol.AppendBatch(nil, protocol.BatchParams{LeaderEpoch: led.Epoch, BaseTimestamp: -1}, nil))
		gap.SetBaseOffset(1_000_000) // as after a restore from a bucket
		_, err = led.Log.AppendAsFollower(gap, led.Epoch)
		f.must(err)
		f.source.Produce("orders", "late")
		f.switchOver(follow.SwitchRequest{Now: true})
		if s := f.strays(follow.StraysRequest{}); len(s.Records) != 1 || len(s.Troubles) > 0 {
			t.Errorf("%+v", s)
		}
	})
}

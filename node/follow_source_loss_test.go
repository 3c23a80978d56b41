package node

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/memstore"
	"github.com/gregor-broker/gregor/node/follow"
	"github.com/gregor-broker/gregor/node/internal/retry"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// replaceableSource returns a function that stops the source, and starts another at the same advertised address.
func (f *following) replaceableSource() (restart func(Options)) {
	var far atomic.Pointer[Node]
	address := f.relay(func() string { return far.Load().Addr("") }, func() {})
	return func(o Options) {
		stopNode(f.t, f.source)
		f.source = startNode(f.t, o, append([]string{"log.dirs=/data", "advertised.listeners=PLAINTEXT://" + address}, openByDefault...)...)
		far.Store(f.source)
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
	simulated(t, func(t *testing.T) {
		f := newFollowing(t)
		restart := f.replaceableSource()
		restart(Options{Store: memstore.New(), FS: vfs.NewMem(), ClusterID: f.source.ClusterID()})
		f.create(f.source, "orders", nil)
		f.write(f.source, "orders", "a")
		f.addACLs(f.source, allowing("User:ANONYMOUS", kadm.OpAll).Topics("orders"))
		f.add(follow.AddRequest{Groups: metadata.GroupsByOffsets, Deletes: true})
		f.reaches("orders", 1)
		restart(Options{Store: memstore.New(), FS: vfs.NewMem(), ClusterID: f.source.ClusterID()})
		f.create(f.source, "orders", nil)
		f.pausesFor("none of its former topics")
		if r := f.switchOver(follow.SwitchRequest{Now: true}); !r.Switched || len(f.here.controller.Image().ACLs().All()) != 1 {
			t.Fatalf("%+v", r)
		}
		f.reads("orders", "a")
	})
}

// The restored source lacks an ACL, and no record.
func TestStandbyOutlivesARestoredSource(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFollowing(t)
		restart, disk, lost, restored := f.replaceableSource(), vfs.NewMem(), memstore.New(), memstore.New()
		restart(Options{Store: lost, FS: disk})
		f.create(f.source, "orders", nil)
		f.write(f.source, "orders", "a")
		kvs, revision, err := retry.List(f.ctx, lost, "")
		f.must(err)
		f.addACLs(f.source, allowing("User:ANONYMOUS", kadm.OpAll).Topics("orders"))
		f.add(follow.AddRequest{})
		f.reaches("orders", 1)
		_, ops, err := metadata.Restoration(kvs, revision, f.source.ID(), nil, time.Now())
		f.must(err)
		for _, txn := range metadata.Batches(ops, restored.Limits(), metadata.Unformed()) {
			_, err := restored.Txn(f.ctx, txn)
			f.must(err)
		}
		restart(Options{Store: restored, FS: disk})
		f.write(f.source, "orders", "b")
		f.pausesFor("was restored")
		if len(f.here.controller.Image().ACLs().All()) != 1 {
			t.Fatal("the ACL is gone")
		}
		f.resume()
		f.until("no loss is accepted", func(*follow.Status) bool { return !f.here.controller.Image().Link().AcceptsLoss })
		f.mustSwitch()
		f.reads("orders", "a", "b")
	})
}

package cluster

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregor-broker/gregor/link/follow"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/memstore"
	"github.com/gregor-broker/gregor/node"
	"github.com/gregor-broker/gregor/storage/vfs"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// beforeALoss has copied the records a to d of orders, and the offset 2 of the groups billing, idle and queue. Only idle has committed a
// leader epoch. lose restarts the source with all offsets, but only with the record a.
func beforeALoss(t *testing.T, c *clustertest.Cluster, groups metadata.LinkGroups) (_ *forwarding, lose func()) {
	f := &forwarding{following: newFollowing(t, c)}
	f.wiretap = f.tapSource("log.dirs=/data")
	restart := func(o node.Options) {
		f.source.Stop()
		f.source = c.StandaloneWith(o, f.settings...)
	}
	store, disk := memstore.New(), vfs.NewMem()
	restart(node.Options{Store: store, FS: disk})
	f.source.CreateTopic("orders", 1, -1)
	f.source.CreateTopic("bills", 1, -1)
	f.source.Produce("orders", "a")
	f.source.Produce("bills", "1", "2")
	f.commit(f.source, "billing", "orders", 2)
	f.startShareGroup("queue", "orders", 1)
	epoch := f.source.Image().Topic("orders").Partitions[0].LeaderEpoch
	f.must(f.admin(f.source).CommitAllOffsets(f.ctx, "idle", kadm.Offsets{"orders": {0: {Topic: "orders", At: 2, LeaderEpoch: epoch}}}))
	shorter := f.snapshotOf(store, disk)
	f.source.Produce("orders", "b", "c", "d")
	f.add(follow.AddRequest{Groups: groups, NoAccess: true})
	f.reaches("orders", 4)
	f.copied()
	return f, func() { restart(shorter()) }
}

// readOtherRecords lets the source's groups advance over the records that have replaced the lost ones.
func (f *following) readOtherRecords() {
	f.t.Helper()
	f.source.Produce("orders", "x", "y", "z")
	f.commit(f.source, "billing", "orders", 4)
	f.commit(f.source, "billing", "bills", 2)
	f.startShareGroup("queue", "orders", 4)
}

func (f *following) wantPositions(want string) {
	f.t.Helper()
	got := fmt.Sprintf("billing %d, idle %d, queue %d, bills %d",
		f.committedAt("billing", "orders"), f.committedAt("idle", "orders"), f.shareStart("queue", "orders"), f.committedAt("billing", "bills"))
	if got != want {
		f.t.Errorf("got %s, want %s", got, want)
	}
}

func (f *following) failOverAfterTwoCopies() {
	f.t.Helper()
	time.Sleep(twoCopies) // simulated time, because a copy that changes nothing has no event
	if r := f.switchOver(follow.SwitchRequest{Now: true}); !r.Switched {
		f.t.Fatalf("%+v", r)
	}
}

func TestFailoverSkipsNoRecordThatTheSourceHasLost(t *testing.T) {
	for groups, want := range quickCases(map[metadata.LinkGroups]string{
		metadata.GroupsByOffsets: "billing 2, idle 2, queue 1, bills 2",
		metadata.GroupsByLog:     "billing 1, idle 2, queue 1, bills 2",
		metadata.GroupsNone:      "billing 1, idle 2, queue 1, bills 2",
	}, metadata.GroupsByLog) {
		clustertest.RunCase(t, string(groups), clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
			f, lose := beforeALoss(t, c, groups)
			lose()
			f.troubled("orders", hasStopped)
			f.readOtherRecords()
			f.failOverAfterTwoCopies()
			f.wantPositions(want)
		})
	}
}

func TestOffsetsOfAStoppedPartition(t *testing.T) {
	testutil.OnlyInFull(t, "simulates a long time or much data")
	for name, play := range map[string]func(f *forwarding, lose func()){
		"stay before the fetch has seen the loss": func(f *forwarding, lose func()) {
			f.fetchDelay.Store(int64(time.Hour))
			lose()
			f.readOtherRecords()
			time.Sleep(twoCopies) // the link polls the offsets, while its fetch still waits
			f.until("no fetch has seen the loss", func(st *follow.Status) bool { return !strings.Contains(fmt.Sprint(st.Troubles), hasStopped) })
			f.failOverAfterTwoCopies()
			f.wantPositions("billing 2, idle 2, queue 1, bills 2")
		},
		"stay if the source loses them too": func(f *forwarding, lose func()) {
			lose()
			f.deleteShareOffsets("queue", "orders")
			_, err := f.admin(f.source).DeleteGroups(f.ctx, "idle", "billing")
			f.must(err)
			f.failOverAfterTwoCopies()
			f.wantPositions("billing 2, idle 2, queue 1, bills -1")
		},
		"follow the source again after resume": func(f *forwarding, lose func()) {
			lose()
			f.troubled("orders", hasStopped)
			f.readOtherRecords()
			f.resume()
			f.until("the status says what resume does", func(st *follow.Status) bool { return st.AcceptsLoss })
			f.troubled("orders", "cut back")
			f.mustSwitch()
			f.wantPositions("billing 4, idle 2, queue 4, bills 2")
		},
		"do not move with their group": func(f *forwarding, lose func()) {
			lose()
			f.troubled("orders", hasStopped)
			_, err := f.move("billing", toGregor)
			f.rejected(err, "orders-0")
		},
	} {
		clustertest.RunCase(t, name, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
			play(beforeALoss(t, c, metadata.GroupsByOffsets))
		})
	}
}

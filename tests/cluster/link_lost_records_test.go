package cluster

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/doctor/diagnosis"
	"github.com/gregor-broker/gregor/link/follow"
	"github.com/gregor-broker/gregor/metadata/memstore"
	"github.com/gregor-broker/gregor/node"
	"github.com/gregor-broker/gregor/storage/vfs"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
)

const hasStopped = "keeps records that the source has lost"

// afterALoss has copied the records a, b and c of orders. The source has then lost b and c, and leads in a new epoch.
func afterALoss(t *testing.T, c *clustertest.Cluster) *following {
	f := newFollowing(t, c)
	f.here = c.Node(1)
	restart, store, disk := f.replaceableSource(), memstore.New(), vfs.NewMem()
	restart(node.Options{Store: store, FS: disk})
	f.source.CreateTopic("orders", 1, -1)
	f.source.CreateTopic("bills", 1, -1)
	f.source.Produce("orders", "a")
	shorter := f.snapshotOf(store, disk)
	f.source.Produce("orders", "b", "c")
	f.add(follow.AddRequest{Forward: true, AcceptedRisks: openRisks, NoAccess: true})
	f.reaches("orders", 3)
	restart(shorter())
	f.troubled("orders", hasStopped)
	return f
}

func TestStandbyKeepsTheRecordsThatItsSourceHasLost(t *testing.T) {
	for name, play := range quickCases(map[string]func(*following){
		"other partitions go on": func(f *following) {
			f.source.Produce("orders", "x", "y", "z")
			f.source.Produce("bills", "1")
			f.reaches("bills", 1)
			f.here.WantValues("orders", "a", "b", "c")
		},
		"a failover keeps them": func(f *following) {
			f.source.Produce("orders", "x")
			if r := f.switchOver(follow.SwitchRequest{Now: true}); !r.Switched || !mentions(r.Warnings, "lost records of orders-0") {
				f.t.Fatalf("%+v", r)
			}
			f.writesStrays("", 1, 0)
			f.here.WantValues("orders", "a", "b", "c", "x")
		},
		"resume discards them": func(f *following) {
			f.source.Produce("orders", "x", "y", "z")
			f.resume()
			f.reaches("orders", 4)
			f.troubled("orders", "cut back by 2 records")
			f.mustSwitch()
			f.here.WantValues("orders", "a", "x", "y", "z")
		},
		"neither the end of a pause nor an acknowledgement discards them": func(f *following) {
			f.setPaused(true)
			f.resume()
			f.must(f.here.Follow().Change(f.ctx, "old", follow.Change{Acknowledge: true}))
			time.Sleep(10 * time.Second) // simulated time; the records must outlast several fetches
			f.troubled("orders", hasStopped)
			f.here.WantValues("orders", "a", "b", "c")
		},
		"the next leader keeps them too": func(f *following) {
			leader := f.cluster.Image().Topic("orders").Partitions[0].Leader
			f.cluster.Stop(leader)
			f.here = f.cluster.Node(f.cluster.Running()[0])
			f.source.Produce("orders", "w", "x", "y", "z")
			f.troubled("orders", hasStopped)
			f.until("a lag that is no first copy", func(st *follow.Status) bool { return st.RecordsBehind > 0 && st.FirstCopy == nil })
			f.here.WantValues("orders", "a", "b", "c")
		},
		"equal log ends allow no cutover, and the link stays": func(f *following) {
			f.source.Produce("orders", "x", "y")
			if r := f.switchOver(follow.SwitchRequest{Wait: true}); r.Switched || !strings.Contains(r.Refusal, "lost records of orders-0") {
				f.t.Errorf("%+v", r)
			}
			_, err := f.here.Follow().SetForwarding(f.ctx, "old", follow.ForwardingRequest{})
			f.must(err)
			f.rejected(f.here.Follow().Remove(f.ctx, "old", false), "lost records of orders-0")
		},
		"nothing is forwarded": func(f *following) {
			moved := &forwarding{following: f, conn: f.cluster.Dial(f.cluster.Node(f.cluster.Image().Topic("orders").Partitions[0].Leader).Addr(""))}
			moved.send(sequencedBatch(-1, "x"))
			moved.wantError(kerr.NotEnoughReplicas, "has stopped")
		},
		"the doctor names both ways": func(f *following) {
			f.cluster.Eventually("the finding", func() error {
				var report diagnosis.Report
				f.cluster.Get(1, diagnosis.ReportPath, &report)
				return clustertest.Contains(fmt.Sprint(report.Problems), "has stopped copying, because the source cluster has lost data", "--now", "follow resume")
			})
		},
	}, "a failover keeps them", "resume discards them") {
		clustertest.RunCase(t, name, clustertest.Options{Nodes: 3, Settings: []string{"default.replication.factor=3"}}, func(t *testing.T, c *clustertest.Cluster) {
			play(afterALoss(t, c))
		})
	}
}

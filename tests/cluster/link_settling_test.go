package cluster

import (
	"cmp"
	"maps"
	"slices"
	"testing"

	"github.com/gregor-broker/gregor/coordinator/txn"
	"github.com/gregor-broker/gregor/coordinator/txn/reconcile"
	"github.com/gregor-broker/gregor/link/follow"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
)

// changeLink writes the link as no command would.
func (f *following) changeLink(cuts []metadata.Cut, change func(*metadata.Link)) {
	f.t.Helper()
	link := *f.here.Image().Link()
	change(&link)
	outcome, err := f.here.Controller.ChangeLink(f.ctx, link, cuts)
	if err != nil || outcome.Err != nil {
		f.t.Fatal(outcome, err)
	}
}

// settlingByHand takes the link to settling. No broker can parse its first address, so none has the duty.
func (f *following) settlingByHand() (cuts []metadata.Cut) {
	f.t.Helper()
	f.until("the source's rule for shards is known", func(*follow.Status) bool {
		f.lookNow()
		img := f.here.Image()
		return !slices.ContainsFunc(cutoverOf(f.here).Sleepers(f.ctx), func(s follow.Sleeper) bool {
			p, err := f.here.Partitions.Partition(s.Topic, s.Partition)
			return err != nil || s.Replayed < p.Snapshot().LogEnd || s.NotAsKafka != "" && !img.Topic(s.Topic).Unsigned
		})
	})
	f.changeLink(nil, func(l *metadata.Link) { l.Servers = append([]string{"[no address"}, l.Servers...) })
	f.until("the duty ends", func(st *follow.Status) bool { return len(st.Troubles) > 0 })
	img := f.here.Image()
	for _, t := range img.Topics() {
		for i := range t.Followed() {
			p, err := f.here.Partitions.Partition(t.Name, i)
			f.must(err)
			cuts = append(cuts, metadata.Cut{PartitionID: metadata.PartitionID{Topic: t.ID, Partition: i}, Offset: p.Snapshot().LogEnd})
		}
	}
	f.changeLink(nil, func(l *metadata.Link) { l.State, l.Switch.Now = metadata.LinkClosing, true })
	f.changeLink(nil, func(l *metadata.Link) { l.State = metadata.LinkFrozen })
	f.changeLink(cuts, func(l *metadata.Link) { l.State = metadata.LinkSettling })
	f.until("the logs are ours", func(*follow.Status) bool {
		return !slices.ContainsFunc(cuts, func(c metadata.Cut) bool {
			p, err := f.here.Partitions.PartitionByID(c.Topic, c.Partition)
			return err != nil || p.OfSource()
		})
	})
	return cuts
}

// Each attempt gets one write further than the one before, and judges anew by what it finds.
func TestSettlingIsInterruptedAfterEachWrite(t *testing.T) {
	t.Parallel()
	for name, order := range quickCases(map[string]int{"forwards": 1, "backwards": -1}, "forwards") {
		clustertest.RunCase(t, name, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
			f := newFollowing(t, c)
			cutUnevenly(f)
			f.add(follow.AddRequest{})
			f.copied()
			cuts := f.settlingByHand()
			img := f.here.Image()
			judge := func() ([]txn.Ending, txn.Verdict) {
				evidence, err := cutoverOf(f.here).CollectEvidence(f.ctx, img, cuts)
				f.must(err)
				endings, verdict, _ := evidence.Judge()
				slices.SortFunc(endings, func(a, b txn.Ending) int {
					return order * cmp.Or(cmp.Compare(a.Partition.Topic, b.Partition.Topic), cmp.Compare(a.Partition.Partition, b.Partition.Partition), cmp.Compare(a.ProducerID, b.ProducerID))
				})
				return endings, verdict
			}
			all, first := judge()
			for i := range all {
				left, verdict := judge()
				if !slices.Equal(left, all[i:]) || !maps.Equal(verdict.Committed, first.Committed) || !maps.Equal(verdict.Epochs, first.Epochs) {
					t.Fatalf("after %d markers: %+v, %+v; at first: %+v, %+v", i, left, verdict, all, first)
				}
				f.must(f.here.Reconciler.EndAll(f.ctx, reconcile.OfLink(img), img, all[:i+1])) // those before once more
			}
			for shard := range img.Topic(metadata.TransactionsTopic).Followed() {
				_, verdict := judge()
				f.must(f.here.Reconciler.SendVerdict(f.ctx, img, map[int32][]int32{f.here.ID(): {shard}}, verdict))
			}
			for _, want := range []int{1, 0} {
				if aborted, lowered, err := cutoverOf(f.here).Settle(f.ctx, cuts); aborted != 0 || lowered != want || err != nil {
					t.Fatalf("%d aborted, %d lowered: %v", aborted, lowered, err)
				}
			}
			f.changeLink(nil, func(l *metadata.Link) { l.Servers = l.Servers[1:] })
			f.must(f.here.Controller.Await(f.ctx, func(img *metadata.Image) bool { return img.Link().State == metadata.LinkOwn }))
			f.settledAsDecided()
			if _, _, err := cutoverOf(f.here).Settle(f.ctx, cuts); err == nil {
				t.Error("a late attempt goes on after the switch")
			}
		})
	}
}

package follow

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/replication"
)

// After the source has lost records of a partition, its groups commit offsets of other records than the mirror has. A failover must
// not skip the mirror's records for that reason (rule F5 of design/invariants.md). A link that copies offsets keeps the earlier ones.
// The other links have no earlier offsets, so their failover lowers the doubtful ones to the fork.

// unconfirmedMirrors lists the mirror partitions of which the source may lack records. The caller has read the source's offsets before,
// so every loss that has affected these is found, whether or not a fetch has seen it.
func (d *linkCoordinator) unconfirmedMirrors(ctx context.Context) (unconfirmed []metadata.PartitionID) {
	img := d.o.Cluster.Image()
	r, lastEpochs := d.gather(ctx, img, false), map[metadata.PartitionID]int32{}
	for t, id := range eachMirror(img) {
		switch s, reported := r.mirrors[id]; {
		case t.Gone || d.mirrored[t.Name].id != t.ID: // a topic of this very look may have no leader yet
		case !reported || s.LostAtSource > 0:
			unconfirmed = append(unconfirmed, id)
		case s.End > s.Start && s.EpochsBelow > 0:
			lastEpochs[id] = s.EpochsBelow - 1
		}
	}
	view := d.source.View()
	for id, end := range d.source.EpochEnds(ctx, lastEpochs) {
		there, _ := partitionIn(view, id)
		if end.Err != nil || end.End >= 0 && end.End < r.mirrors[id].End || end.End < 0 && there.LeaderEpoch < lastEpochs[id] {
			unconfirmed = append(unconfirmed, id)
		}
	}
	return unconfirmed
}

// checkAllCopied fails if a cutover would leave outdated offsets behind. At other times, the partitions report their own errors.
func checkAllCopied(img *metadata.Image, unconfirmed []metadata.PartitionID) error {
	for _, id := range unconfirmed {
		if t := img.TopicByID(id.Topic); t != nil && img.Link().Switching() {
			return fmt.Errorf("The offsets of groups in %s-%d are not copied until the source confirms that it has the same records.", t.Name, id.Partition)
		}
	}
	return nil
}

// forkOf returns nil unless a mirror partition has stopped. The other arguments describe its log before the cutover has added markers.
func forkOf(s replication.Shadow, start, end int64, epochsBelow int32) *metadata.Fork {
	if s.LostAtSource == 0 {
		return nil
	}
	return &metadata.Fork{Offset: max(end-s.LostAtSource, start), EpochsBelow: epochsBelow}
}

// checkNoneStopped rejects the move of a group whose offsets would refer to other records in the other cluster.
func (m *groupMove) checkNoneStopped(ctx context.Context, offsets []Offset) error {
	img := m.o.Cluster.Image()
	r := m.gather(ctx, img, false)
	for _, o := range offsets {
		if t := img.Topic(o.Topic); t != nil && r.mirrors[metadata.PartitionID{Topic: t.ID, Partition: o.Partition}].LostAtSource > 0 {
			return reject(kerr.PolicyViolation, "The group reads %s-%d, of which the source has lost records. %s",
				o.Topic, o.Partition, howToContinue(m.link.Name))
		}
	}
	return nil
}

package follow

import (
	"context"
	"fmt"
	"strings"

	"github.com/gregor-broker/gregor/coordinator/logstate"
	"github.com/gregor-broker/gregor/internal/rpc"
	"github.com/gregor-broker/gregor/metadata"
)

// A link with metadata.GroupsNone leaves this cluster's groups running, as every later stage of a migration must. Its topics still
// bring their offsets: the cutover gives them to the groups that have none here. An earlier copy could not be told from a commit here.

// adoptOffsets is the last step before a cutover becomes final, so that a cutover that fails leaves no outdated offsets behind.
func (d *linkCoordinator) adoptOffsets(ctx context.Context, img *metadata.Image, r *reports) error {
	link := img.Link()
	if link.Groups != metadata.GroupsNone {
		return nil
	}
	var positions []logstate.Position
	for _, g := range d.sourceGroups {
		for _, o := range g.Offsets {
			t := img.Topic(o.Topic)
			if !img.IsShadow(t) || t.Gone || !img.HasPartition(o.Topic, o.Partition) || o.Offset < 0 || strings.HasPrefix(g.Group, metadata.TrialPrefix) {
				continue
			}
			s := r.mirrors[metadata.PartitionID{Topic: t.ID, Partition: o.Partition}]
			// After a failover, the log and the offset are of different moments. A consumer that is out of range skips to the end.
			if within := min(max(o.Offset, logStart(img, s)), s.End); link.Switch.Now && within != o.Offset {
				o.Offset, o.LeaderEpoch = within, -1
			}
			positions = append(positions, logstate.Position{
				Group: g.Group, Share: g.Share, Topic: t.Name, TopicID: t.ID, Partition: o.Partition, Offset: o.Offset, LeaderEpoch: o.LeaderEpoch, Metadata: o.Metadata,
			})
		}
	}
	switch err := d.o.Adopt(ctx, positions); {
	case link.Switch.Now && rpc.AllAre(err, rpc.ErrUnknownCall): // a failover cannot wait for an upgrade. COMPAT(0.8)
		d.log.Warn().Err(err).Msg("the cutover leaves the offsets of some groups behind")
	case err != nil:
		return fmt.Errorf("The offsets of groups cannot be stored: %w", err)
	}
	return nil
}

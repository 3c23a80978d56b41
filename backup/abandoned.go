package backup

import (
	"context"
	"crypto/sha256"
	"slices"

	"github.com/gregor-broker/gregor/internal/overlap"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/retry"
)

// adoptAbandoned gives the cluster the tier keys that only an abandoned past has: those of the topics, partitions and series that began
// after the time of a restore with --at. To the cleanup these are deleted topics, whose objects expire with the restore points that have them.
//
// A key outlives its topic until its objects are gone, so the last restore point before each restore or take-over has all keys of its past.
func (t *term) adoptAbandoned(ctx context.Context, img *metadata.Image, listed []Listed) error {
	adopted := map[metadata.PartitionID]bool{}
	var txns []metadata.Txn
	for below := img.Backup().OwnFrom; ; {
		listed = slices.DeleteFunc(slices.Clone(listed), func(p Listed) bool { return numberOf(p.Name) >= below })
		if len(listed) == 0 {
			break
		}
		last, _, err := firstReadable(ctx, t.o.Bucket, img.ClusterID, slices.Backward(listed))
		if isDamage(err) {
			break
		} else if err != nil {
			return err
		}
		for id, key := range last.image.Tiers() {
			// A series is numbered by its first revision, so the cluster's own next series is above one that it adopts.
			switch own := img.Tier(id.Topic, id.Partition); {
			case own != nil && (own.Series >= key.Series || key.Series >= img.Revision):
				continue
			case own != nil || img.TopicByID(id.Topic) != nil:
				id.Topic = standInFor(id.Topic, last.Name)
			}
			if img.Tier(id.Topic, id.Partition) == nil && !adopted[id] {
				adopted[id], txns = true, append(txns, metadata.TxnOf(nil, []metadata.Change{metadata.PutTier(id, *key, 0)}))
			}
		}
		below = min(last.image.Backup().OwnFrom, numberOf(last.Name))
	}
	return overlap.UntilError(ctx, readers, txns, func(ctx context.Context, txn metadata.Txn) error {
		_, err := retry.Commit(ctx, t.o.Metadata, txn) // a key that exists by now stays as it is
		return err
	})
}

// standInFor returns the id of a topic that never existed, for a key whose own topic id is in use. The key names its folder.
func standInFor(topic metadata.ID, point string) metadata.ID {
	sum := sha256.Sum256(append(topic[:], point...))
	return metadata.ID(sum[:len(topic)])
}

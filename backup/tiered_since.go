package backup

import (
	"context"
	"slices"

	"github.com/gregor-broker/gregor/metadata"
	snapshot "github.com/gregor-broker/gregor/metadata/backup"
	"github.com/gregor-broker/gregor/replication/tier/object"
	"github.com/gregor-broker/gregor/storage/remote"
)

// WithTieredSince is for a restore of the metadata from a file. It adds the topics that have become tiered since, as the newest restore
// point has them, and returns their names. The disks lack the older records of such a topic, and nothing in the file would lead to them.
func WithTieredSince(ctx context.Context, store remote.Store, file snapshot.Snapshot) (_ snapshot.Snapshot, topics []string, _ error) {
	img, err := metadata.FromKVs(file.KVs, file.Revision)
	if err != nil || img.Backup().Foreign() { // the later restore points are those of another cluster
		return file, nil, err
	}
	if img.Backup().Newest != "" { // an empty directory may have taken the bucket's place
		if _, err := remote.Stat(ctx, store, object.IDName(img.ClusterID)); err != nil {
			return file, nil, err
		}
	}
	// The restore point that was begun last may have read the metadata after the file did.
	later, err := listPoints(ctx, store, img.ClusterID, img.Backup().Number)
	if err != nil || len(later) == 0 {
		return file, nil, err
	}
	p, _, err := firstReadable(ctx, store, img.ClusterID, slices.Backward(later))
	if err != nil || numberOf(p.Name) == img.Backup().Number && p.Metadata.Revision <= file.Revision {
		return file, nil, err
	}
	topics, ops := metadata.TieredSince(img, p.image)
	values := map[string][]byte{}
	for _, op := range ops {
		values[op.Key] = op.Value
	}
	file.KVs = withValues(file.KVs, values)
	return file, topics, nil
}

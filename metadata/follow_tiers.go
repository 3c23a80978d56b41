package metadata

import (
	"crypto/sha256"
	"fmt"
)

// A mirror topic has its source's id, so a link that is added again creates an id that this cluster has had before. The objects of the
// earlier mirror topic may be out of date, may be expiring, or may belong to an undeleted topic. The new one never uses their folder.

// usedFolders has the folder and the partition number of each tier key.
func (i *Image) usedFolders() map[PartitionID]bool {
	used := map[PartitionID]bool{}
	for id, key := range i.Tiers() {
		used[PartitionID{key.Folder, id.Partition}] = true
	}
	return used
}

// stageOwnFolder gives a new mirror partition an empty key in a new folder, if its id was in use. The earlier key moves to the id of a topic
// that never existed, so that the cleanup deletes its objects like those of any deleted topic.
func stageOwnFolder(img *Image, id PartitionID, used map[PartitionID]bool) []Change {
	unusedID := func(purpose string) ID {
		sum := sha256.Sum256(fmt.Append(nil, FormatID(id.Topic), purpose, img.Revision))
		return ID(sum[:len(ID{})])
	}
	old := img.Tier(id.Topic, id.Partition)
	if old == nil && !used[id] {
		return nil
	}
	next := Tier{Folder: unusedID("folder"), Series: img.Revision, Epoch: -1}
	if old == nil {
		return []Change{PutTier(id, next, 0)}
	}
	next.Series = max(next.Series, old.Series+1)
	return []Change{PutTier(PartitionID{unusedID("deleted"), id.Partition}, *old, Unchecked), PutTier(id, next, old.Revision)}
}

package progress

import (
	"slices"
	"strconv"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/replication"
)

// Uploads are the parts of a broker that know what its backup lacks.
type Uploads struct {
	Image func() *metadata.Image
	// Enabled is this broker's remote.backup.enable. Another broker's setting can begin the backup too.
	Enabled bool
	// Uncopied is tier.Copier.UncopiedBytes, and Bundled is backup.Service.Bundled.
	Uncopied func() (due, waiting int64)
	Bundled  func() (bytes int64, isComplete bool)
}

// Backlogs has the bytes that wait for their upload, until a restore point is complete. The records that are too few for an object go
// into bundles.
func (u Uploads) Backlogs() map[string]int64 {
	img := u.Image()
	begins := u.Enabled && !img.Backup().Records
	isBehind := img.Backup().Records && img.Backup().Behind > 0
	if img.BucketReadOnly() || (!begins && !isBehind) {
		return nil
	}
	bundled, isComplete := u.Bundled()
	if isComplete {
		return map[string]int64{"": 0} // a busy broker always has some new bytes to upload, which is no long operation
	}
	due, waiting := u.Uncopied()
	return map[string]int64{"": due + max(waiting-bundled, 0)}
}

// OfFollowers has the bytes that each running broker lacks in the partitions that this broker leads, as long as that broker is out of
// any ISR.
func OfFollowers(image func() *metadata.Image, partitions *replication.Manager) Backlogs {
	var revision int64
	var behind []int32
	return func() map[string]int64 {
		if img := image(); img.Revision != revision {
			revision, behind = img.Revision, outOfSync(img)
		}
		if len(behind) == 0 {
			return nil
		}
		lacking := partitions.FollowerBacklogs()
		left := map[string]int64{}
		for _, id := range behind {
			left[strconv.Itoa(int(id))] = lacking[id]
		}
		return left
	}
}

// outOfSync returns the running brokers that have a replica outside its ISR. The new replicas of a reassignment do not count, because the
// balancer reports their progress.
func outOfSync(img *metadata.Image) (brokers []int32) {
	for _, t := range img.Topics() {
		for _, p := range t.Partitions {
			for _, id := range p.Replicas {
				if !slices.Contains(p.ISR, id) && !slices.Contains(p.Adding, id) && !slices.Contains(brokers, id) {
					brokers = append(brokers, id)
				}
			}
		}
	}
	return slices.DeleteFunc(brokers, func(id int32) bool { return img.Broker(id) == nil || !img.Broker(id).Active() })
}

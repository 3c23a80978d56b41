package progress

import (
	"slices"
	"strconv"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/replication"
)

// OfBackup has the bytes that wait for their upload, unless the newest restore point is complete. A busy broker always has some
// bytes to upload, which is no long operation. The records that are too few for an object go into bundles.
func OfBackup(image func() *metadata.Image, uncopied func() (due, waiting int64), bundled func() int64) Backlogs {
	return func() map[string]int64 {
		img := image()
		isComplete := img.Backup().Records && img.Backup().Behind == 0
		if isComplete || img.BucketReadOnly() {
			return nil
		}
		due, waiting := uncopied()
		return map[string]int64{"": due + max(waiting-bundled(), 0)}
	}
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

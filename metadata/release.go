package metadata

import (
	"cmp"
	"slices"
)

// Release is the number of this release, such as 9 for 0.9.x. Each broker and each controller stores it in its record.
// A cluster can have nodes of two consecutive releases.
const Release = 9

// IncompatibleNodes returns the running brokers and the active controller that cannot share a cluster with this release.
func (i *Image) IncompatibleNodes() (ids []int32) {
	for _, b := range i.regs {
		if b.liveRev != 0 && !isCompatible(b.live.release()) {
			ids = append(ids, b.id)
		}
	}
	if c := &i.controller; c.fence != 0 && !isCompatible(c.record.release()) && !slices.Contains(ids, c.record.ID) {
		ids = append(ids, c.record.ID)
	}
	return ids
}

func isCompatible(release int) bool { return Release-1 <= release && release <= Release+1 }

func (r *liveRecord) release() int { return cmp.Or(r.Release, unnumberedRelease(r.Release08)) }

func (r *controllerRecord) release() int { return cmp.Or(r.Release, unnumberedRelease(r.Release08)) }

package metadata

import "slices"

// NodesBefore08 returns the running brokers and the active controller whose release is older than 0.8.0. Such a node ignores ACLs
// for groups, and topic rules with deny:shorten. COMPAT(0.7)
func (i *Image) NodesBefore08() (ids []int32) {
	for _, b := range i.regs {
		if b.liveRev != 0 && !b.live.Release08 {
			ids = append(ids, b.id)
		}
	}
	if c := &i.controller; c.fence != 0 && !c.record.Release08 && !slices.Contains(ids, c.record.ID) {
		ids = append(ids, c.record.ID)
	}
	return ids
}

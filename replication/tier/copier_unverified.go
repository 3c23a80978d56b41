package tier

import (
	"time"

	"github.com/gregor-broker/gregor/replication"
)

// Records that are not known to be in the bucket are not safe to delete (rule T2). Any code that finds a loss, or a store
// without the id object, causes a call of markUnverified. That stops the leader's local retention at once. The next scan
// marks the key as Damaged, which stops local retention on the other replicas. Only mend marks the partition as verified
// again, after it has compared the key with a listing.

// reportPause is how long NoteLoss ignores a loss that it has accepted. Consumers meet a lost object again every second.
const reportPause = 10 * time.Minute

// NoteLoss says that the store lacks an object of a tiered partition, or has damaged it. end is where that object ends. NoteLoss
// does not block, and does nothing unless this broker leads the partition.
func (c *Copier) NoteLoss(p *replication.Partition, end int64) {
	now := c.o.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	part := c.partitions[p]
	if part == nil || !p.Tier().IsTiered() || end <= part.reportedTo && now.Sub(part.reportedAt).Abs() < reportPause {
		return
	}
	part.reportedTo, part.reportedAt = end, now
	part.markUnverified()
	signal(part.dir.wake)
}

// markUnverified is partition.markUnverified for a caller that does not hold mu. It returns the partition's verifyRequests.
func (c *Copier) markUnverified(part *partition) int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	if part.markUnverified(); part.verifyRequests == 1 {
		signal(part.dir.wake)
	}
	return part.verifyRequests
}

// markAllUnverified is for a store without the id object. It stops local retention at once, because the next scan may come
// too late. The caller holds mu.
func (c *Copier) markAllUnverified() {
	for p, part := range c.partitions {
		if key := p.Tier(); key.IsTiered() && hasObjects(key) {
			part.markUnverified()
		}
	}
}

// markUnverified stops local retention until mend has verified the key. The caller holds Copier.mu.
func (part *partition) markUnverified() {
	if part.verifyRequests++; part.verifyRequests == 1 {
		part.p.DoubtTier(true)
	}
}

// trust leaves local retention to the key again. The caller holds Copier.mu.
func (part *partition) trust() {
	if part.verifyRequests > 0 {
		part.verifyRequests = 0
		part.p.DoubtTier(false)
	}
}

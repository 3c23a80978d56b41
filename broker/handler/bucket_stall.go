package handler

import (
	"time"

	"github.com/gregor-broker/gregor/replication"
)

// BucketPartitions are partitions that replicate through a bucket.
type BucketPartitions []*replication.Partition

// Stall runs a wait for records of these partitions, during which the connection reads no request.
//
// Through a bucket, such a wait lasts half a second, so a few of them each second would let the client fall behind without a limit.
// After one of them, the connection therefore gets twice that time to catch up, in which the records that it waits for go directly.
// A single wait, as for a periodic Metadata request, does not leave the bucket, because that would cost the saving of all producers.
func (c *ConnInfo) Stall(partitions BucketPartitions, wait func()) {
	if len(partitions) == 0 {
		wait()
		return
	}
	began := time.Now()
	if !began.Before(c.catchesUpUntil) {
		wait()
		c.catchesUpUntil = time.Now().Add(2 * time.Since(began))
		return
	}
	for _, p := range partitions {
		p.CommitDirectly()
	}
	wait()
}

// AppendBucketPartitions appends the request's partitions that replicate through a bucket. Finish may run meanwhile.
func (r *Request) AppendBucketPartitions(to BucketPartitions) BucketPartitions {
	if r.BucketDelay() == 0 {
		return to
	}
	for i := range r.produce.plan {
		if p := r.produce.plan[i].p; p != nil && p.BucketDelay() > 0 {
			to = append(to, p)
		}
	}
	return to
}

package deadletter

import (
	"context"
	"errors"

	"github.com/gregor-broker/gregor/replication"
)

// errBucket marks a failure to read a record that is only in the bucket.
var errBucket = errors.New("the bucket cannot be read")

// loadFromBucket waits until the record at an offset is in memory, if it is only in the bucket. A letter does this before it takes a
// turn, so that a bucket that hangs delays no letter whose records are on disk.
func loadFromBucket(ctx context.Context, log *replication.Partition, offset int64) error {
	if offset >= log.Snapshot().LocalStart {
		return nil
	}
	probe := copiesOf(ctx, log, offset, 0) // it decompresses nothing
	probe.read()
	return probe.unavailable
}

// holdsBackDisk says whether a letter that waits for the bucket can keep its group from records that are on disk. The group gets no
// record that lies more than its record locks behind the letter's first offset. If the record at that limit is in the bucket, the
// group has to wait for the bucket anyway.
func holdsBackDisk(log *replication.Partition, first int64, recordLocks int) bool {
	s, limit := log.Snapshot(), first+int64(recordLocks)
	return s.LocalStart <= limit && limit < s.HighWatermark
}

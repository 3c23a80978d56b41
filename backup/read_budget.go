package backup

import (
	"golang.org/x/sync/semaphore"

	"github.com/gregor-broker/gregor/replication/tier/object"
)

const (
	// readers is how many partitions are read at a time. They share rangesAhead further requests, which lets a partition that is read
	// alone load a whole object at once.
	readers     = 16
	rangesAhead = object.MaxBytes / rangeBytes
	// rangeBytes is the most that one request loads of an object.
	rangeBytes = 8 << 20
	// footersAhead and bundlesAhead are the most footers and bundles that are loaded at a time.
	footersAhead = 64
	bundlesAhead = 8
	// readMemoryPart divides the memory limit. The downloads of a restore or an undelete stay within that part.
	readMemoryPart = 8
)

// readBudget is how many bytes the downloads of one restore, undelete or check may have in flight. A small budget makes the requests
// smaller, and not fewer, because many small partitions wait for round trips and need little memory.
type readBudget int64

// fullReadBudget fills a network of 1 GB/s.
const fullReadBudget readBudget = (readers + rangesAhead) * rangeBytes

// readBudgetOf takes 0 for an unknown memory limit.
func readBudgetOf(memoryLimit int64) readBudget {
	if memoryLimit <= 0 {
		return fullReadBudget
	}
	return min(readBudget(memoryLimit/readMemoryPart), fullReadBudget)
}

// rangeLimits is what the partitions of one readBudget share.
type rangeLimits struct {
	// bytes is the size at which a request ends.
	bytes int64
	// ahead counts bytes.
	ahead *semaphore.Weighted
}

func (b readBudget) ranges() rangeLimits {
	chunks := max(int64(b)/(readers+rangesAhead)/object.ChunkBytes, 1)
	bytes := chunks * object.ChunkBytes
	return rangeLimits{bytes, semaphore.NewWeighted(rangesAhead * bytes)}
}

// weightOf returns the part of the budget that a request takes, so that no more than `most` small requests are in flight.
func (b readBudget) weightOf(bytes, most int64) int64 {
	return max(bytes, int64(b)/(most-1)) // the oldest request takes none
}

func (s *Service) readBudget() readBudget { return readBudgetOf(s.o.MemoryLimit) }

package broker

import (
	"sync"
	"time"
)

const (
	// smallQueue is how many bytes of deferred requests a connection may have without asking the burstLimit.
	smallQueue = 64 << 10
	// leastBurst is what all connections together may add to longer queues before anything is committed.
	leastBurst = 2 << 20
)

// burstLimit ties what all connections defer to what replication has recently committed. A follower's lag shows only after
// pipelinePatience, and by then many connections could each have filled their windows. The counts begin anew in each such period,
// so requests that hang do not keep others from being deferred.
type burstLimit struct {
	mu                                sync.Mutex
	began                             time.Time
	added, committed, committedBefore int
}

// add counts a deferred request, and reports whether its connection may read another one at once.
func (b *burstLimit) add(now time.Time, bytes int) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.advance(now)
	b.added += bytes
	return b.added-b.committed < leastBurst+max(b.committed, b.committedBefore)
}

// commit counts deferred requests that have ended in time.
func (b *burstLimit) commit(now time.Time, bytes int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.advance(now)
	b.committed += bytes
}

func (b *burstLimit) advance(now time.Time) {
	switch age := now.Sub(b.began); {
	case age >= 2*pipelinePatience:
		b.began, b.added, b.committed, b.committedBefore = now, 0, 0, 0
	case age >= pipelinePatience:
		b.began, b.added, b.committed, b.committedBefore = now, 0, 0, b.committed
	}
}

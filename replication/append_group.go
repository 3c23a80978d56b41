package replication

import (
	"sync"

	"github.com/gregor-broker/gregor/storage"
)

// offerToFollowers makes the followers' watches ready for records that were written but not yet
// synced, and wakes their fetches if asked to. The records do not count for the high watermark yet.
func (p *Partition) offerToFollowers(wake bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if wake {
		p.progress.offered = p.log.Load().LogEndOffset()
	}
	for n := p.watches; n != nil; n = n.next {
		if n.bound == BoundLogEnd {
			n.w.push(n, 0, wake)
		}
	}
}

// AppendGroup is a number of appends to different partitions that run at the same time, and that
// each wait for an fsync. The followers are woken when all have written. A follower that was woken
// by the first write would fetch and sync that partition alone, and the others only afterwards.
//
// No append waits for another. If one hangs, the others wake their followers after their own sync.
type AppendGroup struct {
	mu sync.Mutex
	// open counts the appends that have neither written nor failed.
	open    int
	written []*Partition
}

// NewAppendGroup returns a group for size calls of Append.
func NewAppendGroup(size int) *AppendGroup {
	return &AppendGroup{open: size, written: make([]*Partition, 0, size)}
}

// Append is p.AppendChecked as a member of the group. A nil group stands for an append that runs alone.
func (g *AppendGroup) Append(p *Partition, c *Checked) (storage.AppendResult, error) {
	if g == nil {
		return p.AppendChecked(c)
	}
	c.opts.Wakeups = nil // the members run on several goroutines
	syncs := false
	res, err := p.appendChecked(c, func() {
		syncs = true
		g.arrive(p)
	})
	if !syncs {
		g.arrive()
	}
	return res, err
}

func (g *AppendGroup) arrive(written ...*Partition) {
	g.mu.Lock()
	g.written = append(g.written, written...)
	g.open--
	last := g.open == 0
	g.mu.Unlock()
	if !last {
		return
	}
	// All watches are ready before the first fetch wakes.
	for _, p := range g.written {
		p.offerToFollowers(false)
	}
	for _, p := range g.written {
		p.offerToFollowers(true)
	}
}

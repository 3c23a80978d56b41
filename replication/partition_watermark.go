package replication

import "slices"

// adoptLogEnd is called when the log may have changed by other means than an append. The caller holds role exclusively, and mu.
func (p *Partition) adoptLogEnd() {
	p.logEnd = p.log.Load().LogEndOffset()
	p.progress.restart(p.logEnd)
	p.delay.Load().truncated(p.logEnd)
}

// moved sets the high watermark and notifies the waiters for which something changed since the last
// call. The caller holds role and mu.
func (p *Partition) moved(mark int64) {
	from := p.watermark.Load()
	if mark != from {
		l := p.leadership.Load()
		lagged := l != nil && from < l.epochStart
		if lagged {
			l.stableIsStale.Store(true)
		}
		p.watermark.Store(mark)
		p.log.Load().SetHighWatermark(mark)
		if lagged {
			l.stableIsStale.Store(false)
		}
		if l != nil {
			l.committedTo = mark
			l.acks.reached(mark, l.ackError())
			if l.handover.active.Load() {
				l.inviteFollowers() // the end of a hold can complete a drain without a fetch
			}
		}
		for _, l := range p.listeners {
			l.fn(mark)
		}
	}
	p.push(from)
}

type listener struct{ fn func(highWatermark int64) }

// OnHighWatermark calls fn with each new high watermark, in order, until remove is called. fn is
// first called with the present one. It must neither block nor call the partition: store and
// signal.
func (p *Partition) OnHighWatermark(fn func(highWatermark int64)) (remove func()) {
	l := &listener{fn}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.listeners = append(p.listeners, l)
	fn(p.watermark.Load())
	return func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.listeners = slices.DeleteFunc(p.listeners, func(x *listener) bool { return x == l })
	}
}

func (p *Partition) highWatermark() int64 { return p.watermark.Load() }

package replication

import "slices"

// push makes ready all watches whose bound moved. from is the watermark of the last call. A watch
// for which only the high watermark moved is made ready without bytes: its next response carries
// the new one. The caller holds role and mu.
func (p *Partition) push(from int64) {
	g := &p.progress
	g.reached(p.watermark.Load())
	markMoved := p.watermark.Load() != from
	delay := p.delay.Load()
	if delay != nil {
		p.pushDelayed(delay, from)
	} else if markMoved {
		p.tellReaders()
	}
	if p.watches == nil {
		return
	}
	// The size of records that this process did not append is unknown.
	unmeasured := markMoved && from < g.unmeasured
	stableMoved, stableLags := p.moveStable()
	for n := p.watches; n != nil; n = n.next {
		var bytes int64
		moved, urgent := false, false
		switch n.bound {
		case BoundLogEnd:
			bytes, n.credited = g.appended-n.credited, g.appended
		case BoundHighWatermark:
			bytes, n.credited = g.visible-n.credited, g.visible
			urgent = unmeasured
		case BoundLastStable:
			// How many bytes lie between it and the watermark is not known.
			moved, urgent = stableMoved, stableMoved && stableLags || unmeasured
			if !stableLags {
				bytes, n.credited = g.visible-n.credited, g.visible
			}
		}
		if (bytes > 0 || moved || urgent || markMoved) && (delay == nil || !n.onlyDue) {
			n.w.push(n, bytes, urgent)
		}
	}
}

// moveStable brings the last stable offset up to date where a watch asks for it. lags tells whether
// it is or was below the high watermark.
func (p *Partition) moveStable() (moved, lags bool) {
	if p.nStable == 0 {
		return false, false
	}
	g := &p.progress
	stable := p.log.Load().LastStableOffset()
	moved, lags = stable != g.stable, g.stableLags || stable < p.watermark.Load()
	g.stable, g.stableLags = stable, stable < p.watermark.Load()
	return moved, lags
}

// watch links n. Its bound is not looked at: the watcher reads the partition after this.
func (p *Partition) watch(n *Watch) {
	if !p.Stalled() { // otherwise that read fails
		p.role.RLock()
		defer p.role.RUnlock()
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	g := &p.progress
	n.credited = g.visible
	if n.bound == BoundLogEnd {
		n.credited = g.appended
	}
	if n.bound == BoundLastStable {
		if p.nStable++; p.nStable == 1 && p.log.Load() != nil {
			g.stable = p.log.Load().LastStableOffset()
			g.stableLags = g.stable < p.watermark.Load()
		}
	}
	n.next, n.linked = p.watches, true
	if n.next != nil {
		n.next.prev = n
	}
	p.watches = n
}

func (p *Partition) unwatch(n *Watch) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !n.linked {
		return
	}
	if n.prev == nil {
		p.watches = n.next
	} else {
		n.prev.next = n.next
	}
	if n.next != nil {
		n.next.prev = n.prev
	}
	n.prev, n.next, n.linked = nil, nil, false
	if n.bound == BoundLastStable {
		p.nStable--
	}
}

// wakeAll makes every watch ready and wakes its watcher whatever it waits for. The caller holds mu.
func (p *Partition) wakeAll() {
	for n := p.watches; n != nil; n = n.next {
		n.w.push(n, 0, true)
	}
}

// wakeConsumers is wakeAll without the followers, and with the readers of OnReadable. The caller holds mu.
func (p *Partition) wakeConsumers() {
	for n := p.watches; n != nil; n = n.next {
		if n.bound != BoundLogEnd {
			n.w.push(n, 0, true)
		}
	}
	p.tellReaders()
}

// hasConsumers says whether anybody waits for due records. The caller holds mu.
func (p *Partition) hasConsumers() bool {
	for n := p.watches; n != nil; n = n.next {
		if n.onlyDue {
			return true
		}
	}
	return len(p.readers) > 0
}

// OnReadable calls fn whenever a read with OnlyDue may return more than before, or a read that was Pending is worth another try, until
// remove is called. fn must neither block nor call the partition, and a Read may call it.
func (p *Partition) OnReadable(fn func()) (remove func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.readers = append(p.readers, &fn)
	return func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.readers = slices.DeleteFunc(p.readers, func(other *func()) bool { return other == &fn })
	}
}

func (p *Partition) tellReaders() {
	for _, fn := range p.readers {
		(*fn)()
	}
}

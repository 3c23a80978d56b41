package replication

// announceStart has fetch sessions hear of what retention has deleted. Retention is the storage's own work, and a
// session looks only at partitions with news. A cluster that follows this one would keep those records.
func (p *Partition) announceStart() {
	p.role.RLock()
	defer p.role.RUnlock()
	log, err := p.ledLog()
	if err != nil {
		return
	}
	start := p.tierStart(log)
	p.mu.Lock()
	defer p.mu.Unlock()
	if start == p.announcedStart {
		return
	}
	p.announcedStart = start
	for n := p.watches; n != nil; n = n.next {
		n.w.push(n, 0, false)
	}
}

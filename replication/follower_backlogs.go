package replication

import "slices"

// FollowerBacklogs estimates how many bytes each broker lacks in the partitions that this broker leads. Only replicas outside the ISR
// count, and not those that a reassignment adds. FollowerBacklogs leaves out the partitions of a log directory that hangs.
func (m *Manager) FollowerBacklogs() map[int32]int64 {
	led := slices.DeleteFunc(m.all(), func(p *Partition) bool { return p.leadership.Load() == nil })
	sums := map[int32]int64{}
	for _, inspected := range Inspect(led, (*Partition).followerBacklogs) {
		for _, b := range inspected.Value {
			sums[b.broker] += b.bytes
		}
	}
	return sums
}

type followerBacklog struct {
	broker int32
	bytes  int64
}

func (p *Partition) followerBacklogs() (backlogs []followerBacklog, _ error) {
	p.role.RLock()
	defer p.role.RUnlock()
	l, err := p.leads()
	if err != nil {
		return nil, err
	}
	log := p.log.Load()
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, r := range l.followers {
		isAdded := p.state.moving != nil && slices.Contains(p.state.moving.Adding, r.ID)
		if r.LogEnd != Unknown && !isAdded && !slices.Contains(p.state.isr, r.ID) {
			backlogs = append(backlogs, followerBacklog{r.ID, log.BacklogFrom(max(r.LogEnd, log.LogStartOffset())).Bytes})
		}
	}
	return backlogs, nil
}

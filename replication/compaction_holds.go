package replication

import (
	"slices"
	"sync/atomic"

	"github.com/gregor-broker/gregor/internal/compaction"
	"github.com/gregor-broker/gregor/storage"
)

// CompactionHold is a follower for which a leader keeps tombstones and transaction markers, and which is not merely a little later
// with its own compaction: the follower is out of the ISR, or it has not kept pace with the leader's last two cleans.
type CompactionHold struct {
	Partition storage.TopicPartition
	Replica   int32
	// Offsets is the number of offsets in which tombstones and markers stay because of the follower.
	Offsets int64
	// InISR means that the follower is running, so that its cleaner is disabled, has failed or is too slow.
	InISR bool
}

// recentCleans are the leader's last clean offsets, the oldest first. Followers roll their segments elsewhere and run their cleaners at
// other times, so a healthy follower is often one clean behind.
type recentCleans [3]int64

// noteOwnClean is called when the log's compaction state has changed. The caller holds mu.
func (l *leadership) noteOwnClean() {
	if s := l.log.Load().Compaction(); s != nil && s.Clean != l.cleans[2] {
		l.cleans = recentCleans{l.cleans[1], l.cleans[2], s.Clean}
	}
}

// CompactionHolds lists the followers that keep this broker's leaders from removing tombstones and markers. It leaves out the partitions
// of a log directory that hangs.
func (m *Manager) CompactionHolds() (holds []CompactionHold) {
	compacted := slices.DeleteFunc(m.all(), func(p *Partition) bool {
		log := p.log.Load()
		return log == nil || p.leadership.Load() == nil || !log.Config().Compact
	})
	for _, inspected := range Inspect(compacted, (*Partition).compactionHolds) {
		holds = append(holds, inspected.Value...)
	}
	return holds
}

func (p *Partition) compactionHolds() (holds []CompactionHold, _ error) {
	p.role.RLock()
	defer p.role.RUnlock()
	l, err := p.leads()
	if err != nil {
		return nil, err
	}
	log := p.log.Load()
	own := log.Compaction()
	if own == nil {
		return nil, nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, r := range l.followers {
		held, inISR := own.Clean-max(r.clean, own.Removal, log.LogStartOffset()), slices.Contains(l.state.isr, r.ID)
		if held > 0 && (!inISR || r.clean < l.cleans[0]) {
			holds = append(holds, CompactionHold{p.TopicPartition(), r.ID, held, inISR})
		}
	}
	return holds, nil
}

// startOverCounts counts the replicas that have started over, by compaction.Reason.
type startOverCounts [compaction.Reasons]atomic.Int64

// StartOvers returns how often this broker's replicas have set their logs aside to copy them again, by the label of the reason.
func (m *Manager) StartOvers() map[string]int64 {
	counts := map[string]int64{}
	for reason := compaction.None + 1; reason < compaction.Reasons; reason++ {
		counts[reason.Label()] = m.env.startOvers[reason].Load()
	}
	return counts
}

package replication

import (
	"slices"
	"sync/atomic"

	"github.com/gregor-broker/gregor/internal/compaction"
)

// CompactionHold is a replica for which the other replicas keep tombstones and transaction markers, and which is not merely a little
// later with its own compaction. It is a follower that is out of the ISR or has missed the leader's last two cleans, or a leader that
// has missed a follower's last two cleans.
type CompactionHold struct {
	Replica int32
	// Offsets is the number of offsets in which tombstones and markers stay because of the replica.
	Offsets int64
	// InISR means that the replica is running, so that its cleaner is disabled, has failed or is too slow.
	InISR bool
}

// recentCleans are a replica's last clean offsets, the oldest first. Replicas roll their segments at different offsets and run their
// cleaners at different times, so a healthy replica is often one clean behind another.
type recentCleans [3]int64

func (c *recentCleans) note(clean int64) {
	if clean != c[2] {
		*c = recentCleans{min(c[1], clean), min(c[2], clean), clean}
	}
}

// CompactionHolds lists the replicas that hold back tombstones and markers in the partitions that this broker leads. It leaves out the
// partitions of a log directory that hangs.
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
	var heldByLeader int64
	for _, r := range l.followers {
		if own.Clean < r.cleans[0] {
			heldByLeader = max(heldByLeader, r.clean-max(own.Clean, log.LogStartOffset()))
		}
		held, inISR := own.Clean-max(r.clean, own.Removal, log.LogStartOffset()), slices.Contains(l.state.isr, r.ID)
		if held > 0 && (!inISR || r.clean < log.CleanBeforeLastTwo()) {
			holds = append(holds, CompactionHold{r.ID, held, inISR})
		}
	}
	if heldByLeader > 0 {
		holds = append(holds, CompactionHold{p.env.nodeID, heldByLeader, true})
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

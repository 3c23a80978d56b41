package export

import (
	"cmp"
	"slices"

	"github.com/gregor-broker/gregor/metadata"
)

// epochAt returns the leader epoch of an offset, or -1 if the log does not know it.
func (l *replica) epochAt(offset int64) int32 {
	for _, e := range slices.Backward(l.Epochs) {
		if e.StartOffset <= offset {
			return e.Epoch
		}
	}
	return -1
}

func (l *replica) lastEpoch() int32 { return l.epochAt(l.End - 1) }

// compareEnds orders logs by how complete they are. A log that retention has emptied may not know its last epoch.
func compareEnds(a, b *replica) int {
	if a.lastEpoch() < 0 || b.lastEpoch() < 0 {
		return cmp.Compare(a.End, b.End)
	}
	return cmp.Or(cmp.Compare(a.lastEpoch(), b.lastEpoch()), cmp.Compare(a.End, b.End))
}

// election is the outcome for a partition.
type election struct {
	// logs has the log of each replica that has one.
	logs map[int32]*replica
	// isr has the replicas whose logs end like the best log. Kafka elects one of them.
	isr  []int32
	best replica
	// epoch is the highest leader epoch that was used.
	epoch int32
	// complete says that the best log is known to have all committed records.
	complete bool
}

// elect chooses the most complete log. A replica outside of the ISR and the ELR may have uncommitted records of a high epoch, so it counts
// only with evidence that the others have lost records, or that the metadata is outdated.
func elect(p *metadata.Partition, logs map[int32]*replica) *election {
	e := &election{logs: logs, epoch: p.LeaderEpoch}
	var ranked, others []*replica
	for _, id := range p.Replicas {
		switch l := logs[id]; {
		case l == nil:
			continue
		case slices.Contains(p.ISR, id) || slices.Contains(p.ELR, id):
			ranked = append(ranked, l)
		default:
			others = append(others, l)
		}
		e.epoch = max(e.epoch, logs[id].lastEpoch())
	}
	if len(ranked) > 0 {
		end := slices.MaxFunc(ranked, compareEnds).End
		others = slices.DeleteFunc(others, func(l *replica) bool { return l.lastEpoch() < p.LeaderEpoch && l.HighWatermark <= end })
	} else if len(others) == 0 {
		return e
	}
	e.best = *slices.MaxFunc(slices.Concat(ranked, others), compareEnds)
	e.complete = len(ranked) > 0 || len(logs) == len(p.Replicas)
	for _, id := range p.Replicas {
		if l := logs[id]; l != nil && compareEnds(l, &e.best) == 0 {
			e.isr = append(e.isr, id)
			e.best.Start = max(e.best.Start, l.Start) // a replica may have missed a purge
			e.best.HighWatermark = max(e.best.HighWatermark, l.HighWatermark)
		}
	}
	if len(e.isr) == len(p.Replicas) {
		e.best.HighWatermark = e.best.End // the checkpoints lag, but what all replicas have is committed
	}
	return e
}

// exportedLog returns a node's log with the offsets that Kafka gets.
func (e *election) exportedLog(node int32) replica {
	l := *e.logs[node]
	last := l.HighWatermark - 1
	switch {
	case slices.Contains(e.isr, node):
		l.Start = e.best.Start
		l.HighWatermark = max(e.best.HighWatermark, l.Start)
	case last >= e.best.End || l.epochAt(last) != e.best.epochAt(last):
		l.HighWatermark = 0 // the replica may have missed an unclean election
	}
	l.keptBelow = l.HighWatermark
	// Kafka's first ISR has only copies of the best log, and a replica joins it only with all of these records. So each prefix of the
	// best log stays whole. Without leader epochs, a follower would truncate to its high watermark.
	if l.lastEpoch() >= 0 && l.End <= e.best.End && l.lastEpoch() == e.best.epochAt(l.End-1) {
		l.keptBelow = l.End
	}
	return l
}

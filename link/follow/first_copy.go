package follow

import (
	"time"

	"github.com/gregor-broker/gregor/internal/timeleft"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/replication"
)

// firstCopyMeter estimates when the mirror partitions that a broker leads will have caught up for the first time. It measures how fast
// their lag shrinks, so the estimate allows for the records that the source gets meanwhile.
type firstCopyMeter struct {
	meter timeleft.Meter
	// gained is by how many records the lag has shrunk, and mostGained its highest value, because the meter's count must not go back.
	gained, mostGained int64
	// copying has the partitions that were in their first copy at the last call.
	copying map[metadata.PartitionID]replication.Shadow
}

// secondsLeft takes a new reading. It returns 0 if no first copy is known, and timeleft.Unknown if the lag does not shrink.
func (m *firstCopyMeter) secondsLeft(now time.Time, mirrors []replication.Shadow) int64 {
	before := m.copying
	m.copying = map[metadata.PartitionID]replication.Shadow{}
	var left int64
	for _, s := range mirrors {
		if s.SourceEnd == replication.Unknown {
			continue
		}
		lag := max(s.SourceEnd-s.End, 0)
		if last, known := before[s.PartitionID]; known && last.End >= s.Start { // a jump to the source's log start copies nothing
			m.gained += last.SourceEnd - last.End - lag
		}
		if isInFirstCopy(s) && lag > 0 {
			m.copying[s.PartitionID] = s
			left += lag
		}
	}
	if left == 0 {
		*m = firstCopyMeter{}
		return 0
	}
	m.mostGained = max(m.mostGained, m.gained)
	m.meter.Note(now, m.mostGained)
	return m.meter.SecondsFor(left)
}

// isInFirstCopy is false for a partition that has stopped, although its new leader never catches up.
func isInFirstCopy(s replication.Shadow) bool { return s.NeverCaughtUp && s.LostAtSource == 0 }

// slowerOf combines the estimates of two brokers.
func slowerOf(a, b int64) int64 {
	if a == timeleft.Unknown || b == timeleft.Unknown {
		return timeleft.Unknown
	}
	return max(a, b)
}

// firstCopyOf returns nil if every mirror partition has caught up once.
func firstCopyOf(img *metadata.Image, r *reports) *FirstCopy {
	progress, ends := &FirstCopy{SecondsLeft: r.firstCopySeconds}, r.sourceEnds()
	for t, id := range eachMirror(img) {
		s, reported := r.mirrors[id]
		if !reported {
			continue
		}
		progress.RecordsDone += s.End - logStart(img, s)
		if isInFirstCopy(s) && !t.Gone {
			progress.RecordsLeft += lagOf(s, ends[id]).RecordsBehind
		}
	}
	if progress.RecordsLeft == 0 {
		return nil
	}
	if progress.SecondsLeft == 0 || img.Link().Paused {
		progress.SecondsLeft = timeleft.Unknown
	}
	return progress
}

package balancer

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/storage"
)

// placedLog is a log with the directory that it is in, or is to go to.
type placedLog struct {
	storage.TopicPartition
	dir  string
	size int64
}

// dirMoves returns the logs to move out of the directories above the high mark, with their destinations.
func dirMoves(dirs []logDir, logs []placedLog, highPercent int) (moves []placedLog) {
	dirs = slices.Clone(dirs)
	freeBytes := func(d *logDir) int64 { return d.freeBytesBelow(d.mark(highPercent) - dirMarginPercent) }
	logs = slices.SortedFunc(slices.Values(logs), func(a, b placedLog) int {
		return cmp.Or(cmp.Compare(b.size, a.size), cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	for i := range dirs {
		from := &dirs[i]
		if !from.isHigh(highPercent) {
			continue
		}
		freed := int64(0) // not room for other logs yet
		for _, log := range logs {
			if log.dir != from.path || log.size == 0 || freeBytes(from)+freed >= 0 {
				continue
			}
			var to *logDir
			for j := range dirs {
				if d := &dirs[j]; d.takesLogs() && freeBytes(d) >= log.size && (to == nil || freeBytes(d) > freeBytes(to)) {
					to = d
				}
			}
			if to != nil {
				to.Free, freed = to.Free-log.size, freed+log.size
				moves = append(moves, placedLog{log.TopicPartition, to.path, log.size})
			}
		}
	}
	return moves
}

// movableLogs leaves out the logs whose directories an operator has chosen.
func (l *Local) movableLogs() (logs []placedLog) {
	for _, log := range l.Logs.Logs() {
		tp := log.TopicPartition()
		if l.Logs.Preferred(tp) == "" && !log.PlacedByOperator() {
			logs = append(logs, placedLog{tp, log.Dir(), footprint(log)})
		}
	}
	return logs
}

// withoutTooSlow leaves out the logs whose moves were lately too slow. In a full directory, no producer outruns a move.
func (l *Local) withoutTooSlow(logs []placedLog) []placedLog {
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(l.tooSlow, func(_ storage.TopicPartition, at time.Time) bool { return l.Now().Sub(at) >= stuckAfter })
	return slices.DeleteFunc(slices.Clone(logs), func(log placedLog) bool {
		return !l.tooSlow[log.TopicPartition].IsZero() && !l.Logs.Space(log.dir).Full
	})
}

func (l *Local) noteTooSlow(tp storage.TopicPartition) {
	l.Log.Warn().Stringer("partition", tp).
		Msg("cancelling a move between log directories that is too slow for the producers: check replica.alter.log.dirs.io.max.bytes.per.second")
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.tooSlow == nil {
		l.tooSlow = map[storage.TopicPartition]time.Time{}
	}
	l.tooSlow[tp] = l.Now()
}

// outrun returns a test for the logs whose moves make matters worse. That is true of all moves if they have more left to copy than at
// their beginning. A moving log is not compacted, so it is also true of the compacted logs of a directory once their growth has
// taken a third of its room.
func (l *Local) outrun(moves []storage.MoveInfo) func(*storage.Log) bool {
	uncompacted := func(log *storage.Log) int64 {
		if !log.Config().Compact {
			return 0
		}
		return max(0, log.Size()-l.sizes[log.TopicPartition()])
	}
	left, grown := int64(0), map[string]int64{}
	for _, m := range moves {
		if log := l.Logs.Log(m.TopicPartition); log != nil && m.Automatic {
			left += log.Size() - m.Size
			grown[log.Dir()] += uncompacted(log)
		}
	}
	endless := left > l.backlog && l.Now().Sub(l.began) >= targetTimeout
	return func(log *storage.Log) bool {
		space := l.Logs.Space(log.Dir())
		return endless || uncompacted(log) > 0 && 2*grown[log.Dir()] > space.FreeBytes-space.ReserveBytes
	}
}

func (l *Local) makeSpace(ctx context.Context, dirs []logDir, highPercent int) {
	if len(dirs) < 2 || !slices.ContainsFunc(dirs, func(d logDir) bool { return d.isHigh(highPercent) }) {
		return
	}
	l.began, l.sizes, l.backlog = l.Now(), map[storage.TopicPartition]int64{}, 0
	for _, m := range dirMoves(dirs, l.withoutTooSlow(l.movableLogs()), highPercent) {
		if log := l.Logs.Log(m.TopicPartition); log != nil {
			l.sizes[m.TopicPartition] = log.Size()
			l.backlog += log.Size()
		}
		l.beQuiet()
		level, err := zerolog.InfoLevel, l.MoveReplica(ctx, m.Topic, m.Partition, m.dir)
		if err != nil {
			level = zerolog.WarnLevel
		}
		l.Log.WithLevel(level).Err(err).Stringer("partition", m.TopicPartition).Str("to", m.dir).Int64("bytes", m.size).
			Msg("moving a replica out of a log directory that is above log.dir.high.percent")
	}
}

// cancelMoves ends the moves between directories that makeSpace has begun, except those to one of dirs that still takes logs and has
// room for the rest below its high mark, and that producers do not outrun.
func (l *Local) cancelMoves(ctx context.Context, dirs []logDir) {
	promised, highPercent := map[string]int64{}, l.Config.Int(highKey)
	moves := l.Logs.Moves()
	isOutrun := l.outrun(moves)
	slices.SortFunc(moves, func(a, b storage.MoveInfo) int { return cmp.Compare(b.Size, a.Size) }) // the largest copies get the room first
	for _, m := range moves {
		log := l.Logs.Log(m.TopicPartition)
		if log == nil {
			continue
		}
		needed := promised[m.Dir] + max(0, log.Size()-m.Size)
		fit := slices.ContainsFunc(dirs, func(d logDir) bool {
			return d.path == m.Dir && d.takesLogs() && needed <= d.freeBytesBelow(d.mark(highPercent))
		})
		if fit && m.Automatic && isOutrun(log) {
			l.noteTooSlow(m.TopicPartition)
			fit = false
		}
		if fit || !m.Automatic {
			promised[m.Dir] = needed
		} else if err := l.MoveReplica(ctx, m.Topic, m.Partition, log.Dir()); err != nil {
			l.Log.Warn().Err(err).Stringer("partition", m.TopicPartition).Msg("cannot cancel a move between log directories")
		}
	}
}

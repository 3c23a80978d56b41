package balancer

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/internal/backoff"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/balance"
	"github.com/gregor-broker/gregor/storage"
)

const (
	// keepObsolete is how long an obsolete log stays, so that an operator can still rescue acks=1 records that a failover lost.
	keepObsolete = 24 * time.Hour
	// dirMarginPercent is how far below the high mark moves between log directories leave both directories.
	dirMarginPercent = 5
)

// Local is a broker's own part: it reports sizes, deletes obsolete logs, and moves replicas out of a log directory that fills.
type Local struct {
	NodeID int32
	Config *config.Values
	Image  func() *metadata.Image
	Logs   *storage.Manager
	// MoveReplica is that of replication.Manager.
	MoveReplica func(ctx context.Context, topic string, partition int32, dir string) error
	Now         func() time.Time
	Log         zerolog.Logger

	// Of Run: chosen are the directories that it has asked for, and quietUntil is when disks show what moves have freed.
	chosen     map[storage.TopicPartition]string
	quietUntil time.Time
}

// Report describes the broker.
func (l *Local) Report(request ReportRequest) Report {
	img, r := l.Image(), Report{HighPercent: l.Config.Int(highKey), Logs: map[string][][3]int64{}}
	for _, dir := range l.dirs(request.Sizes) {
		r.Disks = append(r.Disks, dir.Disk)
	}
	for _, log := range l.Logs.Logs() {
		id, size := metadata.PartitionID{Topic: log.ID(), Partition: log.TopicPartition().Partition}, log.Size()
		r.Bytes += size
		if _, p := partitionOf(img, id); p != nil && (p.Reassigning() || request.Sizes && (p.Leader == l.NodeID || p.Replicas[0] == l.NodeID)) {
			topic := metadata.FormatID(id.Topic)
			r.Logs[topic] = append(r.Logs[topic], [3]int64{int64(id.Partition), size, log.LogEndOffset()})
		}
	}
	return r
}

// logDir is a log directory that is online.
type logDir struct {
	Disk
	path string
}

// dirs has the last measurements, which can be a second old. With measure it also asks the disks, which may hang.
func (l *Local) dirs(measure bool) (dirs []logDir) {
	usable := map[string]int64{}
	if measure {
		for _, dir := range l.Logs.Dirs() {
			usable[dir.Path] = dir.UsableBytes
		}
	}
	for _, path := range l.Logs.DirPaths() {
		if space := l.Logs.Space(path); l.Logs.DirErr(path) == nil {
			if now, measured := usable[path]; measured && now >= 0 {
				space.FreeBytes = min(space.FreeBytes, now+space.ReserveBytes) // the reserve file is free, and no larger than the reserve
			}
			dirs = append(dirs, logDir{Disk{space.TotalBytes, space.FreeBytes, l.Config.Cordoned(path), space.ReserveBytes}, path})
		}
	}
	return dirs
}

// Run tends the log directories until ctx ends.
func (l *Local) Run(ctx context.Context) {
	for backoff.Sleep(ctx, idleInterval) == nil {
		l.tend(ctx)
	}
}

func (l *Local) tend(ctx context.Context) {
	img, s := l.Image(), settingsOf(l.Config)
	if s.stopped(img) != "" {
		l.cancelMoves(ctx)
		return
	}
	l.deleteObsolete(img)
	if s.mode == balance.ModeOff {
		l.cancelMoves(ctx)
	} else if len(l.Logs.Moves()) > 0 {
		l.quietUntil = l.Now().Add(afterShed) // an operator's moves, too, change what is free
	} else if !l.Now().Before(l.quietUntil) {
		l.makeSpace(ctx, s.highPercent)
	}
}

// mayDelete says whether an obsolete log is no longer needed. high says that its directory is above the high mark.
func mayDelete(img *metadata.Image, o storage.Obsolete, high bool, now time.Time) bool {
	_, p := partitionOf(img, metadata.PartitionID{Topic: o.ID, Partition: o.Partition})
	return p != nil && len(without(without(p.Replicas, p.Adding), p.ISR)) == 0 && (high || now.Sub(o.Since) >= keepObsolete)
}

func (l *Local) deleteObsolete(img *metadata.Image) {
	for _, o := range l.Logs.ObsoleteLogs() {
		if !mayDelete(img, o, l.Logs.Space(o.Dir).High, l.Now()) {
			continue
		}
		if deleted, err := l.Logs.DeleteObsolete(o); err != nil {
			l.Log.Warn().Err(err).Stringer("partition", o.TopicPartition).Str("dir", o.Dir).Msg("cannot delete an obsolete log")
		} else if deleted {
			l.quietUntil = l.Now().Add(afterShed)
			l.Log.Info().Stringer("partition", o.TopicPartition).Str("dir", o.Dir).Msg("deleting a stray log whose replica the balancer has rebuilt on another broker")
		}
	}
}

// placedLog is a log with the directory that it is in, or is to go to.
type placedLog struct {
	storage.TopicPartition
	dir  string
	size int64
}

// dirMoves returns the logs to move out of the directories above the high mark, with their destinations.
func dirMoves(dirs []logDir, logs []placedLog, highPercent int) (moves []placedLog) {
	dirs = slices.Clone(dirs)
	room := func(d *logDir) int64 { return d.roomBelow(d.mark(highPercent) - dirMarginPercent) }
	logs = slices.SortedFunc(slices.Values(logs), func(a, b placedLog) int {
		return cmp.Or(cmp.Compare(b.size, a.size), cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	for i := range dirs {
		from := &dirs[i]
		if from.Capacity == 0 || from.roomBelow(from.mark(highPercent)) >= 0 {
			continue
		}
		freed := int64(0) // not room for other logs yet
		for _, log := range logs {
			if log.dir != from.path || log.size == 0 || room(from)+freed >= 0 {
				continue
			}
			var to *logDir
			for j := range dirs {
				if d := &dirs[j]; !d.Cordoned && room(d) >= log.size && (to == nil || room(d) > room(to)) {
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

func (l *Local) makeSpace(ctx context.Context, highPercent int) {
	dirs := l.dirs(false)
	if len(dirs) < 2 || !slices.ContainsFunc(dirs, func(d logDir) bool { return d.roomBelow(d.mark(highPercent)) < 0 }) {
		return
	}
	var logs []placedLog
	for _, log := range l.Logs.Logs() {
		// A log stays in the directory that an operator has chosen for it.
		if tp := log.TopicPartition(); l.Logs.Preferred(tp) == "" || l.Logs.Preferred(tp) == l.chosen[tp] {
			logs = append(logs, placedLog{tp, log.Dir(), log.Size()})
		}
	}
	for _, m := range dirMoves(dirs, logs, highPercent) {
		if l.chosen == nil {
			l.chosen = map[storage.TopicPartition]string{}
		}
		l.chosen[m.TopicPartition], l.quietUntil = m.dir, l.Now().Add(afterShed)
		level, err := zerolog.InfoLevel, l.MoveReplica(ctx, m.Topic, m.Partition, m.dir)
		if err != nil {
			level = zerolog.WarnLevel
		}
		l.Log.WithLevel(level).Err(err).Stringer("partition", m.TopicPartition).Str("to", m.dir).Int64("bytes", m.size).
			Msg("moving a replica out of a log directory that is above log.dir.high.percent")
	}
}

// cancelMoves ends the moves between directories that makeSpace has begun.
func (l *Local) cancelMoves(ctx context.Context) {
	if len(l.chosen) == 0 {
		return
	}
	for _, m := range l.Logs.Moves() {
		if log := l.Logs.Log(m.TopicPartition); log != nil && l.chosen[m.TopicPartition] == m.Dir {
			if err := l.MoveReplica(ctx, m.Topic, m.Partition, log.Dir()); err != nil {
				l.Log.Warn().Err(err).Stringer("partition", m.TopicPartition).Msg("cannot cancel a move between log directories")
			}
		}
	}
}

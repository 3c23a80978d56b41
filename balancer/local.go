package balancer

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/internal/backoff"
	"github.com/gregor-broker/gregor/metadata"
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
	// MoveReplica is replication.Manager.MoveReplicaAutomatically.
	MoveReplica func(ctx context.Context, topic string, partition int32, dir string) error
	// DirDegradation is that of replication.Manager.
	DirDegradation func(dir string) metadata.Degradation
	Now            func() time.Time
	Log            zerolog.Logger

	// spaceNeeded says that the controller has just named this broker in ReportRequest.NeedsRoom.
	spaceNeeded atomic.Bool

	// began, sizes and backlog are the time, the sizes of the logs, and the sum of these, when makeSpace last began moves. They belong to Run.
	began   time.Time
	sizes   map[storage.TopicPartition]int64
	backlog int64

	// mu guards the fields below. quietUntil is when disks show what moves have freed, and tooSlow is when the move of a log was last
	// cancelled because producers outran it.
	mu         sync.Mutex
	quietUntil time.Time
	tooSlow    map[storage.TopicPartition]time.Time
}

// Report describes the broker.
func (l *Local) Report(request ReportRequest) Report {
	img, r := l.Image(), Report{
		HighPercent: l.Config.Int(highKey), Logs: map[string][][3]int64{}, Joining: map[string][][2]int{}, Behind: map[string][][3]int64{}, Promised: map[int]int64{},
	}
	l.spaceNeeded.Store(slices.Contains(request.NeedsRoom, l.NodeID))
	dirs := l.dirs(request.Sizes)
	for _, dir := range dirs {
		r.Disks = append(r.Disks, dir.Disk)
	}
	r.FailedDirs, r.Throttle = len(l.Logs.DirPaths())-len(dirs), l.Config.Int64(throttleKey)
	r.ObsoleteLogs = len(l.Logs.ObsoleteLogs())
	l.reportHighDir(&r, dirs)
	indexOf := func(path string) int { return slices.IndexFunc(dirs, func(d logDir) bool { return d.path == path }) }
	for _, m := range l.Logs.Moves() {
		if log := l.Logs.Log(m.TopicPartition); log != nil {
			r.Promised[indexOf(m.Dir)] += max(0, log.Size()-m.Size)
		}
	}
	for _, log := range l.Logs.Logs() {
		id, size := metadata.PartitionID{Topic: log.ID(), Partition: log.TopicPartition().Partition}, footprint(log)
		r.Bytes += size
		_, p := partitionOf(img, id)
		if p == nil {
			continue
		}
		if p.Reassigning() || request.Sizes && (p.Leader == l.NodeID || p.Replicas[0] == l.NodeID) {
			topic := metadata.FormatID(id.Topic)
			r.Logs[topic] = append(r.Logs[topic], [3]int64{int64(id.Partition), size, log.LogEndOffset()})
		}
		switch {
		case slices.Contains(p.Adding, l.NodeID):
			topic := metadata.FormatID(id.Topic)
			r.Joining[topic] = append(r.Joining[topic], [2]int{int(id.Partition), indexOf(log.Dir())})
		case slices.Contains(p.Replicas, l.NodeID) && !slices.Contains(p.ISR, l.NodeID):
			topic := metadata.FormatID(id.Topic)
			r.Behind[topic] = append(r.Behind[topic], [3]int64{int64(id.Partition), size, int64(indexOf(log.Dir()))})
		}
	}
	return r
}

// footprint is the room that a copy of a log may need. With preallocate, its last segment takes segment.bytes even while it is empty.
func footprint(log *storage.Log) int64 {
	if c := log.Config(); c.Preallocate {
		return log.Size() + c.SegmentBytes
	}
	return log.Size()
}

// reportHighDir asks the balancer for help with the first directory above the high mark, once no move between directories can relieve it.
func (l *Local) reportHighDir(r *Report, dirs []logDir) {
	at := slices.IndexFunc(dirs, func(d logDir) bool { return !d.Cordoned && d.isHigh(r.HighPercent) })
	if at < 0 || len(dirs) < 2 || l.isQuiet() || len(l.Logs.Moves()) > 0 {
		return
	}
	logs, high := l.movableLogs(), dirs[at]
	if settingsOf(l.Config).movesBetweenDirs(l.Image()) && len(dirMoves(dirs, l.withoutTooSlow(logs), r.HighPercent)) > 0 {
		return
	}
	r.DirExcess, r.InHighDir = -high.freeBytesBelow(high.mark(r.HighPercent)-dirMarginPercent), map[string][]int{}
	for _, placed := range logs {
		if log := l.Logs.Log(placed.TopicPartition); log != nil && placed.dir == high.path {
			topic := metadata.FormatID(log.ID())
			r.InHighDir[topic] = append(r.InHighDir[topic], int(placed.Partition))
		}
	}
}

// logDir is a log directory that is online.
type logDir struct {
	Disk
	path string
	// sick says that the directory is stalled or on probation.
	sick bool
}

func (d *logDir) isHigh(highPercent int) bool {
	return d.Capacity > 0 && d.freeBytesBelow(d.mark(highPercent)) < 0
}

func (d *logDir) takesLogs() bool { return !d.Cordoned && !d.sick }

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
				space.FreeBytes = min(space.FreeBytes-space.ReserveBytes, now) + space.ReserveBytes // the reserve file is free, and no larger than the reserve
			}
			condition := l.DirDegradation(path)
			sick := condition != metadata.Healthy && condition != metadata.DiskFull
			dirs = append(dirs, logDir{Disk{space.TotalBytes, space.FreeBytes, l.Config.Cordoned(path), space.ReserveBytes}, path, sick})
		}
	}
	return dirs
}

// Run tends the log directories until ctx ends.
func (l *Local) Run(ctx context.Context) {
	for pause := idleInterval; backoff.Sleep(ctx, pause) == nil; {
		l.tend(ctx)
		if pause = idleInterval; len(l.Logs.Moves()) > 0 {
			pause = busyInterval
		}
	}
}

func (l *Local) tend(ctx context.Context) {
	img, s := l.Image(), settingsOf(l.Config)
	if s.keepsLogs(img) == "" { // a pause stops only moves, and must not let the disk fill
		l.deleteObsolete(img)
	}
	if !s.movesBetweenDirs(img) {
		l.cancelMoves(ctx, nil)
		return
	}
	dirs := l.dirs(false)
	l.cancelMoves(ctx, dirs)
	if len(l.Logs.Moves()) > 0 {
		l.beQuiet() // an operator's moves, too, change what is free
	} else if !l.isQuiet() {
		l.makeSpace(ctx, dirs, s.highPercent)
	}
}

func (l *Local) beQuiet() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.quietUntil = l.Now().Add(afterShed)
}

func (l *Local) isQuiet() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.Now().Before(l.quietUntil)
}

// mayDelete says whether an obsolete log is no longer needed. If its room is needed, a second in-sync replica is enough: the ISR
// may be unable to become full without that room.
func mayDelete(img *metadata.Image, o storage.Obsolete, spaceNeeded bool, now time.Time) bool {
	_, p := partitionOf(img, metadata.PartitionID{Topic: o.ID, Partition: o.Partition})
	deleted := p == nil && len(img.Brokers()) > 0 // an image without brokers has not been loaded yet
	replaced := p != nil && (len(without(without(p.Replicas, p.Adding), p.ISR)) == 0 || spaceNeeded && len(p.ISR) > 1)
	return (deleted || replaced) && (spaceNeeded || now.Sub(o.Since) >= keepObsolete)
}

func (l *Local) deleteObsolete(img *metadata.Image) {
	spaceNeeded, high := l.spaceNeeded.Swap(false), map[string]bool{}
	for _, d := range l.dirs(false) {
		high[d.path] = d.isHigh(l.Config.Int(highKey)) || l.Logs.Space(d.path).Full // a quota does not show in the free space
	}
	for _, o := range l.Logs.ObsoleteLogs() {
		if !mayDelete(img, o, spaceNeeded || high[o.Dir], l.Now()) {
			continue
		}
		if deleted, err := l.Logs.DeleteObsolete(o); err != nil {
			l.Log.Warn().Err(err).Stringer("partition", o.TopicPartition).Str("dir", o.Dir).Msg("cannot delete an obsolete log")
		} else if deleted {
			l.beQuiet()
			l.Log.Info().Stringer("partition", o.TopicPartition).Str("dir", o.Dir).Msg("deleting a stray log whose replica the balancer has rebuilt on another broker")
		}
	}
}

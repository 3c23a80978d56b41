package storage

import (
	"cmp"
	"fmt"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/storage/vfs"
)

// A log directory that runs out of space is full, not failed. Records stop before the volume is exhausted, so that the small
// writes that keep the broker alive still fit:
//
//	free space below the reserve     the directory is full until twice the reserve is free, and rejects producers
//	below spaceLevels.copies         the cleaner and the followers of users' topics stop, and so do moves
//	below spaceLevels.appends        all appends stop, also those of offsets and markers
//	below spaceLevels.last           the cleaner of internal topics stops
//	no space for a write             spaceFS makes the directory full, and repeats the write if the reserve file can make room
//
// The bytes below the last level are for what frees the disk: retention, which writes indexes and a snapshot before it deletes,
// the checkpoints, and an embedded etcd, which stores the operator's change. space_rolls.go keeps the upper levels from being
// used up, and the segments of a full directory deletable.

// DefaultReserve as SpaceLimits.MinFreeBytes is 5% of the volume, within 16 and 256 MiB, and at most a quarter of the volume.
const DefaultReserve = -1

const (
	leastDefaultReserve = 16 << 20 // the embedded etcd allocates 4 MiB at a time
	mostDefaultReserve  = 256 << 20
	// mostLastBytes covers the indexes of a segment of 1 GiB, and an allocation of etcd. Together with mostCleanerBytes it is less
	// than half of the reserve file, so that offsets can still be committed after another program has filled the volume.
	mostLastBytes    = 12 << 20
	mostCleanerBytes = 2 << 20
	// leastToResume is the free space that ends the state of being full in a directory without a reserve.
	leastToResume = 1 << 20
	// quotaPause is how long a directory stays full after a write found no space although the volume reports enough, as with a
	// quota. Only another write can show whether there is space again.
	quotaPause = 30 * time.Second
	// spaceInterval is the time between two measurements of an idle directory.
	spaceInterval = time.Second
)

// SpaceLimits says when a log directory is short of space. With the zero value a directory is full only after a write has failed.
type SpaceLimits struct {
	MinFreeBytes int64 // log.dir.min.free.bytes: the reserve, or DefaultReserve
	HighPercent  int   // log.dir.high.percent; 0: no limit
}

func (s SpaceLimits) reserve(total int64) int64 {
	if s.MinFreeBytes >= 0 {
		return s.MinFreeBytes
	}
	return min(max(total/20, leastDefaultReserve), mostDefaultReserve, total/4)
}

// spaceLevels divide a reserve. Each level is an amount of free bytes, including the reserve file.
type spaceLevels struct{ copies, appends, last int64 }

func levelsOf(reserve int64) (l spaceLevels) {
	l.last = halfReserveFile(reserve) + min(reserve/4, mostLastBytes) // that half is kept for the next start
	l.appends = l.last + min(reserve/16, mostCleanerBytes)
	l.copies = max(reserve/2, l.appends+reserve/16)
	return l
}

// DirSpace is the last measurement of a log directory's volume.
type DirSpace struct {
	// TotalBytes is 0 if the volume could not be measured. FreeBytes includes the reserve file.
	TotalBytes, FreeBytes int64
	ReserveBytes          int64
	// High says that more than SpaceLimits.HighPercent of the volume is in use.
	High bool
	// Full says that the directory rejects producers.
	Full bool
}

// nearlyFull says that little more is free than a full directory needs in order to accept records again.
func (s *DirSpace) nearlyFull() bool { return s.FreeBytes/9 < s.ReserveBytes/4 }

// roomBeforeCleaning returns how many bytes a full directory can take, and still leave the cleaner half of its part of the reserve.
func (s *DirSpace) roomBeforeCleaning() int64 {
	return s.FreeBytes - s.ReserveBytes/2 - levelsOf(s.ReserveBytes).copies/2
}

// aboveLastLevel returns the free bytes without those that are kept for what frees the disk.
func (s *DirSpace) aboveLastLevel() int64 { return s.FreeBytes - levelsOf(s.ReserveBytes).last }

// cleanerFreeBytes returns how many more bytes of a log the cleaner may write. The cleaner uses the reserve only if the
// directory is full anyway. Internal topics grow in a full directory, so their cleaner has to work even when their appends
// have stopped.
func (s *DirSpace) cleanerFreeBytes(internal bool) int64 {
	switch {
	case s.ReserveBytes == 0:
		return math.MaxInt64
	case !s.Full:
		// The directory would stay full after the copy is gone. The margin is for the writes since the last measurement.
		return max(0, s.FreeBytes-s.ReserveBytes-s.ReserveBytes/8)
	case !internal:
		return max(0, s.FreeBytes-levelsOf(s.ReserveBytes).copies)
	}
	return max(0, s.aboveLastLevel())
}

// FullError rejects records because a log directory is full. It wraps kerr.KafkaStorageError, which clients retry.
type FullError struct {
	Broker int32
	// Dir is empty if the directory is on another broker and its path is not known.
	Dir string
}

func (e *FullError) Error() string {
	dir := "a log directory"
	if e.Dir != "" {
		dir = "log directory " + e.Dir
	}
	return fmt.Sprintf("%s of broker %d is full: delete topics or records, lower retention.ms or retention.bytes, or enlarge the volume", dir, e.Broker)
}

func (e *FullError) Unwrap() error { return kerr.KafkaStorageError }

// dirSpace watches the free space of one log directory.
type dirSpace struct {
	fs      vfs.FS // not a spaceFS
	full    FullError
	limits  *atomic.Pointer[SpaceLimits]
	log     zerolog.Logger
	now     func() time.Time
	changed atomic.Pointer[func(dir string)]

	last atomic.Pointer[DirSpace]
	// unmeasured is how many bytes may be written before the next measurement.
	unmeasured atomic.Int64
	// rollBytes is what rolls before markers may still write while the directory is full.
	rollBytes atomic.Int64

	mu        sync.Mutex // held while the volume is measured or the reserve file changes
	file      reserveFile
	fullUntil time.Time
}

// spaceOptions are the same for all log directories of a broker.
type spaceOptions struct {
	fs     vfs.FS
	nodeID int32
	limits *atomic.Pointer[SpaceLimits]
	// running says that the broker has started.
	running *atomic.Bool
	log     zerolog.Logger
	now     func() time.Time
}

// newDirSpace touches no file. The directory counts as not measured until the first check.
func newDirSpace(dir string, o spaceOptions) *dirSpace {
	s := &dirSpace{
		fs: o.fs, full: FullError{o.nodeID, dir}, limits: o.limits, log: o.log, now: o.now,
		file: reserveFile{fs: o.fs, dir: dir, running: o.running},
	}
	s.last.Store(&DirSpace{})
	return s
}

// findReserve notes the reserve file that an earlier process has left. It comes before any other use.
func (s *dirSpace) findReserve() { s.file.find() }

// measured returns the last measurement, which the caller must not change.
func (s *dirSpace) measured() *DirSpace { return s.last.Load() }

// onChange has fn told, on a goroutine of its own, when the directory becomes full and when it has space again.
func (s *dirSpace) onChange(fn func(dir string)) { s.changed.Store(&fn) }

// fullError is what clients get for a lack of space.
func (s *dirSpace) fullError() error { return &s.full }

// bytesForRolls is what rolls before markers may still write while the directory is full. They share a sixteenth of the reserve, so that
// thousands of partitions cannot use up the reserve with their small files.
func (s *dirSpace) bytesForRolls() int64 {
	return min(s.rollBytes.Load(), s.measured().aboveLastLevel())
}

// noteRoll takes from bytesForRolls.
func (s *dirSpace) noteRoll(bytes int64) { s.rollBytes.Add(-bytes) }

// err is a *FullError while the directory is full.
func (s *dirSpace) err() error {
	if s.last.Load().Full {
		return &s.full
	}
	return nil
}

// exhausted says that the part of the reserve is in use that copies of users' records may use.
func (s *dirSpace) exhausted() bool {
	last := s.last.Load()
	return last.FreeBytes < levelsOf(last.ReserveBytes).copies
}

// checkAppend returns a *FullError if the directory has no space for n more bytes of records.
func (s *dirSpace) checkAppend(fromClient bool, n int) error {
	last := s.last.Load()
	if last.Full && (fromClient || last.ReserveBytes > 0 && last.FreeBytes-int64(n) < levelsOf(last.ReserveBytes).appends) {
		return &s.full
	}
	return nil
}

// wrote counts written bytes, so that fast writers cannot use up the reserve between two periodic measurements.
func (s *dirSpace) wrote(n int) {
	if s.unmeasured.Add(-int64(n)) < 0 && s.mu.TryLock() {
		defer s.mu.Unlock()
		s.measure(false)
	}
}

// noteFailedWrite is called after a write that found no space. It reports whether releasing the reserve file has freed
// space.
func (s *dirSpace) noteFailedWrite() (freed bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.measure(true)
	return s.file.release()
}

// check measures the volume, and adapts the reserve file.
func (s *dirSpace) check() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.measure(false)
	if last := s.last.Load(); last.TotalBytes > 0 {
		s.file.adapt(last)
	}
}

// measure asks the volume for its free space. Under mu.
func (s *dirSpace) measure(writeFailed bool) {
	limits, was := s.limits.Load(), s.last.Load()
	var next DirSpace
	enough := true
	if total, usable, err := s.fs.Usage(s.full.Dir); err == nil && total > 0 {
		next = DirSpace{TotalBytes: total, FreeBytes: usable + s.file.bytes, ReserveBytes: limits.reserve(total)}
		next.High = limits.HighPercent > 0 && float64(total-next.FreeBytes) > float64(total)*float64(limits.HighPercent)/100
		enough = next.FreeBytes/2 >= next.ReserveBytes && next.FreeBytes >= leastToResume
	}
	now := s.now()
	if writeFailed && enough {
		s.fullUntil = now.Add(quotaPause)
	}
	next.Full = writeFailed || next.FreeBytes < next.ReserveBytes || was.Full && (!enough || now.Before(s.fullUntil))
	// Within the reserve, the step is half the distance between two levels.
	s.unmeasured.Store(max(cmp.Or(min(next.ReserveBytes/4, 4*mostCleanerBytes), leastToResume), next.FreeBytes-next.ReserveBytes) / 8)
	if !was.Full {
		s.rollBytes.Store(next.ReserveBytes / 16)
	}
	s.last.Store(&next)
	if next.Full != was.Full {
		s.report(next)
	}
}

func (s *dirSpace) report(now DirSpace) {
	level, text := zerolog.InfoLevel, "log directory has space again, and accepts records"
	if now.Full {
		level, text = zerolog.ErrorLevel, "log directory is full, and rejects producers: delete topics or records, lower retention, or enlarge the volume"
	}
	s.log.WithLevel(level).Str("dir", s.full.Dir).Int64("free_bytes", now.FreeBytes).Int64("reserve_bytes", now.ReserveBytes).Msg(text)
	if changed := s.changed.Load(); changed != nil {
		go (*changed)(s.full.Dir) // the writer may hold locks
	}
}

// OnDirFull has fn told when a directory becomes full and when it has space again, on a goroutine of its own. Space has the
// present state. fn replaces the function of an earlier call.
func (m *Manager) OnDirFull(fn func(dir string)) {
	for _, d := range m.dirs {
		d.space.onChange(fn)
	}
}

// SetSpaceLimits changes the limits. They apply from the next measurement on.
func (m *Manager) SetSpaceLimits(limits SpaceLimits) { m.spaceLimits.Store(&limits) }

// Space returns the last measurement of a log directory, which is normally at most a second old. It asks no disk.
func (m *Manager) Space(dir string) DirSpace {
	if d := m.dirAt(dir); d != nil && d.err() == nil {
		return *d.space.measured()
	}
	return DirSpace{}
}

// SpaceWarning describes the first full directory, or else the first directory above SpaceLimits.HighPercent. It is empty if all
// directories have enough space.
func (m *Manager) SpaceWarning() (warning string) {
	for _, d := range m.dirs {
		switch s := m.Space(d.path); {
		case s.Full:
			return d.space.fullError().Error()
		case s.High && warning == "":
			warning = fmt.Sprintf("the volume of log directory %s is %d%% full", d.path, 100-s.FreeBytes*100/s.TotalBytes)
		}
	}
	return warning
}

// Full returns a *FullError while the log's directory is full. The log then rejects appends of clients.
func (l *Log) Full() error { return l.dir.space.err() }

// NearlyFull says that little more is free than a full directory needs in order to accept records again.
func (l *Log) NearlyFull() bool { return l.dir.space.measured().nearlyFull() }

// ReserveExhausted says that the rest of the directory's reserve is only for the broker's own writes.
func (l *Log) ReserveExhausted() bool { return l.dir.space.exhausted() }

// RoomBeforeCleaning returns how many bytes a full directory can take, and still leave the cleaner half of its part of the reserve.
func (l *Log) RoomBeforeCleaning() int64 { return l.dir.space.measured().roomBeforeCleaning() }

// RefusesCopies returns a *FullError if the directory has no room for n more bytes from the log's leader, whatever the topic.
func (l *Log) RefusesCopies(n int) error { return l.dir.space.checkAppend(false, n) }

func (l *Log) cleanerFreeBytes() int64 {
	return l.dir.space.measured().cleanerFreeBytes(l.cfg.Load().Internal)
}

func (l *Log) cleanerHasSpace(n int) bool { return int64(n) <= l.cleanerFreeBytes() }

// watchSpace is the periodic task that measures a directory.
func (m *Manager) watchSpace(d *logDir, _ time.Time) {
	if d.err() == nil {
		d.space.check()
	}
}

// freeSpace is the periodic task that deletes from a full directory all that may be deleted, without the usual delays.
func (m *Manager) freeSpace(d *logDir, now time.Time) {
	if d.err() != nil || d.space.err() == nil {
		return
	}
	const never = 100 * 365 * 24 * time.Hour
	m.removeDue(d, now.Add(never)) // first, because retention writes indexes and snapshots
	m.eachLog(d, func(l *Log) {
		l.releasePreallocated()
		if n, _ := l.applyRetention(now); n > 0 { // an error has taken the directory offline, or the next round tries again
			m.removeDue(d, now.Add(never)) // the next log may need the space
		}
	})
	m.removeDue(d, now.Add(never))
	d.space.check()
	m.compactInternalLogs(d, now)
}

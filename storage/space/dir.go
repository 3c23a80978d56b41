package space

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
// the checkpoints, and an embedded etcd, which stores the operator's change. Package storage rolls segments early, which keeps the upper levels from being
// used up, and the segments of a full directory deletable.

// DefaultReserve as Limits.MinFreeBytes is 5% of the volume, within 16 and 256 MiB, and at most a quarter of the volume.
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
	// QuotaPause is how long a directory stays full after a write found no space although the volume reports enough, as with a
	// quota. Only another write can show whether there is space again.
	QuotaPause = 30 * time.Second
	// Interval is the time between two measurements of an idle directory.
	Interval = time.Second
)

// Limits says when a log directory is short of space. With the zero value a directory is full only after a write has failed.
type Limits struct {
	MinFreeBytes int64 // log.dir.min.free.bytes: the reserve, or DefaultReserve
	HighPercent  int   // log.dir.high.percent; 0: no limit
}

func (s Limits) reserve(total int64) int64 {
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

// Usage is the last measurement of a log directory's volume.
type Usage struct {
	// TotalBytes is 0 if the volume could not be measured. FreeBytes includes the reserve file.
	TotalBytes, FreeBytes int64
	ReserveBytes          int64
	// High says that more than Limits.HighPercent of the volume is in use.
	High bool
	// Full says that the directory rejects producers.
	Full bool
}

// NearlyFull says that little more is free than a full directory needs in order to accept records again.
func (s *Usage) NearlyFull() bool { return s.FreeBytes/9 < s.ReserveBytes/4 }

// RoomBeforeCleaning returns how many bytes a full directory can take, and still leave the cleaner half of its part of the reserve.
func (s *Usage) RoomBeforeCleaning() int64 {
	return s.FreeBytes - s.ReserveBytes/2 - levelsOf(s.ReserveBytes).copies/2
}

// AboveLastLevel returns the free bytes without those that are kept for what frees the disk.
func (s *Usage) AboveLastLevel() int64 { return s.FreeBytes - levelsOf(s.ReserveBytes).last }

// CleanerFreeBytes returns how many more bytes of a log the cleaner may write. The cleaner uses the reserve only if the
// directory is full anyway. Internal topics grow in a full directory, so their cleaner has to work even when their appends
// have stopped.
func (s *Usage) CleanerFreeBytes(internal bool) int64 {
	switch {
	case s.ReserveBytes == 0:
		return math.MaxInt64
	case !s.Full:
		// The directory would stay full after the copy is gone. The margin is for the writes since the last measurement.
		return max(0, s.FreeBytes-s.ReserveBytes-s.ReserveBytes/8)
	case !internal:
		return max(0, s.FreeBytes-levelsOf(s.ReserveBytes).copies)
	}
	return max(0, s.AboveLastLevel())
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

// Dir watches the free space of one log directory.
type Dir struct {
	fs      vfs.FS // not a spaceFS
	full    FullError
	limits  *atomic.Pointer[Limits]
	log     zerolog.Logger
	now     func() time.Time
	changed atomic.Pointer[func(dir string)]

	last atomic.Pointer[Usage]
	// unmeasured is how many bytes may be written before the next measurement.
	unmeasured atomic.Int64
	// rollBytes is what rolls before markers may still write while the directory is full.
	rollBytes atomic.Int64

	mu        sync.Mutex // held while the volume is measured or the reserve file changes
	file      reserveFile
	fullUntil time.Time
}

// Options are the same for all log directories of a broker.
type Options struct {
	FS     vfs.FS
	NodeID int32
	Limits *atomic.Pointer[Limits]
	// Running says that the broker has started.
	Running *atomic.Bool
	Log     zerolog.Logger
	Now     func() time.Time
}

// NewDir touches no file. The directory counts as not measured until the first check.
func NewDir(dir string, o Options) *Dir {
	s := &Dir{
		fs: o.FS, full: FullError{o.NodeID, dir}, limits: o.Limits, log: o.Log, now: o.Now,
		file: reserveFile{fs: o.FS, dir: dir, running: o.Running},
	}
	s.last.Store(&Usage{})
	return s
}

// FindReserve notes the reserve file that an earlier process has left. It comes before any other use.
func (s *Dir) FindReserve() { s.file.find() }

// Measured returns the last measurement, which the caller must not change.
func (s *Dir) Measured() *Usage { return s.last.Load() }

// OnChange has fn told, on a goroutine of its own, when the directory becomes full and when it has space again.
func (s *Dir) OnChange(fn func(dir string)) { s.changed.Store(&fn) }

// FullError is what clients get for a lack of space.
func (s *Dir) FullError() error { return &s.full }

// BytesForRolls is what rolls before markers may still write while the directory is full. They share a sixteenth of the reserve, so that
// thousands of partitions cannot use up the reserve with their small files.
func (s *Dir) BytesForRolls() int64 {
	return min(s.rollBytes.Load(), s.Measured().AboveLastLevel())
}

// NoteRoll takes from BytesForRolls.
func (s *Dir) NoteRoll(bytes int64) { s.rollBytes.Add(-bytes) }

// Err is a *FullError while the directory is full.
func (s *Dir) Err() error {
	if s.last.Load().Full {
		return &s.full
	}
	return nil
}

// Exhausted says that the part of the reserve is in use that copies of users' records may use.
func (s *Dir) Exhausted() bool {
	last := s.last.Load()
	return last.FreeBytes < levelsOf(last.ReserveBytes).copies
}

// CheckAppend returns a *FullError if the directory has no space for n more bytes of records.
func (s *Dir) CheckAppend(fromClient bool, n int) error {
	last := s.last.Load()
	if last.Full && (fromClient || last.ReserveBytes > 0 && last.FreeBytes-int64(n) < levelsOf(last.ReserveBytes).appends) {
		return &s.full
	}
	return nil
}

// wrote counts written bytes, so that fast writers cannot use up the reserve between two periodic measurements.
func (s *Dir) wrote(n int) {
	if s.unmeasured.Add(-int64(n)) < 0 && s.mu.TryLock() {
		defer s.mu.Unlock()
		s.measure(false)
	}
}

// noteFailedWrite is called after a write that found no space. It reports whether releasing the reserve file has freed
// space.
func (s *Dir) noteFailedWrite() (freed bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.measure(true)
	return s.file.release()
}

// Check measures the volume, and adapts the reserve file.
func (s *Dir) Check() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.measure(false)
	if last := s.last.Load(); last.TotalBytes > 0 {
		s.file.adapt(last)
	}
}

// measure asks the volume for its free space. Under mu.
func (s *Dir) measure(writeFailed bool) {
	limits, was := s.limits.Load(), s.last.Load()
	var next Usage
	enough := true
	if total, usable, err := s.fs.Usage(s.full.Dir); err == nil && total > 0 {
		next = Usage{TotalBytes: total, FreeBytes: usable + s.file.bytes, ReserveBytes: limits.reserve(total)}
		next.High = limits.HighPercent > 0 && float64(total-next.FreeBytes) > float64(total)*float64(limits.HighPercent)/100
		enough = next.FreeBytes/2 >= next.ReserveBytes && next.FreeBytes >= leastToResume
	}
	now := s.now()
	if writeFailed && enough {
		s.fullUntil = now.Add(QuotaPause)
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

func (s *Dir) report(now Usage) {
	level, text := zerolog.InfoLevel, "log directory has space again, and accepts records"
	if now.Full {
		level, text = zerolog.ErrorLevel, "log directory is full, and rejects producers: delete topics or records, lower retention, or enlarge the volume"
	}
	s.log.WithLevel(level).Str("dir", s.full.Dir).Int64("free_bytes", now.FreeBytes).Int64("reserve_bytes", now.ReserveBytes).Msg(text)
	if changed := s.changed.Load(); changed != nil {
		go (*changed)(s.full.Dir) // the writer may hold locks
	}
}

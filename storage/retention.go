package storage

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/logfile"
)

// applyRetention deletes the oldest segments that have to go at now: below the log start always; by time and size if the
// cleanup policy says delete. Nothing at or above the high watermark goes, and no record that waits for its delivery. It
// returns how many went.
func (l *Log) applyRetention(now time.Time) (deleted int, err error) {
	for examined := (*segment)(nil); ; {
		n, unverified, err := l.deleteExpired(now)
		deleted += n
		if err != nil || unverified == nil || unverified == examined {
			return deleted, err
		}
		examined = unverified
		// No append, flush or roll waits for this.
		err = l.examine(unverified, now.UnixMilli()-l.cfg.Load().RetentionMs)
		var corrupt *CorruptError
		if errors.As(err, &corrupt) {
			l.log.Warn().Err(err).Str("log", l.tp.String()).Msg("a segment that cannot be read stays for retention.ms after its last record came")
			return deleted, nil
		}
		if err != nil && !errors.Is(err, logfile.ErrGone) {
			return deleted, l.dir.failOpen(err)
		}
	}
}

// deleteExpired is applyRetention as far as is known how old the segments are. It ends before a doubtful one, and returns
// that.
func (l *Log) deleteExpired(now time.Time) (n int, unverified *segment, err error) {
	l.housekeepingMu.Lock()
	defer l.housekeepingMu.Unlock()
	due, err := l.findExpired(now)
	if err == nil && due.n > 0 && due.to > l.recoveryPoint.Load() {
		// deleteOldest would sync these segments without releasing housekeepingMu. The log may change while housekeepingMu is released.
		if _, err = l.writeBackRolled(); err == nil {
			due, err = l.findExpired(now)
		}
	}
	if n = due.n; err != nil || n == 0 {
		return 0, due.unverified, err
	}
	if !due.locally && due.to > l.start.Load() {
		l.expiredTo.Store(due.to)
	}
	if due.active {
		// An empty segment takes the place of the active one first. The active one stays if an append came since it was judged.
		rolled, err := l.forceRoll(due.to, now)
		if err != nil {
			return 0, nil, err
		}
		if !rolled {
			n--
		}
	}
	if err := l.deleteOldest(n); err != nil {
		return 0, nil, err
	}
	if n > 0 {
		l.log.Info().Str("log", l.tp.String()).Int("segments", n).Str("reason", due.reason).Int64("log_start", l.start.Load()).Msg("deleted old segments")
	}
	return n, due.unverified, nil
}

// expiry says that the oldest n segments, which end at the offset to, have to go.
type expiry struct {
	n          int
	to         int64
	reason     string
	unverified *segment // see expired
	// active says that the active segment is one of them, and locally that the log is tiered.
	active, locally bool
}

// findExpired judges the segments. The result holds as long as the caller keeps housekeepingMu.
func (l *Log) findExpired(now time.Time) (due expiry, err error) {
	if err := l.inService(); err != nil {
		return due, err // perhaps deleted since the caller took hold of it
	}
	if err := l.finishRolls(); err != nil {
		return due, err
	}
	if !l.startMayLast() && l.Full() == nil { // a full disk may have no room for the flush
		l.FlushSoon()
		return due, nil
	}
	l.mu.Lock() // so that all is noted of what was appended below end
	segs, end := *l.segs.Load(), l.tail.end
	l.mu.Unlock()
	if due.locally = l.cfg.Load().Remote.Tiered; due.locally {
		due.n, due.reason, err = l.expiredLocally(segs, end, now)
	} else {
		due.n, due.reason, due.unverified, err = l.expired(segs, end, now)
	}
	if err != nil {
		return expiry{}, l.lookupError(err)
	}
	if due.n > 0 {
		due.to, due.active = segmentEnd(segs, due.n-1, end), due.n == len(segs)
	}
	return due, nil
}

// expired counts the oldest segments of a log that ends at logEnd that have to go, and says why. unverified is the next
// segment, if it may have to go.
func (l *Log) expired(segs []*segment, logEnd int64, now time.Time) (n int, reason string, unverified *segment, err error) {
	cfg := l.cfg.Load()
	dueEnd, dueBytes, err := l.dueForRetention(cfg, now)
	if err != nil {
		return 0, "", nil, err
	}
	excess := dueBytes - cfg.RetentionBytes
	for i, s := range segs {
		end, size := segmentEnd(segs, i, logEnd), s.size.Load()
		if end > dueEnd || (i+1 == len(segs) && size == 0) {
			break
		}
		switch {
		case end <= l.start.Load():
			reason = "below the log start"
		case !cfg.Delete:
			return n, reason, nil, nil
		case cfg.RetentionBytes >= 0 && excess >= size:
			reason = "retention.bytes"
		case cfg.RetentionMs < 0:
			return n, reason, nil, nil
		default:
			age, err := s.olderThan(now.UnixMilli()-cfg.RetentionMs, cfg)
			if age == ageUnverified {
				return n, reason, s, nil
			}
			if err != nil || age == young {
				return n, reason, nil, err
			}
			reason = "retention.ms"
		}
		excess -= size
		n++
	}
	return n, reason, nil, nil
}

// deleteOldest takes the first n segments out of service. Under housekeepingMu. The log start moves first, so that nobody looks for
// what goes; the oldest file goes first, so that a crash leaves no hole.
func (l *Log) deleteOldest(n int) error {
	// What the segments tell of producers must be in a durable snapshot before they go.
	if err := l.flushBelow((*l.segs.Load())[n].base, false); err != nil {
		return err
	}
	for i := range n {
		// A slice that was read from it may yet be asked which of its transactions were aborted.
		var corrupt *CorruptError
		if _, err := l.abortedIn(*l.segs.Load(), i); err != nil && !errors.As(err, &corrupt) {
			return l.lookupError(err)
		}
	}
	l.deletingOldest.Store(true)
	defer l.deletingOldest.Store(false)
	l.mu.Lock()
	segs := *l.segs.Load()
	gone := slices.Clone(segs[:n])
	l.raiseStart(segs[n].base)
	l.publishSegments(slices.Clone(segs[n:]))
	l.mu.Unlock()
	at := l.now().Add(time.Duration(l.cfg.Load().FileDeleteDelayMs) * time.Millisecond)
	for _, s := range gone {
		if err := l.discardSegment(s, at); err != nil {
			return l.dir.fail(err)
		}
	}
	// The epochs go with the segments and not with the log start, which a crash may move back to where segments begin.
	first := segs[n].base
	l.epochMu.Lock()
	l.epochs.truncateFromStart(first)
	l.epochMu.Unlock()
	if err := l.removeSnapshots(func(off int64) bool { return off < first }); err != nil {
		return l.dir.fail(err)
	}
	return nil
}

// removeSnapshots removes the producer snapshots whose offset match says. Under housekeepingMu.
func (l *Log) removeSnapshots(match func(offset int64) bool) error {
	infos, err := l.fs.List(l.path)
	if err != nil {
		return err
	}
	for _, in := range infos {
		off, suffix, ok := format.ParseFileName(in.Name)
		if !ok || suffix != format.SnapshotSuffix || !match(off) {
			continue
		}
		if err := l.fs.Remove(l.path + "/" + in.Name); err != nil {
			return fmt.Errorf("remove snapshot: %w", err)
		}
		l.dirUnsynced = true
	}
	l.innerSnapshots = slices.DeleteFunc(l.innerSnapshots, match)
	l.snapshots = slices.DeleteFunc(l.snapshots, func(s pendingSnapshot) bool { return match(s.offset) })
	return nil
}

package storage

import (
	"time"

	"github.com/gregor-broker/gregor/storage/logfile"
)

// An fsync puts all changed pages of a segment into the disk's queue at once, and the journal's next round waits behind them: 64 MiB stall
// all producers of the directory for a tenth of a second or more. So background work first has the pages written piece by piece, with one
// piece in flight for each directory, and its fsync then finds little to do.
const (
	writeBackPiece = 512 << 10
	// longestWriteBack keeps housekeeping from falling behind writers that are faster than one piece at a time.
	longestWriteBack = 2 * time.Second
)

// writeBack writes what a segment has gained since its last sync, except for a short rest. It stops early when hurry returns true.
func (l *Log) writeBack(s *segment, hurry func() bool) error {
	var from int64
	if synced := l.unsyncedTail().inSegments; synced.seg == s {
		from = synced.size
	} else if synced.seg != nil && synced.seg.base > s.base {
		return nil
	}
	// A segment that is gone or cannot be opened is left to its fsync.
	for usable := true; usable && from+writeBackPiece <= s.size.Load() && !hurry() && !l.Closed(); from += writeBackPiece {
		var failure error
		l.dir.writingBack <- struct{}{}
		usable = s.use(func(h *logfile.Handle) error { failure = h.WriteBack(from, writeBackPiece); return nil }) == nil
		<-l.dir.writingBack
		if failure != nil {
			return l.dir.fail(failure)
		}
	}
	return nil
}

// writeBackUnlocked is writeBack for housekeeping. With write caching, no producer waits for the disk. Under housekeepingMu, which it
// releases meanwhile.
func (l *Log) writeBackUnlocked(segs ...*segment) error {
	if l.cfg.Load().WriteCaching {
		return nil
	}
	began := time.Now()
	for _, s := range segs {
		if s.size.Load() < writeBackPiece {
			continue
		}
		l.housekeepingMu.Unlock()
		err := l.writeBack(s, func() bool { return time.Since(began) > longestWriteBack })
		l.housekeepingMu.Lock()
		if err != nil {
			return err
		}
		if err := l.inService(); err != nil {
			return err
		}
	}
	return nil
}

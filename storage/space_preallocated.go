package storage

import "syscall"

// Preallocated blocks hold no records, so retention cannot free them. They therefore never make a directory full, and a directory
// that is full for another reason takes them back.

// Preallocate fails if it would leave less free space than a full directory needs in order to accept records again.
func (f *spaceFile) Preallocate(size int64) error {
	if s := f.space.last.Load(); s.Full || s.ReserveBytes > 0 && (s.FreeBytes-size)/2 < s.ReserveBytes {
		return syscall.ENOSPC
	}
	defer f.space.wrote(int(size))
	return f.File.Preallocate(size)
}

// releasePreallocated cuts the unused blocks off the active segment, and off the file of the next segment.
func (l *Log) releasePreallocated() {
	l.housekeepingMu.Lock()
	defer l.housekeepingMu.Unlock()
	l.mu.Lock() // an append must not write beyond the cut meanwhile
	defer l.mu.Unlock()
	if l.usable() != nil {
		return
	}
	err := l.active.trim()
	if err == nil && l.spare != nil && l.spare.padded {
		err = l.spare.file.Truncate(0)
		l.spare.padded = err != nil
	}
	if err != nil {
		l.log.Warn().Err(err).Str("log", l.tp.String()).Msg("cannot release the preallocated space of a segment")
	}
}

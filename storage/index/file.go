package index

import (
	"errors"
	"io"
	"io/fs"
	"math"

	"github.com/gregor-broker/gregor/storage/logfile"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// This file reads and writes the file of an index.

// open opens the file for reading. A missing file is a *CorruptError.
func (ix *Index) open() (vfs.File, error) {
	f, err := ix.env.Files.Open(ix.Path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, ix.Damaged("is missing")
	}
	return f, err
}

// acquire returns the file for a search in the given version of the index. The file stays open until CloseFile.
func (ix *Index) acquire(version int) (*logfile.Handle, error) {
	ix.mu.RLock()
	h := ix.file
	if h != nil {
		h.Retain()
	}
	ix.mu.RUnlock()
	if h != nil {
		return h, nil
	}
	f, err := ix.open()
	if err != nil {
		return nil, err
	}
	h = logfile.NewHandle(f)
	ix.mu.Lock()
	defer ix.mu.Unlock()
	// Lookups by time are too rare to be worth a descriptor.
	if ix.file == nil && ix.version == version && ix.entrySize == OffsetEntrySize {
		h.Retain()
		ix.file = h
	}
	return h, nil
}

func (ix *Index) IsOpen() bool {
	ix.mu.RLock()
	defer ix.mu.RUnlock()
	return ix.file != nil
}

func (ix *Index) CloseFile() {
	ix.mu.Lock()
	h := ix.file
	ix.file = nil
	ix.mu.Unlock()
	if h != nil {
		h.Release()
	}
}

// Retire makes all further access to the file fail with logfile.ErrGone. It comes before the file is removed or replaced.
func (ix *Index) Retire() {
	ix.mu.Lock()
	ix.retired = true
	ix.version++
	ix.mu.Unlock()
	ix.CloseFile()
}

// readEntries fills entries from a position of the file. They must ascend, and follow an earlier entry.
func (ix *Index) readEntries(f vfs.File, entries []byte, pos int, earlier Entry) error {
	if err := vfs.ReadFull(f, entries, int64(pos)); errors.Is(err, io.ErrUnexpectedEOF) {
		return ix.Damaged("has lost its end")
	} else if err != nil {
		return err
	}
	for i := range len(entries) / ix.entrySize {
		e := ix.entryAt(entries, i)
		if !e.follows(earlier) {
			return ix.Damaged("entry %v after %v", e, earlier)
		}
		earlier = e
	}
	return nil
}

// WholeFile is the limit of readLast that leaves out no entry.
const WholeFile = math.MaxInt64

// readLast reads the last n entries below a relative offset, and returns their position in the file.
func (ix *Index) readLast(n int, limit int64) (entries []byte, pos int, err error) {
	f, err := ix.open()
	if err != nil {
		return nil, 0, err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return nil, 0, err
	}
	if size%int64(ix.entrySize) != 0 {
		return nil, 0, ix.Damaged("size %d is not a multiple of the entry size", size)
	}
	end := int(size)
	if limit != WholeFile {
		if end, err = ix.endBelow(f, end, limit); err != nil {
			return nil, 0, err
		}
	}
	pos = max(end-n*ix.entrySize, 0)
	entries = make([]byte, end-pos)
	return entries, pos, ix.readEntries(f, entries, pos, NoEntry)
}

// endBelow returns where the file's entries below a relative offset end. It reads backwards, because a power cut may have left zeros
// among the later entries. An offset never spans two sectors, so it is either whole or zero.
func (ix *Index) endBelow(f vfs.File, end int, limit int64) (int, error) {
	block := make([]byte, ix.env.BlockEntries*ix.entrySize)
	for end > 0 {
		block = block[:min(len(block), end)]
		if err := vfs.ReadFull(f, block, int64(end-len(block))); err != nil {
			return 0, err
		}
		for i := len(block)/ix.entrySize - 1; i >= 0; i, end = i-1, end-ix.entrySize {
			if rel := ix.entryAt(block, i).Rel; rel < limit && (rel > 0 || end == ix.entrySize) {
				return end, nil
			}
		}
	}
	return 0, nil
}

// Load reads the newest entries below a relative offset, unless the index is loaded. A file that is missing, or that does not end like
// the index of a log of logSize bytes, is a *CorruptError. blank says that the file was read now, and has no entry.
func (ix *Index) Load(logSize, limit int64) (blank bool, err error) {
	if ix.state().loaded {
		return false, nil
	}
	var entries []byte
	var pos int
	if logSize > 0 {
		entries, pos, err = ix.readLast(ix.env.KeptEntries, limit)
	}
	if last := ix.lastOf(entries); err == nil && ix.entrySize == OffsetEntrySize && last.Value >= logSize {
		err = ix.Damaged("entry %v in a log of %d bytes", last, logSize)
	}
	ix.mu.Lock()
	defer ix.mu.Unlock()
	switch {
	case ix.loaded:
		return false, nil
	case ix.retired:
		return false, logfile.ErrGone
	case err != nil:
		return false, err
	}
	ix.set(pos, entries, pos+len(entries))
	ix.ownFrom = ix.written
	return len(entries) == 0, nil
}

// Last returns the last entry without loading the index, or NoEntry.
func (ix *Index) Last() (Entry, error) {
	if st := ix.state(); st.loaded {
		return ix.lastOf(st.buf), nil
	}
	entries, _, err := ix.readLast(2, WholeFile) // the entry before the last one shows most damage
	if err != nil {
		return NoEntry, err
	}
	return ix.lastOf(entries), nil
}

// readFile calls read with the index's file, until the index has stayed the same for the time of one call. The file is nil if all
// entries are in memory.
func (ix *Index) readFile(read func(vfs.File, indexState) error) error {
	for {
		st := ix.state()
		switch {
		case st.spilled == 0:
			return read(nil, st)
		case st.retired:
			return logfile.ErrGone
		}
		h, err := ix.acquire(st.version)
		if err == nil {
			err = read(h.File, st)
			h.Release()
		}
		if ix.state().version == st.version {
			return err
		}
	}
}

// All returns a copy of all entries of a loaded index.
func (ix *Index) All() (entries []byte, err error) {
	err = ix.readFile(func(f vfs.File, st indexState) error {
		if entries = append(make([]byte, st.spilled, st.spilled+len(st.buf)), st.buf...); f == nil {
			return nil
		}
		return ix.readEntries(f, entries[:st.spilled], 0, NoEntry)
	})
	return entries, err
}

// Write brings the file up to date, and frees the memory of the older entries. Its calls must not overlap.
func (ix *Index) Write(sync bool) error {
	st := ix.state()
	if !st.loaded {
		return nil
	}
	f, err := ix.env.FS.OpenOrCreate(ix.Path)
	if err != nil {
		return err
	}
	defer f.Close()
	if err := vfs.WriteFull(f, st.buf[st.written-st.spilled:], int64(st.written)); err != nil {
		return err
	}
	end := st.spilled + len(st.buf)
	size, err := f.Size()
	if err == nil && size > int64(end) {
		err = f.Truncate(int64(end))
	}
	if err == nil && sync {
		err = f.Sync()
	}
	if err == nil {
		ix.noteWritten(st.version, end)
	}
	return err
}

func (ix *Index) noteWritten(version, end int) {
	ix.mu.Lock()
	if ix.version == version {
		ix.written = end
	}
	ix.mu.Unlock()
	ix.Spill(ix.env.KeptEntries)
}

// ReplaceFile is Write for entries that were rebuilt. The file changes atomically.
func (ix *Index) ReplaceFile() error {
	st := ix.state()
	if !st.loaded || st.spilled > 0 { // only the transaction index was rebuilt
		return ix.Write(true)
	}
	if err := vfs.WriteFileAtomic(ix.env.FS, ix.Path, st.buf); err != nil {
		return err
	}
	ix.CloseFile()
	ix.noteWritten(st.version, len(st.buf))
	return nil
}

package storage

import (
	"errors"
	"io"
	"io/fs"
	"math"

	"github.com/gregor-broker/gregor/storage/vfs"
)

// This file reads and writes the file of an index.

// open opens the file for reading. A missing file is a *CorruptError.
func (ix *index) open() (vfs.File, error) {
	f, err := ix.env.files.Open(ix.path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, ix.damaged("is missing")
	}
	return f, err
}

// acquire returns the file for a search in the given version of the index. The file stays open until closeFile.
func (ix *index) acquire(version int) (*handle, error) {
	ix.mu.RLock()
	h := ix.file
	if h != nil {
		h.retain()
	}
	ix.mu.RUnlock()
	if h != nil {
		return h, nil
	}
	f, err := ix.open()
	if err != nil {
		return nil, err
	}
	h = newHandle(f)
	ix.mu.Lock()
	defer ix.mu.Unlock()
	// Lookups by time are too rare to be worth a descriptor.
	if ix.file == nil && ix.version == version && ix.entrySize == offsetEntrySize {
		h.retain()
		ix.file = h
	}
	return h, nil
}

func (ix *index) isOpen() bool {
	ix.mu.RLock()
	defer ix.mu.RUnlock()
	return ix.file != nil
}

func (ix *index) closeFile() {
	ix.mu.Lock()
	h := ix.file
	ix.file = nil
	ix.mu.Unlock()
	if h != nil {
		h.release()
	}
}

// retire makes all further access to the file fail with errGone. It comes before the file is removed or replaced.
func (ix *index) retire() {
	ix.mu.Lock()
	ix.retired = true
	ix.version++
	ix.mu.Unlock()
	ix.closeFile()
}

// readEntries fills entries from a position of the file. They must ascend, and follow an earlier entry.
func (ix *index) readEntries(f vfs.File, entries []byte, pos int, earlier entry) error {
	if err := readFull(f, entries, int64(pos)); errors.Is(err, io.ErrUnexpectedEOF) {
		return ix.damaged("has lost its end")
	} else if err != nil {
		return err
	}
	for i := range len(entries) / ix.entrySize {
		e := ix.entryAt(entries, i)
		if !e.follows(earlier) {
			return ix.damaged("entry %v after %v", e, earlier)
		}
		earlier = e
	}
	return nil
}

// wholeFile is the limit of readLast that leaves out no entry.
const wholeFile = math.MaxInt64

// readLast reads the last n entries below a relative offset, and returns their position in the file.
func (ix *index) readLast(n int, limit int64) (entries []byte, pos int, err error) {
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
		return nil, 0, ix.damaged("size %d is not a multiple of the entry size", size)
	}
	end := int(size)
	if limit != wholeFile {
		if end, err = ix.endBelow(f, end, limit); err != nil {
			return nil, 0, err
		}
	}
	pos = max(end-n*ix.entrySize, 0)
	entries = make([]byte, end-pos)
	return entries, pos, ix.readEntries(f, entries, pos, noEntry)
}

// endBelow returns where the file's entries below a relative offset end. It reads backwards, because a power cut may have left zeros
// among the later entries. An offset never spans two sectors, so it is either whole or zero.
func (ix *index) endBelow(f vfs.File, end int, limit int64) (int, error) {
	block := make([]byte, ix.env.blockEntries*ix.entrySize)
	for end > 0 {
		block = block[:min(len(block), end)]
		if err := readFull(f, block, int64(end-len(block))); err != nil {
			return 0, err
		}
		for i := len(block)/ix.entrySize - 1; i >= 0; i, end = i-1, end-ix.entrySize {
			if rel := ix.entryAt(block, i).rel; rel < limit && (rel > 0 || end == ix.entrySize) {
				return end, nil
			}
		}
	}
	return 0, nil
}

// load reads the newest entries below a relative offset, unless the index is loaded. A file that is missing, or that does not end like
// the index of a log of logSize bytes, is a *CorruptError. blank says that the file was read now, and has no entry.
func (ix *index) load(logSize, limit int64) (blank bool, err error) {
	if ix.state().loaded {
		return false, nil
	}
	var entries []byte
	var pos int
	if logSize > 0 {
		entries, pos, err = ix.readLast(ix.env.keptEntries, limit)
	}
	if last := ix.lastOf(entries); err == nil && ix.entrySize == offsetEntrySize && last.value >= logSize {
		err = ix.damaged("entry %v in a log of %d bytes", last, logSize)
	}
	ix.mu.Lock()
	defer ix.mu.Unlock()
	switch {
	case ix.loaded:
		return false, nil
	case ix.retired:
		return false, errGone
	case err != nil:
		return false, err
	}
	ix.set(pos, entries, pos+len(entries))
	ix.ownFrom = ix.written
	return len(entries) == 0, nil
}

// last returns the last entry without loading the index, or noEntry.
func (ix *index) last() (entry, error) {
	if st := ix.state(); st.loaded {
		return ix.lastOf(st.buf), nil
	}
	entries, _, err := ix.readLast(2, wholeFile) // the entry before the last one shows most damage
	if err != nil {
		return noEntry, err
	}
	return ix.lastOf(entries), nil
}

// readFile calls read with the index's file, until the index has stayed the same for the time of one call. The file is nil if all
// entries are in memory.
func (ix *index) readFile(read func(vfs.File, indexState) error) error {
	for {
		st := ix.state()
		switch {
		case st.spilled == 0:
			return read(nil, st)
		case st.retired:
			return errGone
		}
		h, err := ix.acquire(st.version)
		if err == nil {
			err = read(h.file, st)
			h.release()
		}
		if ix.state().version == st.version {
			return err
		}
	}
}

// all returns a copy of all entries of a loaded index.
func (ix *index) all() (entries []byte, err error) {
	err = ix.readFile(func(f vfs.File, st indexState) error {
		if entries = append(make([]byte, st.spilled, st.spilled+len(st.buf)), st.buf...); f == nil {
			return nil
		}
		return ix.readEntries(f, entries[:st.spilled], 0, noEntry)
	})
	return entries, err
}

// write brings the file up to date, and frees the memory of the older entries. Under Log.housekeepingMu.
func (ix *index) write(sync bool) error {
	st := ix.state()
	if !st.loaded {
		return nil
	}
	f, err := ix.env.fs.OpenOrCreate(ix.path)
	if err != nil {
		return err
	}
	defer f.Close()
	if err := writeFull(f, st.buf[st.written-st.spilled:], int64(st.written)); err != nil {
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

func (ix *index) noteWritten(version, end int) {
	ix.mu.Lock()
	if ix.version == version {
		ix.written = end
	}
	ix.mu.Unlock()
	ix.spill(ix.env.keptEntries)
}

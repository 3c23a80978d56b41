package storage

import (
	"encoding/binary"
	"fmt"
	"slices"
	"sync"

	"github.com/gregor-broker/gregor/storage/vfs"
)

const (
	offsetEntrySize = 8  // relative offset int32, position int32
	timeEntrySize   = 12 // timestamp int64, relative offset int32
)

// indexEnv is what the indexes of all logs share.
type indexEnv struct {
	// fs is for writes, which must not be left half done. files is for reads, for which clients wait.
	fs, files vfs.FS
	// keptEntries of an index stay in memory when the file has them. A search reads blockEntries of the file at once.
	keptEntries, blockEntries int
}

// index is a sparse index of a segment: entries of a fixed size, in which both columns ascend. Only the newest entries are in memory.
// The others are searched in the file (index_search.go), so the page cache is their cache. An index can always be rebuilt from the log.
type index struct {
	env       *indexEnv
	path      string
	entrySize int

	mu sync.RWMutex // never held over file access, because appends take it
	indexState
	file *handle // opened by a search, closed by the segment cache
}

// indexState can be copied and then used without the lock: the bytes of buf never change, and the file's spilled entries change only
// after the version has.
type indexState struct {
	loaded  bool
	retired bool   // the path may belong to another segment by now
	version int    // counts the changes other than appends
	spilled int    // bytes of entries that are only in the file
	buf     []byte // the entries after those, in their file form; at least the last entry
	written int    // bytes of entries that the file has
	ownFrom int    // the entries from this byte on were computed from batches, and not read from the file
}

// entry is an entry of an offset index or a time index.
type entry struct {
	rel   int64 // an offset, relative to the segment's base
	value int64 // a position or a timestamp
}

// newOffsetIndex returns an index from offsets to positions. An index that never uses its file needs neither env nor path.
func newOffsetIndex(env *indexEnv, path string) *index {
	return &index{env: env, path: path, entrySize: offsetEntrySize}
}

// newTimeIndex is newOffsetIndex for an index from timestamps to offsets.
func newTimeIndex(env *indexEnv, path string) *index {
	return &index{env: env, path: path, entrySize: timeEntrySize}
}

func (ix *index) entryAt(entries []byte, i int) entry {
	b, be := entries[i*ix.entrySize:], binary.BigEndian
	if ix.entrySize == offsetEntrySize {
		return entry{rel: int64(int32(be.Uint32(b))), value: int64(int32(be.Uint32(b[4:])))}
	}
	return entry{rel: int64(int32(be.Uint32(b[8:]))), value: int64(be.Uint64(b))}
}

func (ix *index) appendEntry(entries []byte, e entry) []byte {
	be := binary.BigEndian
	if ix.entrySize == offsetEntrySize {
		return be.AppendUint32(be.AppendUint32(entries, uint32(e.rel)), uint32(e.value))
	}
	return be.AppendUint32(be.AppendUint64(entries, uint64(e.value)), uint32(e.rel))
}

// noEntry comes before all entries.
var noEntry = entry{-1, -1}

func (e entry) follows(earlier entry) bool { return e.rel > earlier.rel && e.value > earlier.value }

// lastOf returns the last of some entries, or noEntry.
func (ix *index) lastOf(entries []byte) entry {
	if len(entries) == 0 {
		return noEntry
	}
	return ix.entryAt(entries, len(entries)/ix.entrySize-1)
}

func (ix *index) damaged(format string, args ...any) error {
	return &CorruptError{File: ix.path, Reason: fmt.Sprintf(format, args...)}
}

func (ix *index) state() indexState {
	ix.mu.RLock()
	defer ix.mu.RUnlock()
	return ix.indexState
}

// newest is the last entry of a loaded index, or noEntry.
func (ix *index) newest() entry { return ix.lastOf(ix.state().buf) }

// wasComputed says that the entry with a number comes from its batch, and not from the file, so that it needs no check.
func (ix *index) wasComputed(number int) bool { return number*ix.entrySize >= ix.state().ownFrom }

// size is the length in bytes of a loaded index.
func (ix *index) size() int {
	st := ix.state()
	return st.spilled + len(st.buf)
}

// held is the memory that the entries take.
func (ix *index) held() int { return cap(ix.state().buf) }

// unwritten is the number of bytes that the file lacks.
func (ix *index) unwritten() int {
	st := ix.state()
	return st.spilled + len(st.buf) - st.written
}

// append adds an entry. It leaves out a time entry whose timestamp is not later than the last one.
func (ix *index) append(e entry) {
	ix.mu.Lock()
	defer ix.mu.Unlock()
	if e.value > ix.lastOf(ix.buf).value {
		ix.buf = ix.appendEntry(ix.buf, e)
	}
}

// replace sets all entries. The file follows with the next write.
func (ix *index) replace(entries []byte) {
	ix.mu.Lock()
	defer ix.mu.Unlock()
	ix.set(0, entries, 0)
}

// set changes the entries. Under mu.
func (ix *index) set(spilled int, buf []byte, written int) {
	ix.loaded, ix.spilled, ix.buf, ix.written = true, spilled, buf, written
	ix.ownFrom = min(ix.ownFrom, written)
	ix.version++
}

// truncate drops the entries from a relative offset on. The file follows with the next write.
func (ix *index) truncate(rel int64) error {
	for {
		version := ix.state().version
		at, err := ix.search(byOffset, rel-1)
		if err != nil {
			return err
		}
		ix.mu.Lock()
		unchanged, keep := ix.version == version, at.count*ix.entrySize
		switch {
		case !unchanged: // a reader has rebuilt the index
		case keep == 0:
			ix.set(0, nil, 0)
		case keep > ix.spilled:
			ix.set(ix.spilled, slices.Clip(ix.buf[:keep-ix.spilled]), min(ix.written, keep))
		default:
			ix.set(keep-ix.entrySize, ix.appendEntry(nil, at.floor), keep)
			ix.ownFrom = keep
		}
		ix.mu.Unlock()
		if unchanged {
			return nil
		}
	}
}

// spill frees the memory of the entries that the file has, except for the last keep of them.
func (ix *index) spill(keep int) {
	ix.mu.Lock()
	defer ix.mu.Unlock()
	if n := ix.written - ix.spilled - keep*ix.entrySize; n > 0 {
		ix.buf, ix.spilled = slices.Clone(ix.buf[n:]), ix.spilled+n
		ix.ownFrom = max(ix.ownFrom, ix.spilled)
	}
}

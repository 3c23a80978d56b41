package index

import (
	"encoding/binary"
	"fmt"
	"slices"
	"sync"

	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/logfile"
	"github.com/gregor-broker/gregor/storage/vfs"
)

const (
	OffsetEntrySize = 8  // relative offset int32, position int32
	TimeEntrySize   = 12 // timestamp int64, relative offset int32
)

// Env is what the indexes of all logs share.
type Env struct {
	// FS is for writes, which must not be left half done. files is for reads, for which clients wait.
	FS, Files vfs.FS
	// KeptEntries of an index stay in memory when the file has them. A search reads BlockEntries of the file at once.
	KeptEntries, BlockEntries int
}

// Index is a sparse index of a segment: entries of a fixed size, in which both columns ascend. Only the newest entries are in memory.
// The others are searched in the file (search.go), so the page cache is their cache. An index can always be rebuilt from the log.
type Index struct {
	env       *Env
	Path      string
	entrySize int

	mu sync.RWMutex // never held over file access, because appends take it
	indexState
	file *logfile.Handle // opened by a search, closed by the segment cache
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

// Entry is an entry of an offset index or a time index.
type Entry struct {
	Rel   int64 // an offset, relative to the segment's base
	Value int64 // a position or a timestamp
}

// NewOffsets returns an index from offsets to positions. An index that never uses its file needs neither env nor path.
func NewOffsets(env *Env, path string) *Index {
	return &Index{env: env, Path: path, entrySize: OffsetEntrySize}
}

// NewTimes is NewOffsets for an index from timestamps to offsets.
func NewTimes(env *Env, path string) *Index {
	return &Index{env: env, Path: path, entrySize: TimeEntrySize}
}

func (ix *Index) entryAt(entries []byte, i int) Entry {
	b, be := entries[i*ix.entrySize:], binary.BigEndian
	if ix.entrySize == OffsetEntrySize {
		return Entry{Rel: int64(int32(be.Uint32(b))), Value: int64(int32(be.Uint32(b[4:])))}
	}
	return Entry{Rel: int64(int32(be.Uint32(b[8:]))), Value: int64(be.Uint64(b))}
}

func (ix *Index) appendEntry(entries []byte, e Entry) []byte {
	be := binary.BigEndian
	if ix.entrySize == OffsetEntrySize {
		return be.AppendUint32(be.AppendUint32(entries, uint32(e.Rel)), uint32(e.Value))
	}
	return be.AppendUint32(be.AppendUint64(entries, uint64(e.Value)), uint32(e.Rel))
}

// NoEntry comes before all entries.
var NoEntry = Entry{-1, -1}

func (e Entry) follows(earlier Entry) bool { return e.Rel > earlier.Rel && e.Value > earlier.Value }

// lastOf returns the last of some entries, or NoEntry.
func (ix *Index) lastOf(entries []byte) Entry {
	if len(entries) == 0 {
		return NoEntry
	}
	return ix.entryAt(entries, len(entries)/ix.entrySize-1)
}

func (ix *Index) Damaged(reason string, args ...any) error {
	return &format.CorruptError{File: ix.Path, Reason: fmt.Sprintf(reason, args...)}
}

func (ix *Index) state() indexState {
	ix.mu.RLock()
	defer ix.mu.RUnlock()
	return ix.indexState
}

// Newest is the last entry of a loaded index, or NoEntry.
func (ix *Index) Newest() Entry { return ix.lastOf(ix.state().buf) }

// WasComputed says that the entry with a number comes from its batch, and not from the file, so that it needs no check.
func (ix *Index) WasComputed(number int) bool { return number*ix.entrySize >= ix.state().ownFrom }

// Size is the length in bytes of a loaded index.
func (ix *Index) Size() int {
	st := ix.state()
	return st.spilled + len(st.buf)
}

// Held is the memory that the entries take.
func (ix *Index) Held() int { return cap(ix.state().buf) }

// Unwritten is the number of bytes that the file lacks.
func (ix *Index) Unwritten() int {
	st := ix.state()
	return st.spilled + len(st.buf) - st.written
}

// Append adds an entry. It leaves out a time entry whose timestamp is not later than the last one.
func (ix *Index) Append(e Entry) {
	ix.mu.Lock()
	defer ix.mu.Unlock()
	if e.Value > ix.lastOf(ix.buf).Value {
		ix.buf = ix.appendEntry(ix.buf, e)
	}
}

// Replace sets all entries. The file follows with the next write.
func (ix *Index) Replace(entries []byte) {
	ix.mu.Lock()
	defer ix.mu.Unlock()
	ix.set(0, entries, 0)
}

// set changes the entries. Under mu.
func (ix *Index) set(spilled int, buf []byte, written int) {
	ix.loaded, ix.spilled, ix.buf, ix.written = true, spilled, buf, written
	ix.ownFrom = min(ix.ownFrom, written)
	ix.version++
}

// Truncate drops the entries from a relative offset on. The file follows with the next write.
func (ix *Index) Truncate(rel int64) error {
	for {
		version := ix.state().version
		at, err := ix.Search(ByOffset, rel-1)
		if err != nil {
			return err
		}
		ix.mu.Lock()
		unchanged, keep := ix.version == version, at.Count*ix.entrySize
		switch {
		case !unchanged: // a reader has rebuilt the index
		case keep == 0:
			ix.set(0, nil, 0)
		case keep > ix.spilled:
			ix.set(ix.spilled, slices.Clip(ix.buf[:keep-ix.spilled]), min(ix.written, keep))
		default:
			ix.set(keep-ix.entrySize, ix.appendEntry(nil, at.Floor), keep)
			ix.ownFrom = keep
		}
		ix.mu.Unlock()
		if unchanged {
			return nil
		}
	}
}

// Spill frees the memory of the entries that the file has, except for the last keep of them.
func (ix *Index) Spill(keep int) {
	ix.mu.Lock()
	defer ix.mu.Unlock()
	if n := ix.written - ix.spilled - keep*ix.entrySize; n > 0 {
		ix.buf, ix.spilled = slices.Clone(ix.buf[n:]), ix.spilled+n
		ix.ownFrom = max(ix.ownFrom, ix.spilled)
	}
}

// ReplaceBelow replaces the entries below a relative offset, and keeps those that were appended during the rebuild. Any of these that
// were spilled meanwhile are lost, which only makes the index sparser.
func (ix *Index) ReplaceBelow(limit int64, rebuilt *Index) {
	entries := rebuilt.buf
	ix.mu.Lock()
	for i := (ix.ownFrom - ix.spilled) / ix.entrySize; i < len(ix.buf)/ix.entrySize; i++ {
		if e := ix.entryAt(ix.buf, i); e.Rel >= limit && e.follows(ix.lastOf(entries)) {
			entries = ix.appendEntry(entries, e)
		}
	}
	ix.set(0, entries, 0)
	ix.mu.Unlock()
	ix.CloseFile()
}

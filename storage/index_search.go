package storage

import (
	"sort"
	"sync"

	"github.com/gregor-broker/gregor/storage/vfs"
)

// column is what an index is searched by.
type column bool

const (
	byOffset column = false
	byValue  column = true
)

func (c column) of(e entry) int64 {
	if c == byValue {
		return e.value
	}
	return e.rel
}

// place is where a key falls in an index.
type place struct {
	// count is the number of entries whose key is not greater, and floor is the last of them. next follows floor. Both may be noEntry.
	count       int
	floor, next entry
}

// search finds the place of a key in a loaded index. Entries that are out of order are a *CorruptError. An entry that is in order can
// still be wrong, so callers compare the entry with the log (seek.go).
func (ix *index) search(by column, key int64) (at place, err error) {
	if at, found := ix.searchMemory(ix.state(), by, key); found {
		return at, nil
	}
	err = ix.readFile(func(f vfs.File, st indexState) (err error) {
		var found bool
		if at, found = ix.searchMemory(st, by, key); !found {
			at, err = ix.searchFile(f, st, by, key)
		}
		return err
	})
	return at, err
}

// searchMemory reports false if the key lies among the spilled entries. at.next is then the first entry in memory.
func (ix *index) searchMemory(st indexState, by column, key int64) (at place, found bool) {
	at = place{floor: noEntry, next: noEntry}
	n := ix.narrow(&at, st.buf, st.spilled/ix.entrySize, by, key)
	return at, n > 0 || st.spilled == 0
}

// narrow updates a place with a run of entries, the first of which has the number first. It returns how many of them are not greater
// than the key.
func (ix *index) narrow(at *place, entries []byte, first int, by column, key int64) int {
	count := len(entries) / ix.entrySize
	n := sort.Search(count, func(i int) bool { return by.of(ix.entryAt(entries, i)) > key })
	if n > 0 {
		at.count, at.floor = first+n, ix.entryAt(entries, n-1)
	}
	if n < count {
		at.next = ix.entryAt(entries, n)
	}
	return n
}

// interpolations is the number of reads after which searchFile stops guessing and bisects.
const interpolations = 4

// longestBlock bounds the bytes of indexEnv.blockEntries.
const longestBlock = 2 << 10

var blocks = sync.Pool{New: func() any { return new([longestBlock]byte) }}

// searchFile searches the spilled entries, one block for each read. Keys grow about evenly in most segments, so it guesses the block
// by interpolation. That takes one to three reads whatever the segment's size, which matters most when the file is not cached.
func (ix *index) searchFile(f vfs.File, st indexState, by column, key int64) (place, error) {
	buf := blocks.Get().(*[longestBlock]byte)
	defer blocks.Put(buf)
	at, end := place{floor: noEntry, next: ix.entryAt(st.buf, 0)}, st.spilled/ix.entrySize
	for reads := 0; at.count < end; reads++ { // the entries from at.count to end are unknown
		share, low := 0.5, float64(by.of(at.floor))
		switch {
		case at.count == 0 && by == byValue && ix.entrySize == timeEntrySize:
			share = 0 // timestamps do not begin near zero
		case reads < interpolations:
			share = (float64(key) - low) / max(float64(by.of(at.next))-low, 1)
		}
		n := min(ix.env.blockEntries, end-at.count)
		first := min(at.count+max(int(max(share, 0)*float64(end-at.count))-n/2, 0), end-n)
		block := buf[:n*ix.entrySize]
		if err := ix.readEntries(f, block, first*ix.entrySize, at.floor); err != nil {
			return at, err
		}
		if last := ix.lastOf(block); !at.next.follows(last) {
			return at, ix.damaged("entry %v before %v", last, at.next)
		}
		if below := ix.narrow(&at, block, first, by, key); below < n {
			end = first + below
		}
	}
	return at, nil
}

// estimate is the floor of a search in an offset index, without file access. It interpolates among the spilled entries, and returns
// the segment's start for an index that is not loaded.
func (ix *index) estimate(by column, key int64) entry {
	at, found := ix.searchMemory(ix.state(), by, key)
	switch {
	case at.count > 0:
		return at.floor
	case found || key <= 0:
		return entry{}
	}
	return entry{rel: at.next.rel * key / by.of(at.next), value: at.next.value * key / by.of(at.next)}
}

// endOfSegment finds the offset after the last batch of an offset index's segment. It reads the log file from the last entry on, or from
// its first batch if there is no good entry.
func (ix *index) endOfSegment(logFile string, base, size int64) (int64, error) {
	if size == 0 {
		return base, nil
	}
	f, err := ix.env.files.Open(logFile)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	last, err := ix.last()
	if err != nil && !isCorrupt(err) {
		return 0, err
	}
	if last != noEntry && last.value < size {
		if end, err := endOffset(f, last.value, size, base); !isCorrupt(err) {
			return end, err
		}
	}
	return endOffset(f, 0, size, base)
}

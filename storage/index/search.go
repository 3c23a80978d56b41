package index

import (
	"sort"
	"sync"

	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/logfile"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// Column is what an index is searched by.
type Column bool

const (
	ByOffset Column = false
	ByValue  Column = true
)

func (c Column) of(e Entry) int64 {
	if c == ByValue {
		return e.Value
	}
	return e.Rel
}

// Place is where a key falls in an index.
type Place struct {
	// Count is the number of entries whose key is not greater, and floor is the last of them. next follows floor. Both may be NoEntry.
	Count       int
	Floor, Next Entry
}

// Search finds the place of a key in a loaded index. Entries that are out of order are a *CorruptError. An entry that is in order can
// still be wrong, so callers compare the entry with the log.
func (ix *Index) Search(by Column, key int64) (at Place, err error) {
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
func (ix *Index) searchMemory(st indexState, by Column, key int64) (at Place, found bool) {
	at = Place{Floor: NoEntry, Next: NoEntry}
	n := ix.narrow(&at, st.buf, st.spilled/ix.entrySize, by, key)
	return at, n > 0 || st.spilled == 0
}

// narrow updates a place with a run of entries, the first of which has the number first. It returns how many of them are not greater
// than the key.
func (ix *Index) narrow(at *Place, entries []byte, first int, by Column, key int64) int {
	count := len(entries) / ix.entrySize
	n := sort.Search(count, func(i int) bool { return by.of(ix.entryAt(entries, i)) > key })
	if n > 0 {
		at.Count, at.Floor = first+n, ix.entryAt(entries, n-1)
	}
	if n < count {
		at.Next = ix.entryAt(entries, n)
	}
	return n
}

// interpolations is the number of reads after which searchFile stops guessing and bisects.
const interpolations = 4

// longestBlock bounds the bytes of Env.BlockEntries.
const longestBlock = 2 << 10

var blocks = sync.Pool{New: func() any { return new([longestBlock]byte) }}

// searchFile searches the spilled entries, one block for each read. Keys grow about evenly in most segments, so it guesses the block
// by interpolation. That takes one to three reads whatever the segment's size, which matters most when the file is not cached.
func (ix *Index) searchFile(f vfs.File, st indexState, by Column, key int64) (Place, error) {
	buf := blocks.Get().(*[longestBlock]byte)
	defer blocks.Put(buf)
	at, end := Place{Floor: NoEntry, Next: ix.entryAt(st.buf, 0)}, st.spilled/ix.entrySize
	for reads := 0; at.Count < end; reads++ { // the entries from at.count to end are unknown
		share, low := 0.5, float64(by.of(at.Floor))
		switch {
		case at.Count == 0 && by == ByValue && ix.entrySize == TimeEntrySize:
			share = 0 // timestamps do not begin near zero
		case reads < interpolations:
			share = (float64(key) - low) / max(float64(by.of(at.Next))-low, 1)
		}
		n := min(ix.env.BlockEntries, end-at.Count)
		first := min(at.Count+max(int(max(share, 0)*float64(end-at.Count))-n/2, 0), end-n)
		block := buf[:n*ix.entrySize]
		if err := ix.readEntries(f, block, first*ix.entrySize, at.Floor); err != nil {
			return at, err
		}
		if last := ix.lastOf(block); !at.Next.follows(last) {
			return at, ix.Damaged("entry %v before %v", last, at.Next)
		}
		if below := ix.narrow(&at, block, first, by, key); below < n {
			end = first + below
		}
	}
	return at, nil
}

// Estimate is the floor of a search in an offset index, without file access. It interpolates among the spilled entries, and returns
// the segment's start for an index that is not loaded.
func (ix *Index) Estimate(by Column, key int64) Entry {
	at, found := ix.searchMemory(ix.state(), by, key)
	switch {
	case at.Count > 0:
		return at.Floor
	case found || key <= 0:
		return Entry{}
	}
	return Entry{Rel: at.Next.Rel * key / by.of(at.Next), Value: at.Next.Value * key / by.of(at.Next)}
}

// EndOfSegment finds the offset after the last batch of an offset index's segment. It reads the log file from the last entry on, or from
// its first batch if there is no good entry.
func (ix *Index) EndOfSegment(logFile string, base, size int64) (int64, error) {
	if size == 0 {
		return base, nil
	}
	f, err := ix.env.Files.Open(logFile)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	last, err := ix.Last()
	if err != nil && !format.IsCorrupt(err) {
		return 0, err
	}
	if last != NoEntry && last.Value < size {
		if end, err := logfile.EndOffset(f, last.Value, size, base); !format.IsCorrupt(err) {
			return end, err
		}
	}
	return logfile.EndOffset(f, 0, size, base)
}

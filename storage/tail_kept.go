package storage

import "sync"

// longestKeptTail bounds the memory of a log that waits for a round. For a longer tail, the read costs little beside the copy.
const longestKeptTail = 8 << 10

// keptBytes are the last bytes of the active segment, which spare the next round a read. Each change of the log's end either continues
// them or drops them, so they never differ from the segment.
type keptBytes struct{ bytes []byte }

var freeKeptBytes = sync.Pool{New: func() any { return new(keptBytes) }}

// keep is called with each batch that is appended. Under tailMu.
func (l *Log) keep(batch []byte, awaitsRound bool) {
	if !awaitsRound || l.kept.len()+len(batch) > longestKeptTail {
		l.dropKept()
		return
	}
	if l.kept == nil {
		l.kept = freeKeptBytes.Get().(*keptBytes)
	}
	l.kept.bytes = append(l.kept.bytes, batch...)
}

// dropKept is called under tailMu.
func (l *Log) dropKept() {
	l.kept.free()
	l.kept = nil
}

// takeTail returns the unsynced tail, and the bytes with which its last segment ends. The caller frees them. A new log keeps its bytes until
// it can use the journal.
func (l *Log) takeTail() (t unsyncedTail, kept *keptBytes) {
	l.tailMu.Lock()
	defer l.tailMu.Unlock()
	if t = l.unsyncedTailLocked(); t.canBeJournaled() {
		kept, l.kept = l.kept, nil
	}
	return t, kept
}

func (k *keptBytes) len() int {
	if k == nil {
		return 0
	}
	return len(k.bytes)
}

func (k *keptBytes) free() {
	if k != nil {
		k.bytes = k.bytes[:0]
		freeKeptBytes.Put(k)
	}
}

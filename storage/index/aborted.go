package index

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"sync"

	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/vfs"
)

const abortedEntrySize = 34

// AbortedTxn is an entry of a .txnindex file: version int16 (0), then the four fields.
type AbortedTxn struct {
	ProducerID       int64
	FirstOffset      int64
	LastOffset       int64 // of the abort marker
	LastStableOffset int64 // when the marker was written
}

// Aborted lists the transactions whose abort marker lies in a segment, in the order of the markers. Most segments have
// none, and then no file either.
type Aborted struct {
	env  *Env
	Path string

	mu      sync.Mutex
	entries []AbortedTxn
	loaded  bool
	onDisk  int  // entries in the file; -1: the file must be written anew
	dirty   bool // the file was written to since the last sync
	lost    bool // a missing file is no empty one: the segment's other indexes are missing, too
}

func NewAborted(env *Env, path string) *Aborted {
	return &Aborted{env: env, Path: path}
}

func (t *Aborted) StartEmpty() {
	t.mu.Lock()
	t.entries, t.loaded, t.onDisk, t.lost = nil, true, 0, false
	t.mu.Unlock()
}

// Replace takes entries that were made anew, whatever the file holds.
func (t *Aborted) Replace(entries []AbortedTxn) {
	t.mu.Lock()
	t.entries, t.loaded, t.onDisk, t.lost = entries, true, -1, false
	t.mu.Unlock()
}

// ReplaceUnloaded is Replace for a rebuild. If another rebuild was faster, appends may have added entries since.
func (t *Aborted) ReplaceUnloaded(entries []AbortedTxn) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.loaded {
		t.entries, t.loaded, t.onDisk, t.lost = entries, true, -1, false
	}
}

// SetLost says whether a missing file means that the entries are lost. Otherwise it means that there are none.
func (t *Aborted) SetLost(lost bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.lost = lost
}

// Known says whether the entries can be had without the log.
func (t *Aborted) Known() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return !t.lost
}

// All returns the entries; the slice must not be changed.
func (t *Aborted) All() ([]AbortedTxn, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if err := t.loadLocked(); err != nil {
		return nil, err
	}
	return t.entries[:len(t.entries):len(t.entries)], nil
}

func (t *Aborted) loadLocked() error {
	if t.loaded {
		return nil
	}
	data, err := format.ReadFile(t.env.Files, t.Path, 1<<31)
	switch {
	case errors.Is(err, fs.ErrNotExist) && t.lost:
		return &format.CorruptError{File: t.Path, Reason: "is missing, with the other indexes"}
	case errors.Is(err, fs.ErrNotExist):
		t.loaded = true
		return nil
	case err != nil:
		return err
	}
	entries, err := ParseAborted(t.Path, data)
	if err != nil {
		return err
	}
	t.entries, t.loaded, t.onDisk = entries, true, len(entries)
	return nil
}

func (t *Aborted) Append(e AbortedTxn) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if err := t.loadLocked(); err != nil {
		return err
	}
	t.entries = append(t.entries, e)
	return nil
}

// TruncateTo drops the transactions that ended at offset or later.
func (t *Aborted) TruncateTo(offset int64) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if err := t.loadLocked(); err != nil {
		return err
	}
	n := len(t.entries)
	for n > 0 && t.entries[n-1].LastOffset >= offset {
		n--
	}
	if n < len(t.entries) {
		// Readers may hold the old slice: the next append must not write into it.
		t.entries = append([]AbortedTxn(nil), t.entries[:n]...)
		if n < t.onDisk {
			t.onDisk = -1
		}
	}
	return nil
}

// Write brings the file up to date and, if there is one, syncs it when asked.
func (t *Aborted) Write(sync bool) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.loaded || (t.onDisk == len(t.entries) && !(sync && t.dirty)) {
		return nil
	}
	from := max(t.onDisk, 0)
	f, err := t.env.FS.OpenOrCreate(t.Path)
	if err != nil {
		return err
	}
	defer f.Close()
	var buf []byte
	for _, e := range t.entries[from:] {
		buf = appendAborted(buf, e)
	}
	if err := vfs.WriteFull(f, buf, int64(from)*abortedEntrySize); err != nil {
		return err
	}
	if err := f.Truncate(int64(len(t.entries)) * abortedEntrySize); err != nil {
		return err
	}
	t.onDisk, t.dirty = len(t.entries), true
	if !sync {
		return nil
	}
	if err := f.Sync(); err != nil {
		return err
	}
	t.dirty = false
	return nil
}

func appendAborted(buf []byte, e AbortedTxn) []byte {
	buf = binary.BigEndian.AppendUint16(buf, 0)
	buf = binary.BigEndian.AppendUint64(buf, uint64(e.ProducerID))
	buf = binary.BigEndian.AppendUint64(buf, uint64(e.FirstOffset))
	buf = binary.BigEndian.AppendUint64(buf, uint64(e.LastOffset))
	return binary.BigEndian.AppendUint64(buf, uint64(e.LastStableOffset))
}

func ParseAborted(name string, data []byte) ([]AbortedTxn, error) {
	if len(data)%abortedEntrySize != 0 {
		return nil, &format.CorruptError{File: name, Pos: int64(len(data)), Reason: "size is not a multiple of the entry size"}
	}
	entries := make([]AbortedTxn, 0, len(data)/abortedEntrySize)
	last := int64(-1)
	for i := 0; i < len(data); i += abortedEntrySize {
		b := data[i:]
		e := AbortedTxn{
			ProducerID:       int64(binary.BigEndian.Uint64(b[2:])),
			FirstOffset:      int64(binary.BigEndian.Uint64(b[10:])),
			LastOffset:       int64(binary.BigEndian.Uint64(b[18:])),
			LastStableOffset: int64(binary.BigEndian.Uint64(b[26:])),
		}
		if v := binary.BigEndian.Uint16(b); v != 0 || e.LastOffset <= last || e.FirstOffset > e.LastOffset {
			return nil, &format.CorruptError{File: name, Pos: int64(i), Reason: fmt.Sprintf("bad entry: version %d, offsets %d to %d after %d", v, e.FirstOffset, e.LastOffset, last)}
		}
		last = e.LastOffset
		entries = append(entries, e)
	}
	return entries, nil
}

// ReplaceFile is Write for entries that were rebuilt. The file changes atomically.
func (t *Aborted) ReplaceFile() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.loaded || t.onDisk == len(t.entries) && !t.dirty {
		return nil
	}
	var data []byte
	for _, e := range t.entries {
		data = appendAborted(data, e)
	}
	if err := vfs.WriteFileAtomic(t.env.FS, t.Path, data); err != nil {
		return err
	}
	t.onDisk, t.dirty = len(t.entries), false
	return nil
}

package vfs

import (
	"cmp"
	"io"
	"unsafe"
)

// Page is the alignment of the position, the length and the memory of direct I/O. It suffices for all usual disks.
const Page = 4096

// Pages returns an empty buffer with a capacity of n bytes, whose address is a multiple of Page.
func Pages(n int) []byte {
	buf := make([]byte, n+Page)
	start := int(-uintptr(unsafe.Pointer(&buf[0])) % Page)
	return buf[start : start : start+n]
}

// WriteDurably is WriteAt and Sync for a file that is written in no other way, and by one goroutine at a time. On Linux it is one system
// call that bypasses the page cache, so p must come from Pages, and its length and the position must be multiples of Page. A File that
// wraps another File may pass the call on, in a method of this name.
func WriteDurably(f File, p []byte, off int64) error {
	if direct, ok := f.(interface{ WriteDurably([]byte, int64) error }); ok {
		return direct.WriteDurably(p, off)
	}
	if n, err := f.WriteAt(p, off); err != nil || n < len(p) {
		return cmp.Or(err, io.ErrShortWrite)
	}
	return f.Sync()
}

// WriteBack has the disk write the changed pages in a range of a file, and waits for that, so that the next Sync has less to do. It makes
// nothing durable, and does nothing on other systems than Linux. An error counts as that of a Sync, which may not report it again.
// A File that wraps another File may pass the call on, in a method of this name.
func WriteBack(f File, off, n int64) error {
	if cached, ok := f.(interface{ WriteBack(off, n int64) error }); ok {
		return cached.WriteBack(off, n)
	}
	return nil
}

// WriteDurably passes no Gate, because few files are written in this way, and their writes must not queue behind the syncs of all others.
func (f *boundedFile) WriteDurably(p []byte, off int64) error { return WriteDurably(f.File, p, off) }

func (f *boundedFile) WriteBack(off, n int64) error {
	f.disk.changes.Enter()
	defer f.disk.changes.Leave()
	return WriteBack(f.File, off, n)
}

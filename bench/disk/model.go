package main

import (
	"sync/atomic"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
	"golang.org/x/time/rate"
)

const (
	// largestWrite is what counts as one operation, as on a cloud's volume. The kernel splits larger writes.
	largestWrite = 256 << 10
	// burst is how many writes an idle disk begins at once.
	burst = 8
	// queueDepth is how many requests the kernel may have under way.
	queueDepth = 256
)

// model is a FUSE file system that consists of one file, the disk's image. Writes overlap. The disk has no volatile
// cache, so a flush costs nothing, and neither does a read.
type model struct {
	fuse.RawFileSystem
	image   []byte
	latency time.Duration
	writes  *rate.Limiter
	// written counts the writes.
	written atomic.Int64
}

func newModel(image []byte, latency time.Duration, iops int) *model {
	return &model{RawFileSystem: fuse.NewDefaultRawFileSystem(), image: image, latency: latency, writes: rate.NewLimiter(rate.Limit(iops), burst)}
}

// serve mounts the model on an existing file.
func (m *model) serve(file string) (*fuse.Server, error) {
	server, err := fuse.NewServer(m, file, &fuse.MountOptions{
		Name: "gregor-bench", DirectMountStrict: true, MaxWrite: largestWrite, MaxBackground: queueDepth,
		ExtraCapabilities: fuse.CAP_ASYNC_DIO, // otherwise the loop device waits for each write before it sends the next
	})
	if err == nil {
		go server.Serve()
	}
	return server, err
}

func (m *model) GetAttr(_ <-chan struct{}, _ *fuse.GetAttrIn, out *fuse.AttrOut) fuse.Status {
	out.Attr = fuse.Attr{Ino: fuse.FUSE_ROOT_ID, Mode: fuse.S_IFREG | 0o600, Nlink: 1, Size: uint64(len(m.image))}
	out.SetTimeout(time.Hour)
	return fuse.OK
}

func (m *model) Open(_ <-chan struct{}, _ *fuse.OpenIn, out *fuse.OpenOut) fuse.Status {
	out.OpenFlags = fuse.FOPEN_DIRECT_IO
	return fuse.OK
}

func (m *model) Read(_ <-chan struct{}, in *fuse.ReadIn, _ []byte) (fuse.ReadResult, fuse.Status) {
	return fuse.ReadResultData(m.part(in.Offset, in.Size)), fuse.OK
}

func (m *model) Write(_ <-chan struct{}, in *fuse.WriteIn, data []byte) (uint32, fuse.Status) {
	done := m.completion(time.Now())
	n := copy(m.part(in.Offset, in.Size), data)
	sleepUntil(done)
	m.written.Add(1)
	return uint32(n), fuse.OK
}

// part ends early at the end of the image.
func (m *model) part(offset uint64, size uint32) []byte {
	end := uint64(len(m.image))
	return m.image[min(offset, end):min(offset+uint64(size), end)]
}

// completion returns when a write that arrives now is done.
func (m *model) completion(now time.Time) time.Time {
	return now.Add(m.writes.ReserveN(now, 1).DelayFrom(now) + m.latency)
}

// sleepUntil sleeps in the kernel, because Go's timers can be a millisecond late.
func sleepUntil(t time.Time) {
	_ = unix.Prctl(unix.PR_SET_TIMERSLACK, 1, 0, 0, 0) // of this thread; the default adds 50 microseconds
	for d := time.Until(t); d > 0; d = time.Until(t) {
		ts := unix.NsecToTimespec(int64(d))
		_ = unix.Nanosleep(&ts, nil) // a signal ends it early
	}
}

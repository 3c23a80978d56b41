package broker

import (
	"errors"
	"fmt"
	"io"
	"math"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/broker/handler"
	"github.com/gregor-broker/gregor/broker/secure"
	"github.com/gregor-broker/gregor/internal/background"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage"
	"github.com/gregor-broker/gregor/storage/vfs"
)

const (
	// copyBelow is the size below which a run of records is copied and sent in one write with the
	// bytes around it. Two more system calls, and separate TCP segments for header and trailer,
	// would cost more than the copy.
	copyBelow = 64 << 10
	// chunk bounds what is collected before it is written, and what one sendfile is asked for.
	chunk = 256 << 10
	// smallChunk replaces chunk while other consumers hold all memory for sending. It fills one TLS record.
	smallChunk = 16 << 10
	// sendfileMost bounds one call, so that a connection that is closed by force does not first
	// have to send gigabytes.
	sendfileMost = 4 << 20
)

// sender writes responses to a connection. Records of a fetch go from the file to the socket by
// sendfile. The offset is explicit, because the descriptor is shared. The count is exact, because
// the kernel holds the last segment back for 200 ms if it is asked for more than there is.
type sender struct {
	c   *conn
	raw syscall.RawConn

	// out is the buffer that a response is built in, nil between responses.
	out *buffer
	// buffered is the claim for the buffers that records go through. frugal says that there was no room for that claim.
	buffered claim
	frugal   bool
	// guess is the size of the last response, for the next buffer.
	guess int
	// stallTimeout is how long the client may go without reading any bytes of a response.
	stallTimeout time.Duration
	// full is when the socket stopped accepting bytes. It is zero while the socket accepts them.
	full time.Time

	// work is the encryption of large responses. diskWaited is when a sendfile last took long.
	work       background.Work
	diskWaited time.Time

	// State of the raw write in process:
	step  func(fd uintptr) bool
	mem   []byte
	more  bool // something follows mem
	fd    uintptr
	reads *vfs.Gate // of fd
	off   int64
	left  int
	err   error
	armed bool // a write deadline is set
	// sentRecords says that the last response to a fetch had records.
	sentRecords bool
}

func (s *sender) init(c *conn, raw syscall.RawConn) {
	s.c, s.raw = c, raw
	s.step = s.try
	s.guess = 512
}

// send writes one response. It returns when the socket has taken all of it.
func (s *sender) send(correlationID int32, resp kmsg.Response) error {
	if r, ok := resp.(handler.RecordsResponse); ok {
		return s.sendRecords(correlationID, r)
	}
	s.begin(s.guess)
	frame := protocol.AppendResponse(s.out.b[:0], correlationID, resp)
	s.guess = min(max(512, len(frame)), largestGuess)
	s.c.endTurn()
	err := s.write(frame, false)
	s.end()
	return err
}

// largestGuess bounds the initial buffer of a response that follows a large one.
const largestGuess = 1 << 20

// begin takes a buffer for about n bytes. A client whose answer takes much memory has to read it
// soon: others may wait for that.
func (s *sender) begin(n int) {
	s.out = s.c.buffers.get(n)
	s.stallTimeout = s.c.s.o.MaxIdle
	if s.holdsMemory() && (s.stallTimeout <= 0 || s.stallTimeout > s.c.s.o.FrameTime) {
		s.stallTimeout = s.c.s.o.FrameTime
	}
}

// holdsMemory reports whether other requests may wait for the memory of the response. Nobody waits for that of deferred requests.
func (s *sender) holdsMemory() bool { return s == &s.c.sender && s.c.claimed > 0 }

// end gives the buffer back.
func (s *sender) end() {
	s.c.buffers.put(s.out)
	s.out = nil
	s.c.s.mem.shrink(&s.buffered, s.buffered.n)
	s.frugal = false
}

// sendRecords writes a response whose records are slices of logs.
func (s *sender) sendRecords(correlationID int32, resp handler.RecordsResponse) error {
	s.begin(resp.SizeHint())
	defer s.end()
	frame, splices := resp.AppendFrame(s.out.b[:0], correlationID)
	s.sentRecords = len(splices) > 0
	total := len(frame)
	for i := range splices {
		total += splices[i].Slice.Len
	}
	if total-4 > math.MaxInt32 {
		return fmt.Errorf("%w: %d bytes", errUnsendableResponse, total)
	}
	putSize(frame, total-4)
	if len(splices) == 0 {
		return s.write(frame, false)
	}
	// A consumer may work on records for long before it reads the next.
	s.c.releaseWorkMemory()
	s.stallTimeout = s.c.s.o.MaxIdle
	return s.splice(frame, splices)
}

func putSize(frame []byte, n int) {
	frame[0], frame[1], frame[2], frame[3] = byte(n>>24), byte(n>>16), byte(n>>8), byte(n)
}

// splice writes frame with the slices between its parts. Small slices are collected and written
// together. Large ones are sent from their files.
func (s *sender) splice(frame []byte, splices []handler.Splice) error {
	collected := len(frame)
	for i := range splices {
		if sl := splices[i].Slice; !s.fromFile(sl) {
			collected += sl.Len
		}
	}
	s.frugal = !s.claimBuffers(min(collected, chunk))
	tmp := s.c.buffers.get(min(collected, s.piece()))
	defer s.c.buffers.put(tmp)
	buf := tmp.b[:0]
	at := 0
	for i := range splices {
		sp := &splices[i]
		var err error
		if buf, err = s.collect(buf, frame[at:sp.At], true); err != nil {
			return err
		}
		at = sp.At
		if buf, err = s.slice(buf, sp.Slice); err != nil {
			return err
		}
	}
	buf, err := s.collect(buf, frame[at:], true)
	if err != nil {
		return err
	}
	return s.write(buf, false)
}

// claimBuffers reports whether there is memory to send pieces of n bytes. A slow consumer holds that memory for as long as it likes.
func (s *sender) claimBuffers(n int) bool {
	if n <= smallChunk || s.c.ofNode.Load() {
		return true
	}
	need := sizeOf(n)
	if _, encrypts := s.c.nc.(*secure.Conn); encrypts {
		need += sizeOf(secure.Grown(n))
	}
	return s.c.s.mem.tryGrow(&s.buffered, &s.c.s.mem.sending, int64(need))
}

// piece is the most that is copied for one write.
func (s *sender) piece() int {
	if s.frugal {
		return smallChunk
	}
	return chunk
}

// collect appends p to buf, writing buf first if p does not fit.
func (s *sender) collect(buf, p []byte, more bool) ([]byte, error) {
	if len(buf)+len(p) <= cap(buf) {
		return append(buf, p...), nil
	}
	if err := s.write(buf, true); err != nil {
		return buf, err
	}
	if len(p) > cap(buf) {
		return buf[:0], s.write(p, more)
	}
	return append(buf[:0], p...), nil
}

// fromFile reports whether a run of records is sent from its file.
func (s *sender) fromFile(sl *storage.Slice) bool {
	return sl.Mem == nil && s.raw != nil && sl.Len >= copyBelow && sl.File().Fd() != vfs.NoFd
}

// slice sends or collects one run of records.
func (s *sender) slice(buf []byte, sl *storage.Slice) ([]byte, error) {
	switch {
	case sl.Mem != nil:
		return s.collect(buf, sl.Mem, true)
	case s.fromFile(sl):
		if err := s.write(buf, true); err != nil {
			return buf, err
		}
		left, err := s.sendfile(sl)
		if noSendfile(err) {
			return s.copyEnd(buf[:0], sl, left)
		}
		return buf[:0], err
	}
	return s.copySlice(buf, sl)
}

// noSendfile reports whether err means that sendfile is unsupported, though the file may be
// readable. Some file systems (FUSE, overlays) and sandboxes lack it.
func noSendfile(err error) bool {
	return errors.Is(err, syscall.EINVAL) || errors.Is(err, syscall.ENOSYS) || errors.Is(err, syscall.EOPNOTSUPP) || errors.Is(err, syscall.EPERM)
}

// copySlice reads a run of records from its file and writes it by way of buf.
func (s *sender) copySlice(buf []byte, sl *storage.Slice) ([]byte, error) {
	if cap(buf)-len(buf) < sl.Len && len(buf) > 0 {
		if err := s.write(buf, true); err != nil {
			return buf, err
		}
		buf = buf[:0]
	}
	if sl.Len <= cap(buf) {
		return sl.AppendTo(buf)
	}
	return s.copyEnd(buf, sl, sl.Len)
}

// copyEnd is copySlice for the last left bytes of a run. buf is empty.
func (s *sender) copyEnd(buf []byte, sl *storage.Slice, left int) ([]byte, error) {
	for off := sl.Off + int64(sl.Len-left); left > 0; {
		n := min(left, cap(buf))
		if m, err := sl.File().ReadAt(buf[:n], off); m < n {
			return buf, shortRead(err)
		}
		off, left = off+int64(n), left-n
		if left == 0 {
			return buf[:n], nil
		}
		if err := s.write(buf[:n], true); err != nil {
			return buf, err
		}
	}
	return buf, nil
}

// shortRead is the error of a file that has less than its log promised.
func shortRead(err error) error {
	if err == nil || errors.Is(err, io.EOF) {
		err = io.ErrUnexpectedEOF
	}
	return fmt.Errorf("reading records to send: %w", err)
}

// write sends p. more means that further bytes follow at once.
func (s *sender) write(p []byte, more bool) error {
	if len(p) == 0 {
		return nil
	}
	s.c.s.o.Metrics.bytesOut.add(s.c.stripe, int64(len(p)))
	if s.raw == nil {
		return s.plainWrite(p)
	}
	s.mem, s.more, s.left = p, more, 0
	return s.run()
}

// sendfile sends a run of records from its file, and says how much of it is left.
func (s *sender) sendfile(sl *storage.Slice) (left int, err error) {
	s.mem, s.fd, s.reads, s.off, s.left = nil, sl.File().Fd(), vfs.Reads(sl.File()), sl.Off, sl.Len
	err = s.run()
	sent := int64(sl.Len - s.left)
	s.c.s.o.Metrics.bytesOut.add(s.c.stripe, sent)
	s.c.s.o.Metrics.sendfileBytes.add(s.c.stripe, sent)
	return s.left, err
}

// run calls try until the write that is set up in s is done, and waits for the socket in between.
func (s *sender) run() error {
	s.err, s.full = nil, time.Time{}
	err := s.raw.Write(s.step)
	for isTimeout(err) && s.tolerated() && s.arm() {
		err = s.raw.Write(s.step)
	}
	if s.armed {
		s.armed = false
		if derr := s.c.nc.SetWriteDeadline(time.Time{}); err == nil {
			err = derr
		}
	}
	s.mem = nil
	switch {
	case isTimeout(err):
		return errNotReading
	case err != nil:
		return err
	}
	return s.err
}

// try sends until all is sent (true) or the socket is full (false). Each time the socket is full,
// the client gets a new deadline: only one that reads nothing at all is disconnected.
func (s *sender) try(sock uintptr) bool {
	for len(s.mem) > 0 || s.left > 0 {
		var n int
		var err error
		if len(s.mem) > 0 {
			s.c.s.o.Metrics.writes.add(s.c.stripe, 1)
			n, err = sendMem(int(sock), s.mem, s.more)
		} else {
			n, err = s.tryFile(sock)
		}
		if n > 0 {
			s.full = time.Time{}
		}
		switch {
		case errors.Is(err, syscall.EINTR):
		case errors.Is(err, syscall.EAGAIN):
			return !s.arm()
		case err != nil:
			s.err = err
			return true
		case n == 0 && len(s.mem) == 0:
			s.err = shortRead(nil)
			return true
		case len(s.mem) > 0:
			s.mem = s.mem[n:]
		default:
			s.left -= n
		}
	}
	return true
}

// tryFile calls sendfile once. Records in the page cache leave quickly, so only a consumer whose records have recently come from
// the disk pays for a handover.
func (s *sender) tryFile(sock uintptr) (int, error) {
	const slow, recently = 200 * time.Microsecond, time.Second
	if time.Since(s.diskWaited) < recently {
		background.Handover()
	}
	s.c.s.o.Metrics.sendfiles.add(s.c.stripe, 1)
	began := time.Now()
	s.reads.Enter() // waits for the disk, and never for the socket
	n, err := sendFile(int(sock), int(s.fd), &s.off, min(s.left, sendfileMost))
	s.reads.Leave()
	if time.Since(began) > slow {
		s.diskWaited = began
	}
	return n, err
}

// arm sets the deadline for the socket to accept more, and returns false if it cannot. If the
// answer holds memory, the deadline is the time to check whether others wait for that memory.
func (s *sender) arm() bool {
	if s.stallTimeout <= 0 {
		return true
	}
	now, wait := time.Now(), s.stallTimeout
	if s.full.IsZero() {
		s.full = now
	}
	if s.holdsMemory() {
		wait = min(wait, s.c.s.o.FrameTime/stillParts)
	}
	s.armed = true
	s.err = s.c.nc.SetWriteDeadline(now.Add(wait))
	return s.err == nil
}

// tolerated reports whether a client that has not read for a while may stay connected.
func (s *sender) tolerated() bool {
	return s.holdsMemory() && time.Since(s.full) < s.stallTimeout && !s.c.s.mem.awaited(&s.c.claim)
}

// writeSome writes p. With TLS, it writes all the resulting TLS records at once.
func (s *sender) writeSome(p []byte) (int, error) {
	t, ok := s.c.nc.(*secure.Conn)
	if !ok {
		return s.c.nc.Write(p)
	}
	s.c.s.o.Metrics.writes.add(s.c.stripe, 1)
	switch {
	case len(p) < s.piece()/2:
	case s.c.ofNode.Load():
		s.work.YieldBriefly()
	default:
		s.work.Yield()
	}
	if s.frugal {
		return t.Write(p)
	}
	buf := s.c.buffers.get(secure.Grown(len(p)))
	defer s.c.buffers.put(buf)
	return t.WriteIn(p, buf.b)
}

// plainWrite is write for connections that are not sockets.
func (s *sender) plainWrite(p []byte) error {
	for len(p) > 0 {
		if s.stallTimeout > 0 {
			if err := s.c.nc.SetWriteDeadline(time.Now().Add(s.stallTimeout)); err != nil {
				return err
			}
		}
		// Write in pieces, so that the deadline follows the progress.
		n, err := s.writeSome(p[:min(len(p), s.piece())])
		p = p[n:]
		switch {
		case isTimeout(err) && n == 0:
			return errNotReading
		case err != nil && !isTimeout(err):
			return err
		}
	}
	return nil
}

package broker

import (
	"encoding/binary"
	"errors"
	"io"
	"syscall"
	"time"
)

const (
	// sizeBytes precede every frame.
	sizeBytes = 4
	// headBytes is the part of a frame that is read before memory is reserved for it: its size and
	// its API key.
	headBytes = sizeBytes + 2
	// growth ties a frame's memory to the bytes that have arrived. A client that announces 100 MiB
	// and sends 100 bytes gets only the input buffer. Later it gets at most growth bytes for each
	// byte sent, or slowGrowth once manyBytes have arrived.
	growth     = 64
	slowGrowth = 4
	manyBytes  = 1 << 20
	// smallestFrame is a v0 header: key, version, correlation id.
	smallestFrame = 8
)

// reader cuts what a connection receives into frames.
//
// It holds at most one of: nothing (idle), the input buffer with bytes [r:w) not yet consumed, or a
// larger buffer with one frame.
type reader struct {
	c   *conn
	raw syscall.RawConn

	in   *buffer
	r, w int
	big  *buffer
	// frame is the number of bytes that the last returned frame occupies in the input buffer.
	frame int
	// first receives the first bytes if there is no raw connection. A read needs a destination, and
	// this one is smaller than a buffer.
	first [headBytes]byte

	ahead lookahead
	// State of receive, which may run on the goroutine of ahead:
	onReadable func(fd uintptr) bool
	received   *buffer
	n          int
	err        error

	// deadline is the read deadline that is set on the connection, zero for none. lastRequest is
	// when the last frame was complete.
	deadline, lastRequest time.Time
}

func (rd *reader) init(c *conn, raw syscall.RawConn) {
	rd.c, rd.raw = c, raw
	rd.onReadable = rd.readable
	rd.lastRequest = time.Now()
}

// next waits for a frame and returns it without its size. The frame is valid until detach, the next
// call, or release.
func (rd *reader) next() ([]byte, error) {
	rd.consume()
	if rd.in == nil {
		if err := rd.awaitFirst(); err != nil {
			return nil, err
		}
	}
	if err := rd.fill(sizeBytes); err != nil {
		return nil, err
	}
	size := int(int32(binary.BigEndian.Uint32(rd.in.b[rd.r:])))
	if rd.c.session != nil && rd.c.session.Bare() {
		if size < 0 || size > rd.c.maxFrame(0) {
			return nil, rd.c.rejectSize(size)
		}
	} else if err := rd.checkSize(size); err != nil {
		return nil, err
	}
	total := sizeBytes + size
	if rd.w-rd.r < total {
		if err := rd.finish(total); err != nil {
			return nil, err
		}
	}
	rd.c.s.o.Metrics.bytesIn.add(rd.c.stripe, int64(total))
	if rd.big != nil {
		return rd.big.b[sizeBytes:total], nil
	}
	rd.frame = total
	return rd.in.b[rd.r+sizeBytes : rd.r+total : rd.r+total], nil
}

// checkSize checks that a request may have this size.
func (rd *reader) checkSize(size int) error {
	if size < smallestFrame || size > rd.c.s.o.MaxRequestBytes || rd.c.isUnauthenticated() && size > rd.c.session.Most() {
		return rd.c.rejectSize(size)
	}
	if err := rd.fill(headBytes); err != nil {
		return err
	}
	if size > rd.c.maxFrame(int16(binary.BigEndian.Uint16(rd.in.b[rd.r+sizeBytes:]))) {
		return rd.c.rejectSize(size)
	}
	return nil
}

// consume gives back what the last frame occupied.
func (rd *reader) consume() {
	if rd.big != nil {
		rd.c.s.mem.shrink(&rd.c.claim, int64(len(rd.big.b)))
		rd.c.buffers.put(rd.big)
		rd.big = nil
	}
	rd.r += rd.frame
	rd.frame = 0
	if rd.in != nil && rd.r == rd.w {
		rd.c.s.mem.putInput(rd.in)
		rd.in = nil
		rd.r, rd.w = 0, 0
	}
}

// detach lets go of the frame while its request is still in process, for requests that may wait for
// long and alias none of it.
func (rd *reader) detach() { rd.consume() }

// release gives back everything; the connection is over.
func (rd *reader) release() {
	rd.r, rd.frame = rd.w, 0
	rd.consume()
}

// awaitFirst waits, without holding a buffer, until something arrives: until then the connection is
// idle, afterwards the frame's clock runs.
func (rd *reader) awaitFirst() error {
	rd.c.idle.Store(true)
	defer rd.c.idle.Store(false)
	for {
		// The server first marks a connection as draining, then wakes the connection if it is idle.
		if rd.c.draining() {
			return errDraining
		}
		err := rd.armIdle()
		if err == nil {
			err = rd.readFirst()
		}
		if !isTimeout(err) {
			return err
		}
		if rd.c.draining() {
			return errDraining
		}
		if rd.c.pipeline.Pending() {
			rd.lastRequest = time.Now()
		} else if responded := rd.c.pipeline.responded; responded.After(rd.lastRequest) {
			rd.lastRequest = responded
		}
		if idle := rd.c.maxIdle(); idle > 0 && time.Since(rd.lastRequest) >= idle {
			return errIdle
		}
		rd.deadline = time.Time{} // it belonged to an earlier wait
	}
}

// receive takes a buffer only once bytes have arrived, and reads them.
func (rd *reader) receive() error {
	rd.received, rd.n, rd.err = nil, 0, nil
	if rd.raw == nil {
		return rd.plainReceive()
	}
	if err := rd.raw.Read(rd.onReadable); err != nil {
		return err
	}
	return rd.err
}

// readable is called when the socket may have bytes. It reports whether the wait is over.
func (rd *reader) readable(fd uintptr) bool {
	in := rd.c.s.mem.input()
	for {
		rd.c.s.o.Metrics.reads.add(rd.c.stripe, 1)
		n, err := readMem(int(fd), in.b)
		switch {
		case err == syscall.EINTR: //nolint:errorlint // a number of the system, never wrapped
			continue
		case n > 0:
			rd.received, rd.n = in, n
			return true
		}
		rd.c.s.mem.putInput(in)
		if err == syscall.EAGAIN { //nolint:errorlint // the same
			return false
		}
		if rd.err = err; err == nil {
			rd.err = io.EOF
		}
		return true
	}
}

// plainReceive is receive for connections that are not sockets.
func (rd *reader) plainReceive() error {
	n, err := rd.c.nc.Read(rd.first[:])
	if n == 0 {
		if err == nil {
			err = io.ErrNoProgress
		}
		return err
	}
	rd.received = rd.c.s.mem.input()
	rd.n = copy(rd.received.b, rd.first[:n])
	return nil
}

// armIdle sets the deadline of the idle wait if none is set. It is not moved with every request,
// because setting it costs more than the request's own bookkeeping. When it fires, awaitFirst
// checks whether the connection was really idle.
func (rd *reader) armIdle() error {
	idle := rd.c.maxIdle()
	if idle <= 0 || !rd.deadline.IsZero() {
		return nil
	}
	if err := rd.setDeadline(rd.lastRequest.Add(idle)); err != nil {
		return err
	}
	// A drain that came before the deadline was set would be overwritten.
	if rd.c.draining() {
		return errDraining
	}
	return nil
}

func (rd *reader) setDeadline(t time.Time) error {
	rd.deadline = t
	return rd.c.nc.SetReadDeadline(t)
}

// fill reads until the input buffer has n bytes from r on. They are the start of a frame, so n is
// small.
func (rd *reader) fill(n int) error {
	if rd.w-rd.r >= n {
		return nil
	}
	rd.compact()
	clock := frameClock{rd: rd}
	for rd.w < n {
		if err := clock.read(rd.in.b, &rd.w, len(rd.in.b)); err != nil {
			return err
		}
	}
	return clock.stop()
}

// compact moves the unread bytes to the front.
func (rd *reader) compact() {
	rd.w = copy(rd.in.b, rd.in.b[rd.r:rd.w])
	rd.r = 0
}

// finish reads the rest of a frame of total bytes: in the input buffer when it fits, else into
// memory that grows with what has arrived.
func (rd *reader) finish(total int) error {
	if rd.r > 0 && total > len(rd.in.b)-rd.r {
		rd.compact()
	}
	clock := frameClock{rd: rd, have: rd.w - rd.r}
	end := min(rd.r+total, len(rd.in.b))
	for rd.w < end {
		if err := clock.read(rd.in.b, &rd.w, len(rd.in.b)); err != nil {
			return err
		}
	}
	if rd.w-rd.r < total {
		if err := rd.grow(&clock, total); err != nil {
			return err
		}
	}
	return clock.stop()
}

// grow reads a frame that does not fit the input buffer, which is full and begins with it.
func (rd *reader) grow(clock *frameClock, total int) error {
	have := rd.w
	from := rd.c.sharesOfFrame(rd.in.b[sizeBytes:have], total)
	if int64(sizeOf(total)) > from.own.most {
		return errMemory
	}
	for have < total {
		want := growth * have
		if have >= manyBytes {
			want = slowGrowth * have
		}
		want = min(total, want)
		more := int64(sizeOf(want))
		if rd.big != nil {
			more -= int64(len(rd.big.b))
		}
		clock.pause()
		if err := rd.c.claimMore(from, more); err != nil {
			return err
		}
		clock.resume()
		rd.makeRoom(have, want)
		b := rd.big
		end := min(total, len(b.b))
		for have < end {
			if err := clock.read(b.b, &have, end); err != nil {
				return err
			}
		}
	}
	return nil
}

// makeRoom moves the first have bytes of a frame to a buffer of at least want bytes.
func (rd *reader) makeRoom(have, want int) {
	mem := rd.c.s.mem
	if rd.big != nil && mem.extend(rd.big, want) {
		return
	}
	b := rd.c.buffers.get(want)
	if rd.big == nil {
		copy(b.b, rd.in.b[:have])
		mem.putInput(rd.in)
		rd.in, rd.r, rd.w = nil, 0, 0
	} else {
		copy(b.b, rd.big.b[:have])
		rd.c.buffers.put(rd.big)
	}
	rd.big = b
}

// longestFrame is the most time that a frame gets beyond FrameTime. Producers give up much earlier.
const longestFrame = 4 * time.Minute

// stillParts divides FrameTime. A frame may stall for one such part while others wait for its
// memory.
const stillParts = 10

// frameClock gives a frame FrameTime plus what its bytes take at minRate, up to longestFrame. A
// client that vanishes while it sends closes nothing. So a frame that arrives more slowly than
// minRate is dropped sooner if others wait for its memory.
type frameClock struct {
	rd      *reader
	start   time.Time
	have    int
	waiting time.Time
	// moved is when the frame last kept up with minRate. then is how many bytes it had by then.
	moved time.Time
	then  int
}

// read reads once into b[*w:end].
func (f *frameClock) read(b []byte, w *int, end int) error {
	if f.start.IsZero() {
		f.start = time.Now()
	}
	c := f.rd.c
	last := f.start.Add(c.s.o.FrameTime + min(time.Duration(f.have)*(time.Second/minRate), longestFrame))
	for {
		deadline := last
		if c.claim.n > 0 {
			deadline = f.next(last)
		}
		if err := f.rd.setDeadline(deadline); err != nil {
			return err
		}
		c.s.o.Metrics.reads.add(c.stripe, 1)
		n, err := c.nc.Read(b[*w:end])
		*w += n
		f.have += n
		switch {
		case n > 0:
			return nil
		case err == nil:
			return io.ErrNoProgress
		case isTimeout(err):
			if deadline.Equal(last) || c.s.mem.awaited(&c.claim) {
				return errSlow
			}
			f.moved = time.Time{} // nobody is held up
			continue
		case errors.Is(err, io.EOF):
			return io.ErrUnexpectedEOF
		}
		return err
	}
}

// next returns when to check whether others wait for the frame's memory, no later than last.
func (f *frameClock) next(last time.Time) time.Time {
	still := f.rd.c.s.o.FrameTime / stillParts
	if f.moved.IsZero() || f.have-f.then >= int(still*minRate/time.Second) {
		f.moved, f.then = time.Now(), f.have
	}
	if next := f.moved.Add(still); next.Before(last) {
		return next
	}
	return last
}

// pause stops the clock while the broker itself makes the client wait.
func (f *frameClock) pause() { f.waiting = time.Now() }

func (f *frameClock) resume() {
	f.moved = time.Time{}
	if !f.start.IsZero() {
		f.start = f.start.Add(time.Since(f.waiting))
	}
}

// stop clears the deadline: while the request is in process nobody reads.
func (f *frameClock) stop() error { return f.rd.setDeadline(time.Time{}) }

package broker

import "time"

// lookahead runs the first read of the next request on another goroutine, while the request in process waits. The connection
// would make the same read afterwards, so the socket gets no further system call. A peek would not see the bytes that TLS holds.
type lookahead struct {
	running bool
	run     func()
	// arrived is for the request that waits, and result for the reader. Each gets one value when the read has returned.
	arrived chan struct{}
	result  chan error
}

// hasMore reports whether bytes behind the current frame have been read.
func (rd *reader) hasMore() bool { return rd.w-rd.r > rd.frame }

// readAhead returns a channel that is ready when the next request has begun to arrive, or the read has failed. It returns nil
// if that request is there already. Call it at most once for a frame.
func (rd *reader) readAhead() <-chan struct{} {
	if rd.hasMore() {
		return nil
	}
	a := &rd.ahead
	if a.run == nil {
		a.arrived, a.result = make(chan struct{}, 1), make(chan error, 1)
		a.run = func() {
			err := rd.receive()
			a.arrived <- struct{}{}
			a.result <- err
		}
	}
	a.running = true
	go a.run()
	return a.arrived
}

// readFirst reads the first bytes of a request into a new input buffer, or waits for the read that readAhead began.
func (rd *reader) readFirst() (err error) {
	if a := &rd.ahead; a.running {
		a.running, err = false, <-a.result
		select {
		case <-a.arrived:
		default:
		}
	} else {
		err = rd.receive()
	}
	if rd.received != nil {
		rd.in, rd.r, rd.w, rd.received = rd.received, 0, rd.n, nil
	}
	return err
}

// stopReadingAhead ends the read of readAhead, and drops the input.
func (rd *reader) stopReadingAhead() {
	if !rd.ahead.running {
		return
	}
	rd.release()
	_ = rd.c.nc.SetReadDeadline(time.Unix(1, 0)) // on a closed connection, the read ends by itself
	_ = rd.readFirst()
	_ = rd.c.nc.SetReadDeadline(rd.deadline)
	rd.release()
}

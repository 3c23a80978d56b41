package source

import (
	"bufio"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/protocol"
)

const (
	// maxProduceResponseBytes leaves room for an error message about each record of a large batch.
	maxProduceResponseBytes = 32 << 20
	// keptRequestBytes is the largest buffer that a connection keeps between requests.
	keptRequestBytes = 128 << 10
)

var (
	errSessionExpires = errors.New("the SASL session is about to expire")
	errIdle           = errors.New("the connection was idle, and is retired")
	errNoResponse     = errors.New("the source did not respond in time")
)

// produceConn is a Producer's connection to one broker. One goroutine writes the requests without waiting for responses, and another
// reads the responses. Any error ends the connection, and fails all of its requests.
type produceConn struct {
	producer *Producer
	broker   int32
	abort    context.CancelCauseFunc
	// wake holds a token when a queue has changed.
	wake chan struct{}

	// The other fields are under producer.mu.
	unsent, sent []*produceCall
	mute         mute
	// throttledUntil is the latest end of a throttle time.
	throttledUntil time.Time
	// sealed says that the socket is being reset; see produce_abandoned.go.
	sealed bool
	// timeout is that of the oldest request.
	timeout *time.Timer
}

// load counts the requests without an outcome. The caller holds producer.mu.
func (c *produceConn) load() int { return len(c.unsent) + len(c.sent) }

// enqueue needs producer.mu.
func (c *produceConn) enqueue(call *produceCall) {
	if c.unsent = append(c.unsent, call); c.load() == 1 {
		c.restartTimeout()
	}
	c.wakeWriter()
}

// restartTimeout is called when another request has become the oldest, or none is left. The caller holds producer.mu.
func (c *produceConn) restartTimeout() {
	if c.timeout != nil {
		c.timeout.Stop()
	}
	queue := c.sent
	if len(queue) == 0 {
		queue = c.unsent
	}
	if len(queue) == 0 {
		return
	}
	oldest, now := queue[0].request, time.Now()
	left := c.mute.left(now) + oldest.Timeout
	if deadline := now.Add(left); deadline.After(oldest.timing.Deadline) {
		oldest.timing.Deadline = deadline
	}
	c.timeout = time.AfterFunc(left, func() { c.abort(errNoResponse) })
}

func (c *produceConn) wakeWriter() {
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

func (c *produceConn) run(ctx context.Context) {
	defer c.abort(nil)
	err := c.serve(ctx)
	for errors.Is(err, errSessionExpires) || errors.Is(err, errAbandoned) && c.dropAbandoned(ctx) == nil {
		err = c.serve(ctx)
	}
	if !errors.Is(err, errIdle) {
		c.failAll(fmt.Errorf("broker %d: %w", c.broker, cmp.Or(context.Cause(ctx), err)))
	}
}

func (c *produceConn) failAll(err error) {
	p := c.producer
	p.source.markStale()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.retire(c)
	c.failSent(err)
	for _, call := range c.unsent {
		failWrites(call.writes, fmt.Errorf("%w: %w", ErrNotSent, err))
		p.finish(call)
	}
	c.unsent = nil
	c.restartTimeout()
}

// failSent needs producer.mu.
func (c *produceConn) failSent(err error) {
	for _, call := range c.sent {
		failWrites(call.writes, err)
		c.producer.finish(call)
	}
	c.sent = nil
}

// serve uses one socket. It returns why that socket has ended.
func (c *produceConn) serve(ctx context.Context) error {
	source := c.producer.source
	to, err := source.broker(c.broker)
	if err != nil {
		return err
	}
	conn, err := source.connect(ctx, to, c.producer.clientID)
	if err != nil {
		return err
	}
	var reading sync.WaitGroup
	defer reading.Wait()
	defer conn.close()
	version, err := conn.versions.common(kmsg.Produce)
	if err != nil {
		return err
	}
	if err := conn.socket.SetDeadline(time.Time{}); err != nil {
		return err
	}
	ctx, end := context.WithCancelCause(ctx)
	defer end(nil)
	defer context.AfterFunc(ctx, conn.close)() // ends a write that blocks
	stop := func(err error) {
		if errors.Is(err, errAbandoned) {
			discardOnClose(conn.socket)
		}
		end(err)
	}
	reading.Go(func() { stop(c.readResponses(bufio.NewReader(conn.socket), version)) })
	reading.Go(func() { stop(c.watchAbandoned(ctx)) })
	stop(c.writeRequests(ctx, conn, version))
	return context.Cause(ctx)
}

func (c *produceConn) writeRequests(ctx context.Context, conn *conn, version int16) error {
	format := kmsg.NewRequestFormatter(kmsg.FormatterClientID(c.producer.clientID))
	var frame []byte
	for correlation := int32(0); ; correlation++ {
		if err := c.awaitRequest(ctx); err != nil {
			return err
		}
		if correlation != 0 && conn.expires() {
			return cmp.Or(c.awaitResponses(ctx), errSessionExpires)
		}
		// The source's timeout is a little shorter, so that a slow partition does not cost the connection.
		call := c.oldestUnsent()
		frame = format.AppendRequest(frame[:0], newProduceRequest(version, call.writes, call.request.Timeout*9/10), correlation)
		if !c.markSent() {
			return errAbandoned
		}
		if _, err := conn.socket.Write(frame); err != nil {
			return err
		}
		if cap(frame) > keptRequestBytes {
			frame = nil
		}
	}
}

// awaitRequest returns nil when a request may be sent. It retires a connection that has been idle.
func (c *produceConn) awaitRequest(ctx context.Context) error {
	for ctx.Err() == nil {
		pause := maxIdleTime
		if oldest := c.oldestUnsent(); oldest != nil {
			if c.withdrawIfObsolete(oldest) {
				continue
			}
			if pause = c.sendPause(); pause == 0 {
				return nil
			}
		}
		select {
		case <-c.wake:
		case <-ctx.Done():
		case <-time.After(pause):
			if pause == maxIdleTime && c.retireIfIdle() {
				return errIdle
			}
		}
	}
	return context.Cause(ctx)
}

// awaitResponses keeps the requests on the next socket from overtaking those on this socket.
func (c *produceConn) awaitResponses(ctx context.Context) error {
	for c.oldestSent() != nil {
		select {
		case <-c.wake:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}

func (c *produceConn) readResponses(socket io.Reader, version int16) error {
	for correlation := int32(0); ; correlation++ {
		frame, err := readFrame(socket, maxProduceResponseBytes)
		if err != nil {
			return err
		}
		call := c.oldestSent()
		respondsTo, body, err := protocol.ReadResponseHeader(frame, kmsg.Produce.Int16(), true)
		if err != nil || call == nil || respondsTo != correlation {
			return fmt.Errorf("Produce: %w", errMalformed)
		}
		throttle, err := readProduceResponse(body, version, call.writes)
		if err != nil {
			return err
		}
		if slices.ContainsFunc(call.writes, func(w *Write) bool { return kerr.IsRetriable(w.Err) }) {
			c.producer.source.markStale()
		}
		if c.finishOldest(throttle); c.sealIfAbandoned() {
			return errAbandoned
		}
	}
}

func readFrame(r io.Reader, limit uint32) ([]byte, error) {
	var size uint32
	if err := binary.Read(r, binary.BigEndian, &size); err != nil {
		return nil, err
	}
	if size > limit {
		return nil, fmt.Errorf("a response has %d bytes, and at most %d are allowed", size, limit)
	}
	frame := make([]byte, size)
	_, err := io.ReadFull(r, frame)
	return frame, err
}

func (c *produceConn) oldestUnsent() *produceCall { return c.oldestOf(&c.unsent) }
func (c *produceConn) oldestSent() *produceCall   { return c.oldestOf(&c.sent) }

func (c *produceConn) oldestOf(queue *[]*produceCall) *produceCall {
	c.producer.mu.Lock()
	defer c.producer.mu.Unlock()
	if len(*queue) == 0 {
		return nil
	}
	return (*queue)[0]
}

func (c *produceConn) markSent() (ok bool) {
	c.producer.mu.Lock()
	defer c.producer.mu.Unlock()
	if c.sealed {
		return false
	}
	c.sent = append(c.sent, c.unsent[0])
	c.unsent = slices.Delete(c.unsent, 0, 1)
	return true
}

func (c *produceConn) finishOldest(throttle time.Duration) {
	c.producer.mu.Lock()
	defer c.producer.mu.Unlock()
	c.noteThrottle(c.sent[0], throttle)
	c.producer.finish(c.sent[0])
	c.sent = slices.Delete(c.sent, 0, 1)
	c.restartTimeout()
	if len(c.unsent) > 0 {
		c.wakeWriter()
	}
}

func (c *produceConn) retireIfIdle() bool {
	c.producer.mu.Lock()
	defer c.producer.mu.Unlock()
	if c.load() > 0 || c.mute.left(time.Now()) > 0 {
		return false
	}
	c.producer.retire(c)
	return true
}

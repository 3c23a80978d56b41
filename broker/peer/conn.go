package peer

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/internal/background"
)

// Conn is one connection to a broker. It belongs to one goroutine at a time. It
// connects with the first request, and again with the first one after an error.
type Conn struct {
	peers  *Peers
	id     int32
	format *kmsg.RequestFormatter

	net         net.Conn
	address     string
	correlation int32
	request     []byte // scratch
	// responded says that the other broker has responded on this connection.
	responded bool
	// used is when a request on it ended last, if it is one of Peers.
	used time.Time
	// owed is only kept for a fetcher; see silent.go.
	owed owed
	// work is the reading of large responses.
	work background.Work
}

// Conn returns a connection of the caller's own, which is not made yet.
func (p *Peers) Conn(id int32, clientID string) *Conn {
	return &Conn{peers: p, id: id, format: kmsg.NewRequestFormatter(kmsg.FormatterClientID(clientID))}
}

// Close closes the connection; a later request would connect again.
func (c *Conn) Close() {
	if c.net != nil {
		_ = c.net.Close()
		c.net = nil
	}
}

// keepRequest is the largest request buffer that a connection keeps.
const keepRequest = 64 << 10

// Do sends req and reads the response frame, without the size, into buf if buf
// is large enough. After an error the connection is closed. When ctx ends or
// Options.RequestTimeout expires, Do returns promptly.
func (c *Conn) Do(ctx context.Context, req kmsg.Request, buf []byte) ([]byte, error) {
	if err := c.connect(ctx); err != nil {
		return nil, err
	}
	frame, err := c.exchange(ctx, req, buf)
	if err != nil {
		c.Close()
		if ctx.Err() != nil && !errors.Is(err, ctx.Err()) {
			err = fmt.Errorf("%w: %w", ctx.Err(), err)
		}
		return nil, fmt.Errorf("broker %d: %w", c.id, err)
	}
	return frame, nil
}

// connect makes the connection, unless a usable one exists.
func (c *Conn) connect(ctx context.Context) error {
	if c.net != nil && !stale(c.net) {
		return nil
	}
	c.Close()
	conn, address, err := c.peers.dial(ctx, c.id)
	if err != nil {
		return err
	}
	c.net, c.address, c.responded = conn, address, false
	return nil
}

// stale says that the other side is about to end a connection because it wants to
// hear again who this is.
func stale(c net.Conn) bool {
	s, ok := c.(interface{ Stale() bool })
	return ok && s.Stale()
}

func (c *Conn) exchange(ctx context.Context, req kmsg.Request, buf []byte) ([]byte, error) {
	conn := c.net
	if err := conn.SetDeadline(time.Now().Add(c.peers.opts.RequestTimeout)); err != nil {
		return nil, err
	}
	// A deadline in the past ends the read or write that is under way.
	stop := context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Unix(1, 0)) })
	defer stop()
	c.correlation++
	c.request = c.format.AppendRequest(c.request[:0], req, c.correlation)
	if c.request == nil {
		return nil, errors.New("a field of the request is too long for the protocol")
	}
	if !c.responded && len(c.request) > firstRequest {
		if err := c.introduce(ctx); err != nil {
			return nil, err
		}
	}
	if _, err := conn.Write(c.request); err != nil {
		return nil, err
	}
	if cap(c.request) > keepRequest {
		c.request = nil
	}
	frame, err := c.read(ctx, buf, c.correlation)
	if err != nil {
		return nil, err
	}
	c.responded = true
	if !stop() {
		return nil, ctx.Err() // the deadline may hit the next request
	}
	return frame, nil
}

// firstRequest is the largest request that a connection begins with. Brokers take little
// from those whom they have not answered yet: 512 KiB.
const firstRequest = 256 << 10

// introduce has the other broker answer a small request before it gets a large one.
func (c *Conn) introduce(ctx context.Context) error {
	const itself = 0 // of all requests the only one with this correlation id
	if _, err := c.net.Write(c.format.AppendRequest(nil, kmsg.NewPtrApiVersionsRequest(), itself)); err != nil {
		return err
	}
	_, err := c.read(ctx, nil, itself)
	return err
}

// minResponseBytes is the length of the shortest response header.
const minResponseBytes = 4

// spareFraction divides the size of a new buffer. The spare bytes keep a slightly larger response from replacing the buffer again.
const spareFraction = 16

// read reads the response to the request with a correlation id.
func (c *Conn) read(ctx context.Context, buf []byte, correlation int32) ([]byte, error) {
	// Nothing follows the response, so one read can take the size and all of a small response.
	const sizeBytes, firstRead = 4, 32 << 10
	head := slices.Grow(buf[:0], sizeBytes)
	head = head[:min(cap(head), firstRead)]
	n, err := io.ReadAtLeast((*progressReader)(c), head, sizeBytes)
	if err != nil {
		return nil, err
	}
	size := int64(int32(binary.BigEndian.Uint32(head)))
	if size < minResponseBytes || size > int64(c.peers.opts.MaxAnswerBytes) {
		return nil, fmt.Errorf("a response of %d bytes, at most %d are allowed", size, c.peers.opts.MaxAnswerBytes)
	}
	if int64(n-sizeBytes) > size {
		return nil, fmt.Errorf("further bytes follow a response of %d bytes", size)
	}
	if int64(cap(buf)) < size {
		buf = make([]byte, size+sizeBytes+size/spareFraction)
	}
	buf = buf[:size]
	copied := copy(buf, head[sizeBytes:n])
	if err := c.readRest(ctx, buf[copied:]); err != nil {
		return nil, err
	}
	if got := int32(binary.BigEndian.Uint32(buf)); got != correlation {
		return nil, fmt.Errorf("response %d to request %d", got, correlation)
	}
	return buf, nil
}

// bytesPerTimeout is how much of a response has to arrive within Options.RequestTimeout.
const bytesPerTimeout = 1 << 20

// readRest fills rest, and restarts the timeout while the response keeps arriving. Otherwise a network that needs longer than the timeout
// for a full fetch response would carry the same records again and again.
func (c *Conn) readRest(ctx context.Context, rest []byte) error {
	for {
		n, err := io.ReadFull((*progressReader)(c), rest[:min(len(rest), bytesPerTimeout)])
		rest = rest[n:]
		if err != nil || len(rest) == 0 {
			return err
		}
		if err := c.net.SetDeadline(time.Now().Add(c.peers.opts.RequestTimeout)); err != nil {
			return err
		}
		if err := ctx.Err(); err != nil { // the new deadline may have replaced the one that was to end the read
			return err
		}
	}
}

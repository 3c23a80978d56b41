// Package wire speaks Kafka's protocol request by request, at any version, and
// brings the answers into a form in which those of two brokers can be compared.
package wire

import (
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/compat-tests/login"
)

// Conn is one connection to a broker. It is not for concurrent use.
type Conn struct {
	// Timeout is how long one request may take.
	Timeout     time.Duration
	c           net.Conn
	correlation int32
}

// Dial connects to a broker.
func Dial(addr string) (*Conn, error) {
	c, err := login.Dial(addr, 10*time.Second)
	if err != nil {
		return nil, err
	}
	return &Conn{Timeout: 15 * time.Second, c: c}, nil
}

// Over uses a connection that is open already, and lets a request take up to timeout.
func Over(c net.Conn, timeout time.Duration) *Conn { return &Conn{Timeout: timeout, c: c} }

// Close closes the connection.
func (c *Conn) Close() error { return c.c.Close() }

// Do sends one request at the version it carries and reads the answer.
func (c *Conn) Do(req kmsg.Request) (kmsg.Response, error) {
	if err := c.Send(req); err != nil {
		return nil, fmt.Errorf("%s v%d: %w", kmsg.NameForKey(req.Key()), req.GetVersion(), err)
	}
	return c.Receive(req)
}

// DoAll sends the requests in one write, so that each follows its predecessor as closely as the broker allows.
func (c *Conn) DoAll(reqs ...kmsg.Request) (all []kmsg.Response, _ error) {
	var frames []byte
	for i, req := range reqs {
		frames = append(frames, frameOf(req, c.correlation+1+int32(i))...)
	}
	if err := c.write(frames); err != nil {
		return nil, err
	}
	for _, req := range reqs {
		c.correlation++
		resp, err := c.Receive(req)
		if err != nil {
			return nil, err
		}
		all = append(all, resp)
	}
	return all, nil
}

// Receive reads the answer to the request that Send has sent last.
func (c *Conn) Receive(req kmsg.Request) (kmsg.Response, error) {
	body, err := c.read()
	if err != nil {
		return nil, fmt.Errorf("%s v%d: %w", kmsg.NameForKey(req.Key()), req.GetVersion(), err)
	}
	b := kbin.Reader{Src: body}
	if got := b.Int32(); got != c.correlation {
		return nil, fmt.Errorf("%s v%d: correlation id %d, want %d", kmsg.NameForKey(req.Key()), req.GetVersion(), got, c.correlation)
	}
	resp := req.ResponseKind()
	// An ApiVersions answer has no tags in its header, so that a client that
	// does not know the version yet can read it.
	if resp.IsFlexible() && req.Key() != 18 {
		if n := b.Uvarint(); n != 0 {
			return nil, fmt.Errorf("%s v%d: %d tags in the response header", kmsg.NameForKey(req.Key()), req.GetVersion(), n)
		}
	}
	if err := resp.ReadFrom(b.Src); err != nil {
		return nil, fmt.Errorf("%s v%d: answer of %d bytes: %w", kmsg.NameForKey(req.Key()), req.GetVersion(), len(body), err)
	}
	return resp, nil
}

// Send sends one request and does not wait for an answer.
func (c *Conn) Send(req kmsg.Request) error {
	c.correlation++
	return c.write(frameOf(req, c.correlation))
}

func frameOf(req kmsg.Request, correlation int32) []byte {
	return kmsg.NewRequestFormatter(kmsg.FormatterClientID("gregor-compat")).AppendRequest(nil, req, correlation)
}

// DoRaw sends a frame without its length and reads the answer's frame.
func (c *Conn) DoRaw(frame []byte) ([]byte, error) {
	if err := c.write(append(binary.BigEndian.AppendUint32(nil, uint32(len(frame))), frame...)); err != nil {
		return nil, err
	}
	return c.read()
}

// write also sets the deadline for the answer.
func (c *Conn) write(frame []byte) error {
	if err := c.c.SetDeadline(time.Now().Add(c.Timeout)); err != nil {
		return err
	}
	_, err := c.c.Write(frame)
	return err
}

func (c *Conn) read() ([]byte, error) {
	var size [4]byte
	if _, err := io.ReadFull(c.c, size[:]); err != nil {
		return nil, err
	}
	body := make([]byte, binary.BigEndian.Uint32(size[:]))
	_, err := io.ReadFull(c.c, body)
	return body, err
}

// Discard reads a response without keeping it, and returns its size.
func (c *Conn) Discard() (int64, error) {
	var size uint32
	if err := binary.Read(c.c, binary.BigEndian, &size); err != nil {
		return 0, err
	}
	return io.CopyN(io.Discard, c.c, int64(size))
}

// RemoteAddr is where the connection leads.
func (c *Conn) RemoteAddr() string { return c.c.RemoteAddr().String() }

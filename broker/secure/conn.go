package secure

import (
	"crypto/tls"
	"net"
	"sync"
)

// Conn is a connection with TLS. It collects what one Write becomes, which
// crypto/tls sends in records of 16 KiB with a system call each.
//
// One goroutine may read while one writes. Another one that wants to end it closes the connection
// below (Below).
type Conn struct {
	*tls.Conn
	below *collector
}

func newConn(below net.Conn, config *tls.Config) *Conn {
	c := &collector{Conn: below}
	return &Conn{tls.Server(c, config), c}
}

// NetConn lets rpc.Quiet reach the socket.
func (c *collector) NetConn() net.Conn { return c.Conn }

// Below is the connection that carries this one.
func (c *Conn) Below() net.Conn { return c.below.Conn }

// recordBytes and recordOverhead are how much of a write goes into a record and the
// most that TLS adds to it.
const (
	recordBytes    = 16 << 10
	recordOverhead = 64
)

// Grown is how much room a write of n bytes needs at most.
func Grown(n int) int { return n + (n/recordBytes+1)*recordOverhead }

// WriteIn writes p with one system call, if the socket takes it at once. scratch has Grown(len(p)) bytes.
func (c *Conn) WriteIn(p, scratch []byte) (int, error) {
	c.below.mu.Lock()
	c.below.scratch = scratch[:0]
	c.below.mu.Unlock()
	n, err := c.Conn.Write(p)
	c.below.mu.Lock()
	defer c.below.mu.Unlock()
	collected := c.below.scratch
	c.below.scratch = nil
	if err != nil {
		return 0, err
	}
	if _, err := c.below.Conn.Write(collected); err != nil {
		return 0, err
	}
	return n, nil
}

// collector keeps what is written while it has room for it.
type collector struct {
	net.Conn
	// mu keeps the TLS records in order, because a Read writes too: alerts, and the response to a key update.
	mu      sync.Mutex
	scratch []byte
	// heard says that the peer has sent something.
	heard bool
	// handshake is nil before and after the handshake.
	handshake *handshake
}

func (c *collector) Read(p []byte) (int, error) {
	c.handshake.pause()
	n, err := c.Conn.Read(p)
	c.heard = c.heard || n > 0
	if err != nil {
		return n, err
	}
	if err := c.handshake.resume(); err != nil {
		return 0, err
	}
	return n, nil
}

func (c *collector) Write(p []byte) (int, error) {
	c.handshake.pause()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.scratch == nil {
		return c.Conn.Write(p)
	}
	c.scratch = append(c.scratch, p...)
	return len(p), nil
}

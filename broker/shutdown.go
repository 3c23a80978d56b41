package broker

import (
	"context"
	"errors"
	"io"
	"time"
)

// A client repeats each request whose response it has not read, and a producer without idempotence then duplicates records. So a
// shutdown reads no further request, sends the result of each pending request, and lets the client read these responses.

const (
	// pendingTime is how long a shutdown waits for the followers to commit a pending write. The write then gets REQUEST_TIMED_OUT.
	// The three times together stay below the five seconds that a node allows for its connections.
	pendingTime = 3500 * time.Millisecond
	// readingTime separates a connection's last response from its end. kafka-python drops the responses that it reads together with
	// the end, and several clients drop unread responses when a write fails.
	readingTime = 100 * time.Millisecond
	// leavingTime is how long a shutdown waits for a client that has sent further requests to close its side.
	leavingTime = time.Second
)

// Shutdown stops accepting connections and reading requests, lets requests in progress complete (long polls respond immediately)
// and returns when all connections are closed. Followers are served until the clients have their responses. If ctx ends first,
// Shutdown closes the remaining connections by force and returns ctx's error.
func (s *Server) Shutdown(ctx context.Context) error {
	s.drain()
	defer time.AfterFunc(s.o.pendingTime, s.endPendingWrites).Stop()
	done := make(chan struct{})
	go func() {
		s.awaitClients()
		s.drainFollowers()
		close(done)
	}()
	var err error
	select {
	case <-done:
	case <-ctx.Done():
		err = ctx.Err()
	}
	return errors.Join(err, s.Close())
}

// drain closes the listeners, and makes all connections except those of followers end after their pending requests.
func (s *Server) drain() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closing = true
	s.drainer() // first, so that a connection that ends can tell a shutdown from a client that has left
	for c := range s.conns {
		if c.ofFollower.Load() {
			c.outlastsClients = true
		} else {
			c.drain()
		}
	}
	for l := range s.listeners {
		_ = l.Close() // Serve sees the failed accept
	}
	s.connEnded.Broadcast()
}

// awaitClients returns when only the connections of followers are left.
func (s *Server) awaitClients() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for s.hasClientsLocked() {
		s.connEnded.Wait()
	}
}

func (s *Server) hasClientsLocked() bool {
	for c := range s.conns {
		if !c.outlastsClients {
			return true
		}
	}
	return false
}

// drainFollowers returns when no connection is left.
func (s *Server) drainFollowers() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.conns {
		c.drain()
	}
	for len(s.conns) > 0 {
		s.connEnded.Wait()
	}
}

// endPendingWrites makes the Produce requests that still wait send their responses.
func (s *Server) endPendingWrites() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.conns {
		if !c.outlastsClients {
			c.endCtx()
		}
	}
}

// Close ends the server at once: listeners and connections are closed, what is
// in process is told to give up. It returns when every goroutine has ended.
func (s *Server) Close() error {
	s.drain()
	s.stop()
	s.mu.Lock()
	for c := range s.conns {
		c.abort()
	}
	s.mu.Unlock()
	s.running.Wait()
	return nil
}

// drain makes the connection end after its pending requests. A connection that begins to wait for a request later sees draining.
func (c *conn) drain() {
	c.endDraining()
	c.wakeIdle()
}

// wakeIdle ends the connection's wait for a request.
func (c *conn) wakeIdle() {
	if c.idle.Load() {
		_ = c.nc.SetReadDeadline(time.Unix(1, 0))
	}
}

func (c *conn) draining() bool { return c.ownDraining.Err() != nil }

// letClientRead delays the end of a connection whose last response is recent. The requests that arrive meanwhile take no effect.
// Closing a socket with such requests would reset the connection, and a reset discards the responses that are under way.
func (c *conn) letClientRead() {
	// A producer with acks=0 waits for no response, and would lose what it sends meanwhile.
	if c.ofNode.Load() || !c.trusted || c.sendsWithoutAcks {
		return
	}
	readBy := time.Unix(0, c.used.Load()).Add(readingTime)
	hasSentMore := false
	for time.Now().Before(readBy) { // a late wakeIdle can replace the deadline
		if c.nc.SetReadDeadline(readBy) != nil {
			return
		}
		n, err := io.Copy(io.Discard, c.nc)
		if !isTimeout(err) {
			return
		}
		hasSentMore = hasSentMore || n > 0
	}
	if hasSentMore && c.closeSending(leavingTime) {
		_, _ = io.Copy(io.Discard, c.nc)
	}
}

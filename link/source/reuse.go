package source

import (
	"context"
	"fmt"
)

// ReuseConnections lets later questions use the connections of earlier ones, until stop is called. A new
// connection costs two round trips, and more with TLS and SASL, which matters while clients wait for a switch.
// It is not the default, because a question on a connection that died while idle fails or waits for its time limit.
func (s *Source) ReuseConnections() (stop func()) {
	s.replaceIdle(map[endpoint][]*conn{})
	return func() { s.replaceIdle(nil) }
}

func (s *Source) replaceIdle(next map[endpoint][]*conn) {
	s.mu.Lock()
	old := s.idle
	s.idle = next
	s.mu.Unlock()
	for _, conns := range old {
		for _, c := range conns {
			c.close()
		}
	}
}

// with gives use a connection that no other question uses meanwhile.
func (s *Source) with(ctx context.Context, to endpoint, use func(*conn) error) (err error) {
	c := s.takeIdle(to)
	if c != nil && c.expires() {
		c.close()
		c = nil
	}
	if c == nil {
		if c, err = s.connect(ctx, to, s.clientID); err != nil {
			return err
		}
	}
	if err = use(c); err != nil || ctx.Err() != nil || !s.keepIdle(c) {
		c.close()
	}
	if err != nil {
		return fmt.Errorf("%s: %w", to.address, err)
	}
	return nil
}

func (s *Source) takeIdle(to endpoint) *conn {
	s.mu.Lock()
	defer s.mu.Unlock()
	conns := s.idle[to]
	if len(conns) == 0 {
		return nil
	}
	s.idle[to] = conns[:len(conns)-1]
	return conns[len(conns)-1]
}

func (s *Source) keepIdle(c *conn) (kept bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.idle != nil {
		s.idle[c.endpoint] = append(s.idle[c.endpoint], c)
	}
	return s.idle != nil
}

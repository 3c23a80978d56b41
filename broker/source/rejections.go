package source

import (
	"errors"
	"io"
	"time"

	"github.com/gregor-broker/gregor/internal/neterr"
)

// A broker accepts and closes a connection that exceeds max.connections.per.ip. A TCP proxy does the same while its broker is down. So a
// rejected connection is a sign of a limit only if an older connection to the same address still works.

// rejectionLasts is how long a rejected connection counts. The operator may raise the limit, or other clients may leave.
const rejectionLasts = 10 * time.Minute

// rejections are the new connections that one address has closed.
type rejections struct {
	count int
	last  time.Time
	// logged is when the log has last named the limit.
	logged time.Time
}

// noteRejection takes the error of an attempt to connect.
func (s *Source) noteRejection(address string, err error) {
	if !errors.Is(err, io.EOF) && !errors.Is(err, neterr.Reset) {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	r := s.rejected[address]
	r.count++
	r.last = time.Now()
	s.rejected[address] = r
}

func (s *Source) rejectionsOf(address string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.rejected[address].count
}

// limitsConnections takes a connection that has just got a response. It reports whether the broker has lately rejected a newer connection.
func (s *Source) limitsConnections(c *conn) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	r := s.rejected[c.address]
	if r.count == c.earlierRejections || time.Since(r.last) >= rejectionLasts {
		return false
	}
	if time.Since(r.logged) >= rejectionLasts {
		r.logged = time.Now()
		s.rejected[c.address] = r
		s.log.Info().Int32("broker", c.id).
			Msg("the source has closed a new connection, perhaps because of max.connections.per.ip; the link adds no fetchers for that broker for a while")
	}
	return true
}

package source

import (
	"errors"
	"io"
	"time"

	"github.com/gregor-broker/gregor/internal/neterr"
)

// A broker accepts and closes a connection that exceeds max.connections.per.ip. A TCP proxy does the same while its broker is down. So a
// rejected connection is a sign of a limit only if an older connection to the same address still works. A broker
// that shuts down behind a proxy gives that sign too, but only once. So after the second time, the limit also counts for newer connections.

// rejectionLasts is how long a rejected connection counts. The operator may raise the limit, or other clients may leave.
const rejectionLasts = 10 * time.Minute

// rejections are the new connections that one address has closed.
type rejections struct {
	count int
	last  time.Time
	// suspected is when a connection first worked after a rejection, and countWhenSuspected was the count then.
	suspected          time.Time
	countWhenSuspected int
	// confirmed is when the same happened to a connection that was established after the suspicion.
	confirmed time.Time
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

// limitsConnections takes a connection that has just got a response. It reports whether the broker seems to limit connections.
func (s *Source) limitsConnections(c *conn) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	r := s.rejected[c.address]
	switch {
	case time.Since(r.confirmed) < rejectionLasts:
		return true
	case r.count == c.earlierRejections || time.Since(r.last) >= rejectionLasts:
		return false
	case time.Since(r.suspected) >= rejectionLasts:
		r.suspected, r.countWhenSuspected = time.Now(), r.count
		s.log.Info().Int32("broker", c.id).
			Msg("the source has closed a new connection, perhaps because of max.connections.per.ip; the link ends its added fetchers for that broker")
	case c.earlierRejections >= r.countWhenSuspected:
		r.confirmed = time.Now()
	}
	s.rejected[c.address] = r
	return true
}

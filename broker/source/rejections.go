package source

import (
	"errors"
	"io"
	"time"

	"github.com/gregor-broker/gregor/internal/neterr"
)

// rejectionLasts is how long a rejected connection counts as a sign of max.connections.per.ip. A restart or a proxy can look the same,
// so it must not slow down the copy for ever.
const rejectionLasts = 10 * time.Minute

// noteRejection takes the result of an attempt to connect. A broker accepts and closes a connection that exceeds its limit.
func (s *Source) noteRejection(err error) {
	if !errors.Is(err, io.EOF) && !errors.Is(err, neterr.Reset) {
		return
	}
	if !s.limitsConnections() {
		s.log.Info().Err(err).Msg("the source has closed a new connection, perhaps because of max.connections.per.ip; the link adds no fetchers for a while")
	}
	s.rejectedAt.Store(new(time.Now()))
}

func (s *Source) limitsConnections() bool {
	at := s.rejectedAt.Load()
	return at != nil && time.Since(*at) < rejectionLasts
}

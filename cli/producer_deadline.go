package cli

import (
	"context"
	"net"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/broker/secure"
)

// responseLimit ends a producer's wait for a response after delivery.timeout.ms. franz-go checks that timeout only between requests, so a
// broker that hangs would hold a record for 20 s. A deadline for each record would also fail the records that wait in the buffer while
// the broker works. responseLimit is an option for Session.Connect.
type responseLimit struct {
	kgo.Opt
	timeout time.Duration

	mu sync.Mutex
	// throttledUntil extends the wait, because a broker reads nothing from a client that has exceeded its quota.
	throttledUntil time.Time
}

func newResponseLimit(timeout time.Duration) *responseLimit {
	l := &responseLimit{timeout: timeout}
	l.Opt = kgo.WithHooks(l)
	return l
}

// OnBrokerThrottle implements kgo.HookBrokerThrottle.
func (l *responseLimit) OnBrokerThrottle(_ kgo.BrokerMetadata, pause time.Duration, _ bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if until := time.Now().Add(pause); until.After(l.throttledUntil) {
		l.throttledUntil = until
	}
}

func (l *responseLimit) deadline() time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	return time.Now().Add(max(0, time.Until(l.throttledUntil))).Add(l.timeout)
}

// limitResponses returns dial itself, unless the options are those of a Producer.
func limitResponses(dial secure.DialFunc, opts []kgo.Opt) secure.DialFunc {
	for _, opt := range opts {
		if limit, ok := opt.(*responseLimit); ok {
			return func(ctx context.Context, network, address string) (net.Conn, error) {
				ctx, cancel := context.WithDeadline(ctx, limit.deadline())
				defer cancel()
				conn, err := dial(ctx, network, address)
				if err != nil {
					return nil, err
				}
				return &limitedConn{conn, limit}, nil
			}
		}
	}
	return dial
}

type limitedConn struct {
	net.Conn
	limit *responseLimit
}

// SetReadDeadline shortens the deadline that franz-go sets before it reads each response.
func (c *limitedConn) SetReadDeadline(deadline time.Time) error {
	if latest := c.limit.deadline(); deadline.After(latest) {
		deadline = latest
	}
	return c.Conn.SetReadDeadline(deadline)
}

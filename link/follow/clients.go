package follow

import (
	"context"
	"hash/fnv"
	"maps"
	"sync"
	"time"

	"github.com/gregor-broker/gregor/internal/backoff"
)

const (
	// clientMemory is how long a client counts as the source's after its last request for the source. It is short,
	// because an administrator's tool may have the same address, principal and client id.
	clientMemory = 20 * time.Second
	// maxClients bounds the set. A client that finds no room is added when others have left.
	maxClients = 100_000
	// announcePause collects the clients of one announcement to the other brokers.
	announcePause = 100 * time.Millisecond
)

// sourceClients are the source's clients that wait at this cluster after a failed switch, by their digests.
// The handlers send them back to their bootstrap address; see broker/handler/mirror_return.go.
type sourceClients struct {
	// wake holds a token when unannounced has entries.
	wake chan struct{}

	mu          sync.Mutex
	until       map[uint64]time.Time
	swept       time.Time
	unannounced []uint64
}

func clientDigest(host, principal, clientID string) uint64 {
	h := fnv.New64a()
	_, _ = h.Write([]byte(host + "\x00" + principal + "\x00" + clientID)) // a hash does not fail
	return h.Sum64()
}

// NoteSourceClient records that a client has sent a request which only the source can serve, and tells the other brokers.
func (s *Service) NoteSourceClient(host, principal, clientID string) {
	c, digest, now := &s.clients, clientDigest(host, principal, clientID), time.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.until[digest].Sub(now) < clientMemory/2 && len(c.unannounced) < maxClients && c.add(now, digest) {
		c.unannounced = append(c.unannounced, digest)
		token(c.wake)
	}
}

// IsSourceClient says whether any broker has noted a client lately.
func (s *Service) IsSourceClient(host, principal, clientID string) bool {
	c := &s.clients
	c.mu.Lock()
	defer c.mu.Unlock()
	return time.Now().Before(c.until[clientDigest(host, principal, clientID)])
}

// add reports whether there was room. The caller holds mu.
func (c *sourceClients) add(now time.Time, digest uint64) bool {
	if now.Sub(c.swept) > time.Second {
		c.sweep(now)
	}
	if _, known := c.until[digest]; !known && len(c.until) >= maxClients {
		return false
	}
	if c.until == nil {
		c.until = map[uint64]time.Time{}
	}
	c.until[digest] = now.Add(clientMemory)
	return true
}

func (c *sourceClients) sweep(now time.Time) {
	maps.DeleteFunc(c.until, func(_ uint64, until time.Time) bool { return !now.Before(until) })
	c.swept = now
}

// learn adds the clients that another broker has announced.
func (c *sourceClients) learn(digests []uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	for _, digest := range digests {
		c.add(now, digest)
	}
}

func (c *sourceClients) count() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.sweep(time.Now())
	return len(c.until)
}

// announceClients tells the other brokers of the clients that this broker notes. An announcement that
// is lost is repeated when the client is noted again.
func (n *session) announceClients(ctx context.Context) {
	for {
		select {
		case <-n.clients.wake:
		case <-ctx.Done():
			return
		}
		n.clients.mu.Lock()
		digests := n.clients.unannounced
		n.clients.unannounced = nil
		n.clients.mu.Unlock()
		var asking sync.WaitGroup
		for _, b := range n.o.Cluster.Image().Brokers() {
			if b.ID != n.o.NodeID && !b.Fenced && len(digests) > 0 {
				asking.Go(func() {
					if _, err := n.ask(ctx, b.ID, Question{Clients: digests}); err != nil {
						n.log.Debug().Err(err).Msg("a broker was not told which clients to send back to the source")
					}
				})
			}
		}
		asking.Wait()
		_ = backoff.Sleep(ctx, announcePause)
	}
}

package broker

import (
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/internal/clients"
	"github.com/gregor-broker/gregor/protocol"
)

// origin says whether a connection counts in the table of applications.
type origin uint8

const (
	originUnknown origin = iota
	originApplication
	originNode
)

// countRequest counts a request of an authenticated or anonymous client.
func (c *conn) countRequest(h *protocol.Header, bytes int) {
	if c.origin == originUnknown {
		c.learnOrigin(h)
	}
	if c.origin != originNode {
		c.info.Meter.Identify(c.info.Principal, h.ClientID)
		c.info.Meter.Request(kmsg.Key(h.Key), bytes)
	}
}

// learnOrigin looks at a connection's first request. Nodes negotiate no versions, unlike an application with the client id node-1.
func (c *conn) learnOrigin(h *protocol.Header) {
	negotiates := h.Key == keyApiVersions && h.Version > 0
	c.origin = originApplication
	if !negotiates && (c.ofNode.Load() || h.ClientID == clients.SentinelID) {
		c.origin = originNode
		c.info.Meter.Discard()
	}
}

// holderCache names the application with the most connections, and searches at most once a second while connections are rejected.
type holderCache struct {
	mu       sync.Mutex
	found    time.Time
	sentence string
}

func (h *holderCache) describe(t *clients.Table) string {
	h.mu.Lock()
	defer h.mu.Unlock()
	if time.Since(h.found) >= time.Second {
		_, h.sentence = t.LargestHolder()
		h.found = time.Now()
	}
	return h.sentence
}

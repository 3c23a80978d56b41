package broker

import (
	"net/netip"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/internal/backoff"
	"github.com/gregor-broker/gregor/metadata"
)

const keyFetch = 1

// limits are the quotas of the client on one connection, as of one set of
// quotas, one principal and one client id. They belong to the connection's
// goroutine.
type limits struct {
	q      *quotas
	now    func() time.Time
	set    *metadata.QuotaSet
	user   string
	client string

	produce, fetch, request, mutation bound
	// node reports that the client is another node of the cluster.
	node bool
	// wait is how long the client has to wait for its next fetch.
	wait time.Duration
}

// limits returns the quotas of this connection's client, nil if there are none:
// then the request costs nothing more.
func (c *conn) limits() *limits {
	set := c.s.o.Handler.Cluster.Image().Quotas()
	if set == nil {
		c.quota = nil
		return nil
	}
	if c.quota == nil || c.quota.set != set || c.quota.user != c.principal.Name || c.quota.client != c.clientID {
		c.quota = newLimits(c.s, set, c.principal.Name, c.clientID)
		c.quota.node = c.s.o.Handler.FromNode(&c.info, c.clientID)
	}
	if c.quota.none() {
		return nil
	}
	return c.quota
}

func newLimits(s *Server, set *metadata.QuotaSet, user, client string) *limits {
	l := &limits{q: s.quotas, now: s.o.Handler.Now, set: set, user: user, client: client}
	for key, b := range map[string]*bound{
		metadata.QuotaProducerBytes: &l.produce, metadata.QuotaConsumerBytes: &l.fetch,
		metadata.QuotaRequestPercent: &l.request, metadata.QuotaMutations: &l.mutation,
	} {
		if quota, sharer, ok := set.Client(key, user, client); ok {
			*b = bound{key: key, quota: quota, sharer: sharer}
		}
	}
	return l
}

func (l *limits) none() bool {
	return l.produce.quota == 0 && l.fetch.quota == 0 && l.request.quota == 0 && l.mutation.quota == 0
}

// Take implements handler.Mutations.
func (l *limits) Take(n int, strict bool) bool { return l.mutation.take(l.q, l.now(), n, strict) }

// narrow bounds a fetch by what the quota allows in all windows, so that one
// answer does not take the client's whole minute.
func (l *limits) narrow(req kmsg.Request) {
	if l.fetch.quota == 0 {
		return
	}
	switch f := req.(type) {
	case *kmsg.FetchRequest:
		if f.ReplicaID < 0 && f.ReplicaState.ID < 0 {
			f.MaxBytes = int32(min(float64(f.MaxBytes), l.burst()))
		}
	case *kmsg.ShareFetchRequest:
		f.MaxBytes = int32(min(float64(f.MaxBytes), l.shareAllowance()))
	}
}

// shareAllowance is how many bytes a ShareFetch may acquire: none while the client is over its
// quota. Acquired records are locked, so a response cannot be held back as that of a Fetch can.
func (l *limits) shareAllowance() float64 {
	now, quota := l.now(), l.fetch.quota
	m := l.fetch.lock(l.q, now)
	defer m.mu.Unlock()
	if m.rate.throttle(now, quota) >= time.Millisecond {
		return 0
	}
	perSecond, span := m.rate.measure(now)
	return max(1, quota*l.q.size.Seconds(), min(l.burst(), (quota-perSecond)*span.Seconds()))
}

// burst is how many bytes a client may fetch at once that was quiet before.
func (l *limits) burst() float64 {
	return l.fetch.quota * float64(max(l.q.windows-1, 1)) * l.q.size.Seconds()
}

// Spend implements handler.Reads. A single batch can make a response larger than any burst. Such
// a response is sent once the client is within its quota, whereas Kafka never sends it.
func (l *limits) Spend(n int) bool {
	now, quota := l.now(), l.fetch.quota
	m := l.fetch.lock(l.q, now)
	defer m.mu.Unlock()
	free := m.rate.throttle(now, quota) == 0
	m.rate.Record(now, float64(n))
	l.wait = m.rate.throttle(now, quota)
	if l.wait < time.Millisecond || free && float64(n) > l.burst() {
		return true
	}
	m.rate.Record(now, -float64(n))
	return false
}

// charge counts a request with its answer, tells the client for how long it
// will be held up, and returns that.
//
// What goes to a follower is not charged: replication has throttles of its own,
// and brokers are not clients.
func (l *limits) charge(key int16, received int, resp kmsg.Response, cpu time.Duration) time.Duration {
	if r, ok := resp.(interface{ Unmetered() bool }); ok && r.Unmetered() {
		return 0
	}
	now := l.now()
	var throttle time.Duration
	switch key {
	case keyProduce:
		throttle = l.produce.charge(l.q, now, float64(received))
	case keyFetch:
		throttle = l.wait
	case keyShareFetch:
		// The client's acknowledgements wait while it is muted, and its locks run out. So it is muted
		// for one window at most, and shareAllowance enforces the rest.
		if sized, ok := resp.(interface{ Bytes() int }); ok {
			throttle = min(l.fetch.charge(l.q, now, float64(sized.Bytes())), l.q.size)
		}
	case keyCreateTopics, keyDeleteTopics, keyCreatePartitions:
		throttle = l.mutation.owed(l.q, now)
	}
	// What nodes ask each other, about transactions for example, is on behalf of all clients. Records
	// are always charged, because an application may have a client id that looks like a node's.
	if !l.node || key == keyProduce || key == keyFetch || key == keyShareFetch {
		// A request quota holds nobody up for longer than a window, as in Kafka.
		percent := cpu.Seconds() * 100
		throttle = max(throttle, min(l.request.charge(l.q, now, percent), l.q.size))
	}
	if throttle < time.Millisecond {
		return 0
	}
	if t, ok := resp.(kmsg.SetThrottleResponse); ok {
		t.SetThrottle(int32(throttle.Milliseconds()))
	}
	return throttle
}

// mute holds the client up: nothing more is read from it (KIP-219). It gets
// its answer before.
func (c *conn) mute(d time.Duration) {
	c.reader.detach()
	_ = backoff.Sleep(c.s.draining, d)
	c.reader.lastRequest = time.Now()
}

// connectionDelay counts a new connection of an address and returns for how
// long it is to be held up before it is closed; 0: it may stay (KIP-612).
func (s *Server) connectionDelay(addr netip.Addr) time.Duration {
	set := s.o.Handler.Cluster.Image().Quotas()
	if set == nil {
		return 0
	}
	quota := s.quotas.hosts.of(s.ctx, set, addr)
	if quota == 0 {
		return 0
	}
	now := s.o.Handler.Now()
	m := s.quotas.meter(metadata.QuotaConnections, metadata.QuotaEntity{IP: metadata.QuotaName{Given: true, Name: addr.String()}}, now)
	defer m.mu.Unlock()
	m.rate.Record(now, 1)
	delay := m.rate.throttle(now, quota)
	if delay > 0 {
		m.rate.Record(now, -1)
	}
	return min(delay, s.quotas.size)
}

package broker

import (
	"net/netip"
	"strings"
	"time"

	"github.com/gregor-broker/gregor/internal/backoff"
)

// ConnectionLimits limit the number of connections and the rate of new connections. For every
// limit, 0 means unlimited, and a negative value rejects all connections.
type ConnectionLimits struct {
	// Of the whole broker: max.connections and max.connection.creation.rate, the latter
	// for each second. Beyond Most, a connection waits for another to end.
	Most, Rate int
	// PerIP is max.connections.per.ip, ByAddr its overrides. Beyond them, a connection is closed at once.
	PerIP  int
	ByAddr map[netip.Addr]int
	// Listeners has those of listeners, by their names in lower case.
	Listeners map[string]ListenerLimits
}

// ListenerLimits are max.connections and max.connection.creation.rate of one listener.
type ListenerLimits struct{ Most, Rate int }

// admission decides who may connect. The Server's mutex guards it.
type admission struct {
	limits ConnectionLimits
	// nodes is the listener between brokers, in lower case.
	nodes string
	// served are the names of all listeners, live counts their connections. byAddr counts
	// connections, too.
	served map[string]bool
	live   map[string]int
	byAddr map[netip.Addr]int
	// rates are of the listeners, and with an empty name of the broker.
	rates   map[string]*rate
	windows int
	window  time.Duration
}

func newAdmission(o *Options) admission {
	return admission{
		nodes:  strings.ToLower(o.Handler.Config.InterBrokerListener()),
		served: map[string]bool{}, live: map[string]int{}, byAddr: map[netip.Addr]int{},
		rates: map[string]*rate{}, windows: o.QuotaWindows, window: o.QuotaWindow,
	}
}

// privileged reports whether a listener is the one between brokers, which the broker's own
// limits do not close. Where it is the only one, clients come there too.
func (a *admission) privileged(listener string) bool {
	return listener == a.nodes && len(a.served) > 1
}

// full reports whether a listener has to wait until a connection ends.
func (a *admission) full(listener string, all int) bool {
	return reached(a.live[listener], a.limits.Listeners[listener].Most) || !a.privileged(listener) && reached(all, a.limits.Most)
}

func reached(n, limit int) bool { return limit != 0 && n >= limit }

// tooMany reports whether an address has all the connections it may have.
func (a *admission) tooMany(addr netip.Addr) bool {
	if limit, ok := a.limits.ByAddr[addr]; ok {
		return limit <= 0 || a.byAddr[addr] >= limit
	}
	return reached(a.byAddr[addr], a.limits.PerIP)
}

// pace counts a connection of a listener, and returns for how long no other may come.
func (a *admission) pace(listener string, now time.Time) time.Duration {
	pause := a.paceOf(listener, a.limits.Listeners[listener].Rate, now)
	if !a.privileged(listener) {
		pause = max(pause, a.paceOf("", a.limits.Rate, now))
	}
	return pause
}

func (a *admission) paceOf(name string, limit int, now time.Time) time.Duration {
	if limit == 0 {
		delete(a.rates, name)
		return 0
	}
	if limit < 0 {
		return a.window
	}
	r := a.rates[name]
	if r == nil {
		fresh := newRate(a.windows, a.window)
		r = &fresh
		a.rates[name] = r
	}
	r.Record(now, 1)
	return min(r.throttle(now, float64(limit)), a.window)
}

func (a *admission) begins(c *conn) {
	a.live[c.listener]++
	a.byAddr[c.addr]++
}

func (a *admission) ended(c *conn) {
	if a.live[c.listener]--; a.live[c.listener] == 0 {
		delete(a.live, c.listener)
	}
	if a.byAddr[c.addr]--; a.byAddr[c.addr] == 0 {
		delete(a.byAddr, c.addr)
	}
}

// Limit changes the limits of connections. Those that are open stay.
func (s *Server) Limit(limits ConnectionLimits) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.admission.limits = limits
	s.connEnded.Broadcast()
}

// awaitPace waits until the connection that was just accepted may go on.
func (s *Server) awaitPace(listener string) {
	s.mu.Lock()
	pause := s.admission.pace(listener, s.o.Handler.Now())
	s.mu.Unlock()
	if pause <= 0 {
		return
	}
	s.o.Metrics.paused.Add(1)
	_ = backoff.Sleep(s.draining, pause)
}

// makeRoomLocked ends the connection that was used longest ago, for one of another broker
// that came in beyond max.connections.
func (s *Server) makeRoomLocked(listener string) {
	if !s.admission.privileged(listener) || s.admission.limits.Most == 0 || len(s.conns) <= max(s.admission.limits.Most, 0) {
		return
	}
	var oldest *conn
	for c := range s.conns {
		switch {
		case c.listener == listener || c.ousted:
		case oldest == nil, !c.busy() && oldest.busy(),
			c.busy() == oldest.busy() && c.used.Load() < oldest.used.Load():
			oldest = c
		}
	}
	if oldest != nil {
		oldest.ousted = true
		s.o.Metrics.ousted.Add(1)
		oldest.abort()
	}
}

// Connections returns how many connections each listener has, by its name.
func (s *Server) Connections() map[string]int {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := make(map[string]int, len(s.admission.served))
	for listener := range s.admission.served {
		out[strings.ToUpper(listener)] = s.admission.live[listener]
	}
	return out
}

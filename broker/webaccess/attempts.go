package webaccess

import (
	"net/netip"
	"sync"
	"time"
)

// How many logins may fail from one address: so many at once, and then one each pause.
const (
	mostFailures = 10
	failurePause = 6 * time.Second
	// mostHosts bounds the memory; those beyond share one allowance.
	mostHosts = 10_000
)

// attempts count failed logins by where they come from.
type attempts struct {
	now func() time.Time

	mu    sync.Mutex
	hosts map[netip.Prefix]*bucket
}

// bucket is what is left to a host: each failure moves its time on by a pause, and the time
// may be at most mostFailures pauses ahead.
type bucket struct{ until time.Time }

// take counts an attempt. It returns how long to wait if there may be none now.
func (a *attempts) take(from netip.Addr) time.Duration {
	a.mu.Lock()
	defer a.mu.Unlock()
	b := a.bucket(from)
	if wait := b.wait(a.now()); wait > 0 {
		return wait
	}
	b.until = b.until.Add(failurePause)
	return 0
}

// pending is what take would return, and counts nothing.
func (a *attempts) pending(from netip.Addr) time.Duration {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.bucket(from).wait(a.now())
}

func (b *bucket) wait(now time.Time) time.Duration {
	if b.until.Before(now) {
		b.until = now
	}
	return max(0, b.until.Sub(now)-(mostFailures-1)*failurePause)
}

// giveBack takes the count of an attempt back that did not fail.
func (a *attempts) giveBack(from netip.Addr) {
	a.mu.Lock()
	defer a.mu.Unlock()
	b := a.bucket(from)
	b.until = b.until.Add(-failurePause)
}

// bucket finds that of a host. Whoever has an IPv6 address has 64 bits of them.
func (a *attempts) bucket(from netip.Addr) *bucket {
	bits := from.BitLen()
	if from.Is6() {
		bits = 64
	}
	host, _ := from.Prefix(bits) // fails for no address only, which is one host, too
	if b := a.hosts[host]; b != nil {
		return b
	}
	if len(a.hosts) >= mostHosts {
		now := a.now()
		for h, b := range a.hosts {
			if b.until.Before(now) {
				delete(a.hosts, h)
			}
		}
		if len(a.hosts) >= mostHosts {
			host = netip.Prefix{}
		}
	}
	b := a.hosts[host]
	if b == nil {
		b = &bucket{}
		a.hosts[host] = b
	}
	return b
}

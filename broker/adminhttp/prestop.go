package adminhttp

import (
	"cmp"
	"context"
	"io"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gregor-broker/gregor/internal/backoff"
)

const (
	maxPreStopWait  = time.Hour
	maxPreStopCalls = 256
	preStopInterval = 250 * time.Millisecond
)

// PreStop serves /prestop, which responds once the cluster can spare this node. Readiness is not
// enough for that: a StatefulSet stops its next pod even while a pod with a lower ordinal is unready.
// The route needs no authentication, so it changes nothing and all calls share one check of the cluster.
type PreStop struct {
	StillNeeded func() error
	calls       atomic.Int32

	mu     sync.Mutex
	looked time.Time
	reason error
}

func (p *PreStop) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	wait, err := time.ParseDuration(cmp.Or(r.URL.Query().Get("wait"), "30s"))
	if err != nil || wait < 0 || wait > maxPreStopWait {
		http.Error(w, "wait is a duration from 0s to 1h, such as 30s", http.StatusBadRequest)
		return
	}
	defer p.calls.Add(-1)
	if p.calls.Add(1) > maxPreStopCalls {
		http.Error(w, "too many calls are waiting", http.StatusTooManyRequests)
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), wait)
	defer cancel()
	for reason := p.look(); reason != nil; reason = p.look() {
		if backoff.Sleep(ctx, preStopInterval) != nil {
			http.Error(w, reason.Error(), http.StatusServiceUnavailable)
			return
		}
	}
	_, _ = io.WriteString(w, "ok\n")
}

func (p *PreStop) look() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if time.Since(p.looked) >= preStopInterval {
		p.reason = p.StillNeeded()
		p.looked = time.Now()
	}
	return p.reason
}

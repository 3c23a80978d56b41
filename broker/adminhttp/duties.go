package adminhttp

import (
	"encoding/json"
	"net/http"
	"sync"
	"sync/atomic"
	"time"
)

// dutiesPage serves /duties. It needs no login, so it has the limits of /prestop.
type dutiesPage[T any] struct {
	find  func() (T, error)
	calls atomic.Int32

	mu     sync.Mutex
	looked time.Time
	duties T
	err    error
}

// Duties serves what find returns as JSON.
func Duties[T any](find func() (T, error)) http.Handler { return &dutiesPage[T]{find: find} }

func (p *dutiesPage[T]) ServeHTTP(w http.ResponseWriter, _ *http.Request) {
	defer p.calls.Add(-1)
	if p.calls.Add(1) > maxPreStopCalls {
		http.Error(w, "too many calls are waiting", http.StatusTooManyRequests)
		return
	}
	duties, err := p.look()
	if err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(duties) // the caller may have gone
}

func (p *dutiesPage[T]) look() (T, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if time.Since(p.looked) >= preStopInterval {
		p.duties, p.err = p.find()
		p.looked = time.Now()
	}
	return p.duties, p.err
}

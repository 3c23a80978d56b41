package rest

import (
	"maps"
	"sync"
	"time"
)

// Outcome is a kind of request with the status of its response. Route is a method and a path
// pattern, never client-supplied text, so the number of outcomes is bounded.
type Outcome struct {
	Route  string
	Status int
}

// Tally is how many requests had an Outcome, and how long they took together.
type Tally struct {
	Count int64
	Took  time.Duration
}

type tallies struct {
	mu  sync.Mutex
	all map[Outcome]Tally
}

func (t *tallies) add(r *route, status int, took time.Duration) {
	o := Outcome{"unknown", status}
	if r != nil {
		o.Route = r.String()
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.all == nil {
		t.all = map[Outcome]Tally{}
	}
	t.all[o] = Tally{t.all[o].Count + 1, t.all[o].Took + took}
}

// Requests counts what clients have asked this broker.
func (s *Server) Requests() map[Outcome]Tally {
	s.tallies.mu.Lock()
	defer s.tallies.mu.Unlock()
	return maps.Clone(s.tallies.all)
}

// Package turns lets only a few goroutines at a time do expensive work for clients, such as TLS handshakes.
//
// Go runs goroutines in the order in which they became ready. If thousands of them each compute for a millisecond, a heartbeat waits
// for seconds. Goroutines that wait in a Queue are not ready, so nothing else waits for them.
package turns

import (
	"container/list"
	"context"
	"net/netip"
	"runtime"
	"sync"
	"time"
)

// Longest is when a turn ends by itself, so that work that is long or waits for something else does not hold up its queue.
const Longest = 25 * time.Millisecond

// AtOnce is the number of turns that a queue gives at a time.
func AtOnce() int { return max(1, runtime.GOMAXPROCS(0)/2) }

// Queue serves the clients' addresses round-robin, and each address in order. The zero value is ready for use.
type Queue struct {
	mu      sync.Mutex
	running int
	// waiting has a list of *Turn for each address in round.
	waiting map[netip.Addr]*list.List
	round   []netip.Addr
}

// Turn is the permission to compute. A nil Turn has ended.
type Turn struct {
	queue *Queue
	begun chan struct{}
	// expiry is set while the turn runs. The queue's mutex guards it.
	expiry *time.Timer
}

// Await returns when the caller's turn has come, or with the error of ctx.
func (q *Queue) Await(ctx context.Context, client netip.Addr) (*Turn, error) {
	t := &Turn{queue: q, begun: make(chan struct{})}
	q.mu.Lock()
	line := q.lineOf(client)
	place := line.PushBack(t)
	q.admit()
	q.mu.Unlock()
	select {
	case <-t.begun:
		return t, nil
	case <-ctx.Done():
		q.mu.Lock()
		line.Remove(place)
		q.mu.Unlock()
		t.End() // it may have begun meanwhile
		return nil, ctx.Err()
	}
}

func (q *Queue) lineOf(client netip.Addr) *list.List {
	if q.waiting == nil {
		q.waiting = map[netip.Addr]*list.List{}
	}
	if q.waiting[client] == nil {
		q.waiting[client] = list.New()
		q.round = append(q.round, client)
	}
	return q.waiting[client]
}

// admit begins turns while there is room. The caller holds mu.
func (q *Queue) admit() {
	for len(q.round) > 0 && q.running < AtOnce() {
		client := q.round[0]
		q.round = q.round[1:]
		line := q.waiting[client]
		if first := line.Front(); first != nil {
			t := line.Remove(first).(*Turn)
			q.running++
			t.expiry = time.AfterFunc(Longest, t.End)
			close(t.begun)
		}
		if line.Len() > 0 {
			q.round = append(q.round, client)
		} else {
			delete(q.waiting, client)
		}
	}
}

// Running reports whether the turn has not ended yet.
func (t *Turn) Running() bool {
	if t == nil {
		return false
	}
	t.queue.mu.Lock()
	defer t.queue.mu.Unlock()
	return t.expiry != nil
}

// End lets the next goroutine compute. Call it before a wait for the network. Further calls do nothing.
func (t *Turn) End() {
	if t == nil {
		return
	}
	q := t.queue
	q.mu.Lock()
	defer q.mu.Unlock()
	if t.expiry == nil {
		return
	}
	t.expiry.Stop()
	t.expiry = nil
	q.running--
	q.admit()
}

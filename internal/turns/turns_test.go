package turns

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

var crowd, other = netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("192.0.2.2")

// fullQueue returns a queue without room, and one of its turns.
func fullQueue(t *testing.T) (q *Queue, held *Turn) {
	q = new(Queue)
	for range AtOnce() {
		held, _ = q.Await(t.Context(), crowd)
	}
	return q, held
}

func TestAddressesAreServedRoundRobin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, held := fullQueue(t)
		var order []int
		for i, client := range []netip.Addr{crowd, crowd, crowd, other} {
			go func() {
				turn, _ := q.Await(t.Context(), client)
				order = append(order, i)
				turn.End()
				turn.End()
			}()
			synctest.Wait()
		}
		held.End()
		synctest.Wait()
		if !slices.Equal(order, []int{0, 3, 1, 2}) || q.running != AtOnce()-1 || len(q.waiting) != 0 {
			t.Errorf("order %v, %d running, %d waiting", order, q.running, len(q.waiting))
		}
	})
}

func TestTurnEndsByItself(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, held := fullQueue(t)
		began := time.Now()
		next, _ := q.Await(t.Context(), other)
		synctest.Wait()
		if time.Since(began) != Longest || held.Running() || !next.Running() {
			t.Errorf("after %v, the old turn runs: %v, and the new turn: %v", time.Since(began), held.Running(), next.Running())
		}
	})
}

func TestWaiterThatGivesUpTakesNoTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, held := fullQueue(t)
		ctx, cancel := context.WithTimeout(t.Context(), Longest/2)
		defer cancel()
		if _, err := q.Await(ctx, other); !errors.Is(err, context.DeadlineExceeded) {
			t.Fatal(err)
		}
		held.End()
		if q.running != AtOnce()-1 || len(q.waiting) != 0 {
			t.Errorf("%d running, %d waiting", q.running, len(q.waiting))
		}
	})
}

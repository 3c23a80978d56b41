package controller

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gregor-broker/gregor/internal/backoff"
	"github.com/gregor-broker/gregor/metadata"
)

// silentLoss is a store that does not say when a lease is lost, as etcd before the lease is
// to be renewed.
type silentLoss struct{ metadata.Store }

func (s silentLoss) KeepAlive(ctx context.Context, lease metadata.LeaseID) (<-chan struct{}, error) {
	if _, err := s.Store.KeepAlive(ctx, lease); err != nil {
		return nil, err
	}
	return make(chan struct{}), nil
}

// TestSessionThatTheStoreEnded: a broker whose session the store ended by mistake begins
// another one in the same moment, and is not fenced meanwhile. One that hangs is, and so is
// one that cannot begin another session.
func TestSessionThatTheStoreEnded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, store := threeBrokers(t, nil, func(o *Options) { o.Store = silentLoss{o.Store} })
		replicated(t, w.nodes[1], 2, 1, 3)
		controller := w.nodes[1]
		registered := mustGet(t, store, "brokers/reg/2")[0].ModRevision
		end := func(id string) time.Time {
			t.Helper()
			store.ExpireLease(mustGet(t, store, "brokers/live/"+id)[0].Lease)
			return time.Now()
		}
		began := end("2")
		synctest.Wait()
		if took := time.Since(began); took > 0 || len(mustGet(t, store, "brokers/live/2")) == 0 {
			t.Errorf("no other session after %v", took)
		}
		if now := mustGet(t, store, "brokers/reg/2")[0].ModRevision; now != registered {
			t.Error("the broker was fenced")
		}
		fencedAfter := func(id int32, began time.Time) time.Duration {
			t.Helper()
			eventually(t, controller, "fenced", func(img *metadata.Image) bool { return img.Broker(id).Fenced })
			return time.Since(began)
		}
		// A process that hangs neither answers nor begins another session.
		hang := func(id int32) {
			w.mu.Lock()
			w.hung[id] = true
			w.mu.Unlock()
			w.nodes[id].cancel()
			synctest.Wait()
		}
		hang(3)
		if took := fencedAfter(3, end("3")); took != livenessTimeout {
			t.Errorf("a broker that hangs was fenced after %v", took)
		}
		// One that is known to be gone is not waited for.
		w.nodes[2].cancel()
		synctest.Wait()
		began = end("2")
		synctest.Wait()
		if controller.Image().Broker(2).Fenced {
			t.Fatal("a broker that answers was fenced at once")
		}
		time.Sleep(returnTime / 2)
		if err := controller.DeclareDead(testContext(t), 2, w.nodes[2].Incarnation()); err != nil {
			t.Error(err)
		}
		if took := fencedAfter(2, began); took != returnTime/2 {
			t.Errorf("a dead broker was fenced after %v", took)
		}
	})
}

// TestBrokerWithoutASessionIsFenced: a broker that answers, and cannot begin another session,
// is waited for no longer than returnTime. Its response takes as long as on a new connection to another region.
func TestBrokerWithoutASessionIsFenced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var cutOff *noLeases
		w, store := threeBrokers(t, nil, func(o *Options) {
			if call := o.Call; o.NodeID == 1 {
				o.Call = func(ctx context.Context, id int32, message []byte) ([]byte, error) {
					if err := backoff.Sleep(ctx, 400*time.Millisecond); err != nil {
						return nil, err
					}
					return call(ctx, id, message)
				}
			}
			if o.NodeID == 2 {
				cutOff = &noLeases{Store: o.Store, denied: make(chan struct{}, 1)}
				o.Store = cutOff
			}
		})
		synctest.Wait() // the controller has seen that the brokers are no longer fenced
		cutOff.none.Store(true)
		began := time.Now()
		store.ExpireLease(mustGet(t, store, "brokers/live/2")[0].Lease)
		eventually(t, w.nodes[1], "fenced", fenced(2))
		if took := time.Since(began); took != returnTime {
			t.Errorf("fenced after %v", took)
		}
		cutOff.none.Store(false)
		eventually(t, w.nodes[1], "back", func(img *metadata.Image) bool { return img.Broker(2).Active() })
	})
}

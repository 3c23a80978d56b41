package balancer

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gregor-broker/gregor/internal/rpc"
)

// A broker also stops being unreachable when healing has taken all replication off its broken link. A move across that link would
// cause another failover. So optional moves wait until the broker and all others have called each other.

// reachCall asks a broker to call other brokers.
var reachCall = rpc.DefineAs[reachRequest, reachResponse](rpc.Question, "balanceReach")

type reachRequest struct {
	Brokers []int32 `json:"brokers,omitempty"`
}

type reachResponse struct {
	Failed bool `json:"failed,omitempty"`
}

const (
	reachTimeout     = 2 * time.Second
	linkTestInterval = 15 * time.Second
)

// untestedBrokers lists the brokers that were unreachable, and could now get replicas.
func (h *history) untestedBrokers() (ids []int32) {
	for _, b := range h.img.Brokers() {
		if h.broker(b.ID).untested && takesReplicas(b) {
			ids = append(ids, b.ID)
		}
	}
	return ids
}

// testLinks tests the links that optional moves wait for, in both directions. It returns when the next step is due, or zero.
func (b *Balancer) testLinks(ctx context.Context) (due time.Time) {
	untested := b.permits.untested
	if len(untested) == 0 || !b.permits.plans {
		return time.Time{}
	}
	if time.Now().Before(b.nextLinkTest) {
		return b.nextLinkTest
	}
	var all []int32
	for _, broker := range b.history.img.Brokers() {
		if !isLostCondition(broker.Condition()) && (!broker.Cordoned || b.history.img.ReplicaCount(broker.ID) > 0) {
			all = append(all, broker.ID)
		}
	}
	peersOf := func(id int32) []int32 {
		if slices.Contains(untested, id) {
			return all
		}
		return untested
	}
	if !b.allReach(ctx, all, peersOf) {
		b.nextLinkTest = time.Now().Add(linkTestInterval)
		return b.nextLinkTest
	}
	for _, id := range untested {
		b.history.broker(id).untested = false
	}
	return time.Now()
}

// reach answers reachCall.
func (b *Balancer) reach(ctx context.Context, r reachRequest) reachResponse {
	var peers []int32
	for _, broker := range b.Cluster.Image().Brokers() {
		if broker.ID != b.NodeID && slices.Contains(r.Brokers, broker.ID) {
			peers = append(peers, broker.ID)
		}
	}
	return reachResponse{Failed: !b.allReach(ctx, peers, func(int32) []int32 { return nil })}
}

// allReach says whether all of some brokers respond and reach their peers.
func (b *Balancer) allReach(ctx context.Context, brokers []int32, peersOf func(int32) []int32) bool {
	ctx, cancel := context.WithTimeout(ctx, reachTimeout)
	defer cancel()
	var calls sync.WaitGroup
	var failed atomic.Bool
	for _, id := range brokers {
		calls.Go(func() {
			if r, err := reachCall.Ask(ctx, b.Calls, id, reachRequest{peersOf(id)}); r.Failed || err != nil {
				failed.Store(true)
			}
		})
	}
	calls.Wait()
	return !failed.Load()
}

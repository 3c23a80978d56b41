package balancer

import (
	"context"
	"maps"
	"time"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/balance"
)

// reassignedPrecision bounds how often a long reassignment rewrites the memory.
const reassignedPrecision = time.Minute

// stored returns a time of the metadata.BalancerMemory. Another controller's clock may be ahead.
func stored(ms int64, now time.Time) time.Time {
	if ms == 0 {
		return time.Time{}
	}
	return earliest(time.UnixMilli(ms), now)
}

func toStore(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.UnixMilli()
}

func latest(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

// recall takes over the times that a controller has stored since the former image. Of two times the later one counts, so that
// nothing happens sooner than either node would have it.
func (h *history) recall(former metadata.BalancerMemory, now time.Time) {
	m := h.img.BalancerMemory()
	h.reassignedMs, h.unpinnedMs = max(h.reassignedMs, m.ReassignedMs), max(h.unpinnedMs, m.UnpinnedMs)
	if m.OutageEndedMs != former.OutageEndedMs {
		h.outageEnded = latest(h.outageEnded, stored(m.OutageEndedMs, now))
	}
	if agreed := balance.Agreement(m.Agreed); !agreed.Equal(former.Agreed) {
		h.agreed = agreed
	}
	if h.began.IsZero() {
		h.began, h.outage = now, m.Outage
	}
}

// noteReassignment and noteUnpin keep the order of the two events, also if clocks differ.
func (h *history) noteReassignment(now time.Time) {
	h.reassignedMs = max(h.reassignedMs, h.unpinnedMs+1, now.UnixMilli())
}

func (h *history) noteUnpin(now time.Time) {
	h.unpinnedMs = max(h.unpinnedMs, h.reassignedMs, now.UnixMilli())
}

// reassigned is when somebody else was last seen to reassign a partition, or zero if an operator has ended the wait.
func (h *history) reassigned() time.Time {
	if h.reassignedMs <= h.unpinnedMs {
		return time.Time{}
	}
	return time.UnixMilli(h.reassignedMs)
}

// memory returns what the metadata should have, and whether that differs from what it has. Outages matter only to healing. A cluster
// that neither heals nor has brokers that differ is spared the write of the agreement.
func (h *history) memory(heals bool) (m metadata.BalancerMemory, differs bool) {
	was := h.img.BalancerMemory()
	m = metadata.BalancerMemory{ReassignedMs: h.reassignedMs, UnpinnedMs: h.unpinnedMs, Agreed: h.agreed, Factors: unreached(h.img, was.Factors)}
	if heals {
		m.HealsByFile = !hasDynamicMode(h.img)
		m.Outage, m.OutageEndedMs, m.Down = h.outage, max(was.OutageEndedMs, toStore(h.outageEnded)), map[int32]metadata.Downtime{}
		for _, b := range h.img.Brokers() {
			if known := h.broker(b.ID); !known.up && h.img.ReplicaCount(b.ID) > 0 {
				m.Down[b.ID] = metadata.Downtime{SinceMs: toStore(known.since), Revision: b.Revision}
			}
		}
	}
	reassigned := m.ReassignedMs > was.ReassignedMs+reassignedPrecision.Milliseconds() || m.ReassignedMs > m.UnpinnedMs && was.ReassignedMs <= was.UnpinnedMs
	_, differences := h.compareBrokers()
	renewed := (heals || len(differences) > 0) && !h.agreed.Equal(was.Agreed)
	return m, reassigned || renewed || m.UnpinnedMs != was.UnpinnedMs || m.HealsByFile != was.HealsByFile ||
		m.Outage != was.Outage || m.OutageEndedMs != was.OutageEndedMs || !maps.Equal(m.Down, was.Down) || len(m.Factors) != len(was.Factors)
}

// remember stores the memory if it has changed.
func (b *Balancer) remember(ctx context.Context, heals bool) error {
	m, differs := b.history.memory(heals)
	if !differs {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	return b.Cluster.Remember(ctx, m)
}

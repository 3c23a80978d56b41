package replication

import (
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/metadata"
)

// Consumers may read from a follower in their rack (KIP-392). A follower that has stopped copying would answer them with empty
// responses, so it sends them back to the leader:
//
//	the leader chooses a follower that   is in the ISR, and whose condition is Healthy
//	a follower serves while it           is in the ISR, and its condition KeepsUp
//
// A follower that stops copying for any reason leaves the ISR, and until then the high watermark waits for the follower. Both
// brokers judge by the metadata, and the leader is the stricter, so a consumer goes back and forth only while a change is on
// its way to one of them. An isolated broker gets no changes: as a leader it chooses no follower, and as a follower it serves
// only while its fetches succeed.

var errStoppedCopying = fmt.Errorf("%w: this follower does not keep up with its leader", kerr.NotLeaderForPartition)

// condition is metadata.Image.Condition for a replica of the partition.
func (p *Partition) condition(id int32) metadata.Degradation {
	if p.env.image == nil || p.env.image() == nil {
		return p.degradation(id)
	}
	return p.env.image().Condition(id, metadata.ID(p.id), p.index)
}

func (e *environment) isIsolated() bool { return e.isolated != nil && e.isolated() }

// servesConsumers says whether a replica that does not lead serves consumers. The caller holds role.
func (p *Partition) servesConsumers() bool {
	if f := p.following.Load(); f != nil && f.cutOff.Load() && p.env.isIsolated() {
		return false
	}
	return slices.Contains(p.state.isr, p.env.nodeID) && p.condition(p.env.nodeID).KeepsUp()
}

// dismissConsumers wakes the consumers of a follower that no longer serves them, because a fetch session reads only the
// partitions that have news. The caller holds role and mu.
func (p *Partition) dismissConsumers() {
	if p.watches != nil && !p.isLeader() && !p.servesConsumers() {
		p.wakeAll()
	}
}

// noteFetch tells a follower whether its last fetch has failed. The caller holds no lock.
func (p *Partition) noteFetch(failed bool) {
	f, cutOff := p.following.Load(), failed && p.env.isIsolated()
	if f == nil || f.cutOff.Load() == cutOff {
		return
	}
	if f.cutOff.Store(cutOff); cutOff && !p.Stalled() { // a stall has woken the consumers already
		p.reconsider()
	}
}

// noteFailedExchange is noteFetch for all partitions of a fetcher. Unless the broker is isolated, it does not go through them,
// because that would slow down a failover.
func (f *fetcher) noteFailedExchange() {
	var failed []*followed
	f.mu.Lock()
	for _, n := range f.parts {
		if n.p.env.isIsolated() {
			failed = slices.Collect(maps.Values(f.parts))
		}
		break
	}
	f.mu.Unlock()
	for _, n := range failed {
		n.p.noteFetch(true)
	}
}

// preferred returns the replica that a consumer should read from, or -1 for this one (KIP-392).
// With RackAwareReplicaSelector that is a replica in the consumer's rack, unless the leader is
// there. Among several, the longest log wins. The caller holds role.
func (l *leadership) preferred(o ReadOptions) int32 {
	rackOf := l.env.rackOf
	if rackOf == nil || l.env.isIsolated() {
		return -1
	}
	if rack, _ := rackOf(l.env.nodeID); rack == o.Rack {
		return -1
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	var best *Replica
	for i := range l.followers {
		r := &l.followers[i]
		rack, up := rackOf(r.ID)
		if !up || rack != o.Rack || !slices.Contains(l.state.isr, r.ID) || r.LogEnd < o.Offset || r.LogStart > o.Offset ||
			l.condition(r.ID) != metadata.Healthy {
			continue
		}
		if best == nil || r.LogEnd > best.LogEnd || r.LogEnd == best.LogEnd && r.CaughtUpMs > best.CaughtUpMs {
			best = r
		}
	}
	if best == nil {
		return -1
	}
	return best.ID
}

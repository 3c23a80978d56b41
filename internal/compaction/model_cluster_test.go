package compaction

import (
	"fmt"
	"hash/maphash"
	"math"
	"strings"
)

// This file has the state of the model. All fields are bytes, because a search copies and hashes millions of states.

// packedState is a State. The model's origins are those that NewOrigin returns for an epoch that has no origin yet.
type packedState struct {
	clean, removal, basis, origin, foreign uint8
	basisEpoch                             epoch
}

func pack(s State) packedState {
	p := packedState{clean: uint8(s.Clean), removal: uint8(s.Removal), basis: uint8(s.Basis.Offset), origin: uint8(s.Origin >> 32), foreign: uint8(s.Foreign)}
	if p.basis > 0 {
		p.basisEpoch = epoch(s.Basis.Epoch + 1)
	}
	return p
}

func (p packedState) unpack() State {
	s := State{Clean: int64(p.clean), Removal: int64(p.removal), Basis: Position{int64(p.basis), int32(p.basisEpoch) - 1}, Foreign: int64(p.foreign)}
	if p.origin > 0 {
		s = s.NewOrigin(int32(p.origin))
	}
	return s
}

// unassigned is the noted clean offset of a replica that has not been added to the partition yet, and so holds nothing.
const unassigned = math.MaxUint8

type replica struct {
	log
	state packedState
	// legacy says that the replica does not follow the rules. Its state is then zero.
	legacy bool
	leads  bool
	// stale says that the replica has not heard of the last election.
	stale bool
	// beganEmpty is the argument oneSource of CopyingGaps.
	beganEmpty bool
	// noted and notedByStale are the clean offsets that the leader and the stale leader have noted for this replica.
	noted, notedByStale uint8
	// leadersRemoval is the removal offset in the last response, which the follower's cleaner passes to Held.
	leadersRemoval uint8
	inFlight       fetch
	// accepted is for the checks: a leader has accepted a fetch since the last unclean election, and since the replica's last loss.
	accepted bool
}

// cluster is one state of a search.
type cluster struct {
	replicas [3]replica
	partition
}

// partition is what belongs to no replica.
type partition struct {
	// history is what was written, and is never compacted. The log of an uncleanly elected leader replaces the history.
	history log
	// committed is the highest high watermark that a cleaner has relied on.
	committed uint8
	// staleCommitted is the high watermark that stale replicas know.
	staleCommitted uint8
	// epoch is used again if nothing was written in it, so that the leader can change any number of times.
	epoch   epoch
	written bool
	// These count what has happened so far.
	origins, uncleanElections, staleElections, losses uint8
}

// leaderOf returns the leader that a replica knows, or nil if that leader has heard of its successor.
func (c *cluster) leaderOf(r *replica) *replica {
	for i := range c.replicas {
		if leader := &c.replicas[i]; leader.leads && leader.stale == r.stale {
			return leader
		}
	}
	return nil
}

// agreed is the offset up to which a replica's batches are those of the history.
func (c *cluster) agreed(r *replica) (end uint8) {
	for offset := range min(r.end, c.history.end) {
		if r.batches[offset] == gap {
			continue
		}
		if r.epochs[offset] != max(c.history.epochs[offset], epochZero) {
			break
		}
		end = offset + 1
	}
	return end
}

// mayBeInISR stands for all ISRs at once: an ISR is any set of such replicas that includes the leader.
func (c *cluster) mayBeInISR(r *replica) bool { return r.accepted && c.agreed(r) >= c.committed }

var hashSeed = maphash.MakeSeed()

// hash does not depend on the order of the replicas.
func (c *cluster) hash() uint64 {
	sum := maphash.Comparable(hashSeed, c.partition)
	for i := range c.replicas {
		sum += maphash.Comparable(hashSeed, c.replicas[i])
	}
	return sum
}

func (c *cluster) describe(replicas int) string {
	var text strings.Builder
	for i, r := range c.replicas[:replicas] {
		fmt.Fprintf(&text, "  %c%s", 'A'+i, r.describe())
		if s := r.state; !r.legacy {
			fmt.Fprintf(&text, " c%d r%d b%d o%d f%d", s.clean, s.removal, s.basis, s.origin, s.foreign)
		}
	}
	return text.String()
}

package share

import (
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/coordinator/runtime"
)

const (
	// firstOwnEpoch is the lowest state epoch that a shard chooses. Lower epochs are group epochs,
	// which Kafka and earlier releases use.
	firstOwnEpoch = 1 << 24
	// epochOrigin is 2020-01-01 in Unix seconds. State epochs count the seconds since then.
	epochOrigin = 1_577_836_800
)

// nextEpoch chooses the epoch of a state that replaces old, which may be nil. The epoch is higher
// than every epoch of that share partition in the log. The clock covers the epochs that were pruned
// from the log or lost with its end.
func (s *Shard) nextEpoch(now time.Time, old *state) int32 {
	next := max(firstOwnEpoch, now.Unix()-epochOrigin, int64(s.deletedEpoch)+1)
	if old != nil {
		next = max(next, int64(old.stateEpoch)+1)
	}
	return int32(min(next, math.MaxInt32))
}

// Create creates the state of a share partition unless it exists. A start offset of -1 leaves the
// choice to the leader. A state that exists is kept, and gets a new [Version].
func (s *Shard) Create(now time.Time, t runtime.Ticket, k Key, start int64) runtime.Result {
	if s.states[k] != nil {
		return s.claim(t, k)
	}
	return s.replace(now, t, k, s.nextEpoch(now, nil), start)
}

// claim notes that a group relies on an existing state, so that no deletion which is already on its
// way removes the state. The epoch stays, because the leader's copy is still valid.
func (s *Shard) claim(t runtime.Ticket, k Key) runtime.Result {
	s.claims[k]++
	return responseResult(t, nil)
}

// Reset replaces the state that has the given epoch, which is 0 for a state that does not exist. It
// responds with FENCED_STATE_EPOCH if the state has another epoch, so a late request changes nothing.
func (s *Shard) Reset(now time.Time, t runtime.Ticket, k Key, stateEpoch int32, start int64) runtime.Result {
	old := s.states[k]
	if old == nil && stateEpoch != 0 || old != nil && old.stateEpoch != stateEpoch {
		return errorResult(t, kerr.FencedStateEpoch)
	}
	return s.replace(now, t, k, s.nextEpoch(now, old), start)
}

// Initialize is Kafka's request, in which the caller chooses the epoch. It creates the state of a
// share partition, or replaces it under a higher epoch. Under the same epoch it changes nothing: the
// request may be a late one.
func (s *Shard) Initialize(now time.Time, t runtime.Ticket, k Key, stateEpoch int32, start int64) runtime.Result {
	switch old := s.states[k]; {
	case stateEpoch < 0 && k.Partition >= 0:
		return errorResult(t, invalid(negativeStateEpoch))
	case old == nil || old.stateEpoch < stateEpoch:
		return s.replace(now, t, k, stateEpoch, start)
	case old.stateEpoch == stateEpoch:
		return s.claim(t, k)
	}
	return errorResult(t, kerr.FencedStateEpoch)
}

// replace writes a state in which no record has been delivered.
func (s *Shard) replace(now time.Time, t runtime.Ticket, k Key, stateEpoch int32, start int64) runtime.Result {
	if k.Partition < 0 {
		return errorResult(t, invalid(negativePartition))
	}
	img := s.image()
	if err := existsIn(img, k); err != nil {
		return errorResult(t, err)
	}
	next := &state{stateEpoch: stateEpoch, start: start, complete: unknown, created: now.UnixMilli(), written: now.UnixMilli()}
	if start != unknown {
		next.complete = 0
	}
	if old := s.states[k]; old != nil {
		next.snapshotEpoch, next.leaderEpoch = old.snapshotEpoch+1, old.leaderEpoch
	}
	if start > 0 {
		// The offset refers to the log of the present leader.
		_, leaderEpoch := img.TopicByID(k.Topic).LeaderOf(k.Partition)
		next.leaderEpoch, next.anchored = max(next.leaderEpoch, leaderEpoch), true
	}
	return responseResult(t, nil, snapshotRecords(k, next)...)
}

// Delete deletes the state of a share partition, if there is one.
func (s *Shard) Delete(_ time.Time, t runtime.Ticket, k Key) runtime.Result {
	if k.Partition < 0 {
		return errorResult(t, invalid(negativePartition))
	}
	if s.states[k] == nil {
		return responseResult(t, nil)
	}
	return responseResult(t, nil, tombstone(k))
}

// Version is the condition of a deletion. It changes when the state is created, reset or claimed by
// [Shard.Create], and when the shard is loaded. A state that does not exist has the zero Version.
type Version struct {
	StateEpoch int32
	Claim      uint64
}

func (s *Shard) version(k Key) Version {
	if st := s.states[k]; st != nil {
		return Version{st.stateEpoch, s.claimBase + s.claims[k]}
	}
	return Version{}
}

// DeleteVersion is [Shard.Delete] for the state that has the given version. It responds with
// FENCED_STATE_EPOCH if the state has another version, so a late request changes nothing.
func (s *Shard) DeleteVersion(now time.Time, t runtime.Ticket, k Key, v Version) runtime.Result {
	if s.states[k] != nil && s.version(k) != v {
		return errorResult(t, kerr.FencedStateEpoch)
	}
	return s.Delete(now, t, k)
}

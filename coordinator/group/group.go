package group

import (
	"iter"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/coordinator/runtime"
)

// anyGroup is a group of any kind, as the requests see it that all kinds have in common:
// listing, deleting, and offsets. A request that only one kind serves looks for the type.
//
// A new kind implements this, adds its records to [Shard.Replay] and has requests of its own.
type anyGroup interface {
	// kind is the type of the group in ListGroups and in the metrics ("classic").
	kind() string
	// protocolName is the protocol type in ListGroups ("consumer", "connect").
	protocolName() string
	stateName() string

	// isEmpty tells whether the group has no members.
	isEmpty() bool
	// isExpected tells whether somebody was given a member id and has yet to join with it.
	isExpected() bool
	// keeps tells that the group stays when it has neither members nor offsets.
	keeps() bool
	// tombstones remove all that the log holds about the group, except its offsets.
	tombstones() []runtime.Record

	// clone copies the group, so that a request that cannot be written can be undone.
	clone() anyGroup
	// loaded sets the timers of a group that was read from the log.
	loaded(s *Shard, st *step)
	// timeout handles a timer of the group. The key may be older than the group and of a
	// kind that it does not know.
	timeout(s *Shard, st *step, what byte, memberID string)
	// end cancels the timers of a group that is about to go.
	end(st *step)

	// watchedMembers are the members whose connections count, in no order. watchedMember finds one of them.
	watchedMembers() iter.Seq[watchedMember]
	watchedMember(id string) (_ watchedMember, found bool)
	// evict removes members, and lets the others rebalance.
	evict(s *Shard, st *step, memberIDs []string)

	// admitCommit tells whether offsets may be committed. If it returns a check, that
	// decides for each partition.
	admitCommit(s *Shard, st *step, c committer) (stale func(topicIDPartition) error, err error)
	// admitTxnCommit is admitCommit for offsets that belong to a transaction.
	admitTxnCommit(s *Shard, req *kmsg.TxnOffsetCommitRequest) error
	// admitFetch tells whether a member may read the group's offsets.
	admitFetch(memberID *string, epoch int32) error
	// subscribed returns which topics must keep their offsets when a client asks to delete
	// them, or why none can be deleted.
	subscribed() (func(topic string) bool, error)
	// expiry returns what decides whether an offset is old enough to go.
	expiry() expiry
}

// committer is who sends an OffsetCommit.
type committer struct {
	memberID   string
	instanceID *string
	// generation of a classic group, member epoch of others; negative from outside.
	generation int32
	// knowsMemberEpochs is true from OffsetCommit v9 on.
	knowsMemberEpochs bool
}

// classic returns a group if it exists and is a classic one.
func (s *Shard) classic(id string) *classicGroup {
	g, _ := s.groups[id].(*classicGroup)
	return g
}

// consumer returns a group if it exists and is a consumer group.
func (s *Shard) consumer(id string) *consumerGroup {
	g, _ := s.groups[id].(*consumerGroup)
	return g
}

package peer

import (
	"encoding/binary"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/broker/internal/relay"
	"github.com/gregor-broker/gregor/internal/compaction"
	"github.com/gregor-broker/gregor/replication"
)

// taggedFetch is a follower's Fetch request with gregor's own tagged fields. It encodes FetchVersion by hand, because
// kmsg allocates for each unknown tagged field, and every commit of offsets causes such a request.
type taggedFetch struct {
	*kmsg.FetchRequest
	// positions are in the order of the request's partitions.
	positions []replication.FetchPosition
	relayMode relay.Wish
}

func hasCompactionState(p replication.FetchPosition) bool { return p.Compaction != compaction.State{} }

// AppendTo implements kmsg.Request.
func (r *taggedFetch) AppendTo(dst []byte) []byte {
	be, positions := binary.BigEndian, r.positions
	dst = appendInt32s(dst, r.MaxWaitMillis, r.MinBytes, r.MaxBytes)
	dst = appendInt32s(append(dst, byte(r.IsolationLevel)), r.SessionID, r.SessionEpoch)
	dst = appendCount(dst, len(r.Topics))
	for i := range r.Topics {
		t := &r.Topics[i]
		dst = appendCount(append(dst, t.TopicID[:]...), len(t.Partitions))
		for _, p := range positions[:len(t.Partitions)] {
			dst = be.AppendUint64(appendInt32s(dst, p.Partition, p.LeaderEpoch), uint64(p.Offset))
			dst = be.AppendUint64(appendInt32s(dst, p.LastEpoch), uint64(p.LogStart))
			if dst = appendInt32s(dst, p.MaxBytes); hasCompactionState(p) {
				dst = compaction.AppendTag(append(dst, 1), p.Compaction, compaction.None)
			} else {
				dst = append(dst, noTags)
			}
		}
		dst, positions = append(dst, noTags), positions[len(t.Partitions):]
	}
	dst = appendCount(dst, len(r.ForgottenTopics))
	for i := range r.ForgottenTopics {
		t := &r.ForgottenTopics[i]
		dst = appendCount(append(dst, t.TopicID[:]...), len(t.Partitions))
		dst = append(appendInt32s(dst, t.Partitions...), noTags)
	}
	dst = appendCount(dst, 0) // no rack
	const replicaStateTag, replicaStateSize = 1, 4 + 8 + 1
	tagCount := len(dst)
	dst = appendInt32s(append(dst, 1, replicaStateTag, replicaStateSize), r.ReplicaState.ID)
	dst = append(be.AppendUint64(dst, uint64(r.ReplicaState.Epoch)), noTags)
	if r.relayMode != 0 {
		dst[tagCount]++
		dst = append(binary.AppendUvarint(dst, relay.FetchTag), 1, byte(r.relayMode))
	}
	return dst
}

const noTags = 0

func appendCount(dst []byte, n int) []byte { return binary.AppendUvarint(dst, uint64(n)+1) }

func appendInt32s(dst []byte, values ...int32) []byte {
	for _, v := range values {
		dst = binary.BigEndian.AppendUint32(dst, uint32(v))
	}
	return dst
}

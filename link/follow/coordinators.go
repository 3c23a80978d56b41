package follow

import (
	"context"

	"github.com/gregor-broker/gregor/metadata"
)

// Coordinators is what a link needs of groups and transactions. Each method may be repeated, and may
// be called by a broker that has not heard of the link's next state yet. So it changes a shard or a
// partition only while that one's own broker still holds its clients.
type Coordinators interface {
	// Own lists what all brokers coordinate, but for the names of metadata.TrialPrefix.
	Own(ctx context.Context) (Own, error)
	// Sleepers reports on this broker's standby shards.
	Sleepers(ctx context.Context) []Sleeper
	// CopyOffsets makes the offsets of groups those given, wherever they are coordinated. It is for metadata.GroupsByOffsets.
	// It neither changes nor deletes the offsets in the partitions of kept.
	CopyOffsets(ctx context.Context, groups []GroupOffsets, kept []metadata.PartitionID) error
	// Settle ends whatever cannot continue after the mirror topics were cut at the offsets in ends. It aborts all
	// transactions that are open in the mirror topics or in a standby shard, completes the transactions
	// that were decided, and lowers committed offsets that lie beyond the ends, or that a fork makes doubtful.
	Settle(ctx context.Context, ends []metadata.Cut) (aborted, lowered int, err error)
}

// Own is what a cluster's coordinators have.
type Own struct {
	Groups, TransactionalIDs []string
	// Open counts the transactions that have not ended, those of metadata.TrialPrefix too.
	Open int
}

// Sleeper is a shard that replays a shadow.
type Sleeper struct {
	Topic     string
	Partition int32
	// Replayed is the offset up to which it has its log.
	Replayed int64
	// NotAsKafka and NotUnsigned are keys that it has and that metadata.HashShard puts elsewhere, by either rule.
	// They are empty if there is none.
	NotAsKafka, NotUnsigned string
	// Trouble says why the shard cannot replay its log.
	Trouble string
	// Loss says which contents of the log could not be carried over to this cluster. Only a cutover with Now accepts
	// the loss, because a dead source cannot be repaired.
	Loss string
	// AbsentTopics are the topics in which its groups have offsets, and which this cluster does not have.
	AbsentTopics []string `json:",omitempty"`
}

// GroupOffsets are the committed offsets of a group. Those of a share group are where it starts.
type GroupOffsets struct {
	Group   string
	Share   bool
	Offsets []Offset
	// Deleted says that the source no longer has the group, whatever its type was.
	Deleted bool `json:",omitempty"`
	// Arriving marks the last copy of a group that moves here.
	Arriving bool `json:"Arriving,omitempty"`
}

// Offset is a group's place in one partition.
type Offset struct {
	Topic       string
	Partition   int32
	Offset      int64
	LeaderEpoch int32
	Metadata    string
}

package replication

import (
	"context"
	"time"

	"github.com/gregor-broker/gregor/internal/compaction"
	"github.com/gregor-broker/gregor/metadata"
)

// Leader is the connection of one fetcher to one leader broker. It is used
// by one goroutine. After an error, the next call connects again.
type Leader interface {
	// Fetch sends req and decodes the response into resp, whose memory it may
	// reuse. The data that resp refers to stays valid until the next call. When ctx
	// ends, Fetch returns soon, and it is unknown whether the leader received the request.
	Fetch(ctx context.Context, req *FetchRequest, resp *FetchResponse) error
	// Bounds asks for the log start and log end of a partition (ListOffsets).
	Bounds(ctx context.Context, req BoundsRequest) (start, end int64, err error)
	Close()
}

// PreviousEpochs is what a Leader of this cluster offers in addition.
type PreviousEpochs interface {
	// PreviousEpoch asks for the log start of a partition and the leader epoch of the record
	// before it, NoEpoch if the leader does not know that.
	PreviousEpoch(ctx context.Context, req BoundsRequest) (start int64, epoch int32, err error)
}

// Connector is a Leader that can connect without a request.
type Connector interface {
	// Connect makes the connection that the next call uses, unless it exists.
	Connect(ctx context.Context) error
}

// FetchRequest is what a follower asks its leader for: a Fetch of which the
// fields that only matter to consumers are left out.
type FetchRequest struct {
	ReplicaID   int32
	BrokerEpoch int64
	MaxWait     time.Duration
	// MinBytes is how many bytes the leader waits for, up to MaxWait; MaxBytes bounds
	// the whole response, except for its first batch.
	MinBytes, MaxBytes int32
	// SessionID and SessionEpoch name the incremental session (KIP-227).
	SessionID, SessionEpoch int32
	// Partitions are those that are new in the session or whose position
	// changed; with epoch 0 all. Those of one topic may stand apart.
	Partitions []FetchPosition
	// Forgotten leave the session.
	Forgotten []PartitionID
	// ThroughBucket lets the transport carry the response through a bucket.
	ThroughBucket bool
}

// PartitionID names a partition beyond the deletion of its topic.
type PartitionID = metadata.PartitionID

// FetchPosition says where a follower's log ends.
type FetchPosition struct {
	PartitionID
	// LeaderEpoch is the epoch in which the follower takes the leader for one.
	LeaderEpoch int32
	// LastEpoch is the epoch of the last record that it has, NoEpoch if none.
	LastEpoch int32
	// Offset is its log end, LogStart its log start.
	Offset, LogStart int64
	MaxBytes         int32
	// Compaction is the follower's part of the compaction state.
	Compaction compaction.State
}

// FetchResponse is the response to a FetchRequest.
type FetchResponse struct {
	// Err is the error of the whole request.
	Err       error
	SessionID int32
	// Partitions holds those with records or news; without a session all.
	Partitions []Fetched
	// Withheld says that a quota has emptied the response, so the absence of data means nothing.
	Withheld bool
	// LimitsConnections says that the leader has lately rejected a connection, so added fetchers must leave room for other requests.
	LimitsConnections bool
}

// Fetched is the response for one partition.
type Fetched struct {
	PartitionID
	Err                     error
	HighWatermark, LogStart int64
	// Diverging is set when the follower's log is not a prefix of the leader's:
	// the largest epoch of the leader's not above LastEpoch, and its end.
	Diverging *EpochEnd
	// Records are whole batches, except that the last may be cut off.
	Records []byte
	// Compaction is the state of the leader's log that goes with Records.
	Compaction compaction.State
	// StartOver is set when the follower's log cannot be continued. Nothing else in the response counts then.
	StartOver compaction.Reason
	// SourceDeleteRetentionMs is the delete.retention.ms that the source of a mirror topic had when it sent Records with a gap.
	// It is nil if that is unknown, and then the mirror topic's own setting counts.
	SourceDeleteRetentionMs *int64
}

// BoundsRequest asks for the ends of the log of a partition.
type BoundsRequest struct {
	ReplicaID   int32
	Topic       string
	Partition   int32
	LeaderEpoch int32
}

package handler

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/coordinator/group"
	"github.com/gregor-broker/gregor/coordinator/runtime"
	"github.com/gregor-broker/gregor/metadata"
)

// groupPartition is the partition of __consumer_offsets that a group lives in.
func (b *Broker) groupPartition(img *metadata.Image, group string) int32 {
	return b.shardOf(img, metadata.OffsetsTopic, "offsets.topic.num.partitions", group)
}

// callGroup runs a handler on the shard of a group and returns what answered
// its ticket. The error is a *kerr.Error that a client of groups knows: of what
// is not committed within offsets.commit.timeout.ms COORDINATOR_NOT_AVAILABLE,
// though it stays written.
func callGroup[T any](ctx context.Context, b *Broker, groupID string, h runtime.Handler[*group.Shard]) (T, error) {
	ctx, cancel := b.commitTimeout(ctx)
	defer cancel()
	return awaitGroup[T](ctx, b, groupID, h)
}

func (b *Broker) commitTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeoutCause(ctx, b.Config.Duration("offsets.commit.timeout.ms"), kerr.RequestTimedOut)
}

// awaitGroup is callGroup for what waits for other members.
func awaitGroup[T any](ctx context.Context, b *Broker, groupID string, h runtime.Handler[*group.Shard]) (none T, _ error) {
	img := b.Cluster.Image()
	if err := b.groupUnavailable(img, groupID); err != nil {
		return none, err
	}
	v, err := b.Groups.Call(ctx, b.groupPartition(img, groupID), runtime.About(groupID, h))
	return groupResponse[T](ctx, v, err)
}

// groupUnavailable returns why no shard may change a group now, or nil.
func (b *Broker) groupUnavailable(img *metadata.Image, groupID string) error {
	switch {
	case b.Groups == nil:
		return kerr.CoordinatorNotAvailable
	case img.Link().Holds(groupID):
		return kerr.CoordinatorLoadInProgress
	}
	return nil
}

// readGroup is callGroup for what changes nothing. It is answered before a link's switch, too.
func readGroup[T any](ctx context.Context, b *Broker, groupID string, h runtime.Handler[*group.Shard]) (none T, _ error) {
	if b.Groups == nil {
		return none, kerr.CoordinatorNotAvailable
	}
	ctx, cancel := b.commitTimeout(ctx)
	defer cancel()
	v, err := runtime.Read(ctx, b.Groups, b.groupPartition(b.Cluster.Image(), groupID), runtime.About(groupID, h))
	return groupResponse[T](ctx, v, err)
}

func groupResponse[T any](ctx context.Context, v any, err error) (none T, _ error) {
	err = runtime.InTime(ctx, err)
	if errors.Is(err, kerr.MessageTooLarge) {
		return none, kerr.InvalidCommitOffsetSize
	}
	if err != nil {
		return none, coordinatorError(err)
	}
	response, ok := v.(T)
	if !ok {
		return none, fmt.Errorf("handler: a group's shard answered %T, not %T", v, none)
	}
	return response, nil
}

// coordinatorError turns what went wrong with a coordinator's write into what
// its clients understand: to look for the coordinator again, or to try again.
func coordinatorError(err error) error {
	for _, m := range []struct{ is, to *kerr.Error }{
		{kerr.NotEnoughReplicas, kerr.CoordinatorNotAvailable},
		{kerr.NotEnoughReplicasAfterAppend, kerr.CoordinatorNotAvailable},
		{kerr.UnknownTopicOrPartition, kerr.CoordinatorNotAvailable},
		{kerr.RequestTimedOut, kerr.CoordinatorNotAvailable},
		{kerr.NotLeaderForPartition, kerr.NotCoordinator},
		{kerr.KafkaStorageError, kerr.NotCoordinator},
	} {
		if errors.Is(err, m.is) {
			return m.to
		}
	}
	if errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
		return kerr.NotCoordinator // this broker is going away
	}
	return err
}

// consumerProtocol tells whether members may speak the consumer protocol (KIP-848):
// the feature group.version switches it on, and group.coordinator.rebalance.protocols
// can switch it off.
func (b *Broker) consumerProtocol() bool {
	return b.Cluster.Image().Features()["group.version"] > 0 &&
		slices.Contains(b.Config.List("group.coordinator.rebalance.protocols"), "consumer")
}

// streamsGroups tells whether there are Streams groups (KIP-1071), as consumerProtocol does.
func (b *Broker) streamsGroups() bool {
	return b.Cluster.Image().Features()["streams.version"] > 0 &&
		slices.Contains(b.Config.List("group.coordinator.rebalance.protocols"), "streams")
}

func groupClient(r *Request) group.Client {
	return group.Client{ID: r.Header.ClientID, Host: "/" + r.Conn.RemoteHost}
}

package controller

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/internal/backoff"
	"github.com/gregor-broker/gregor/internal/rpc"
	"github.com/gregor-broker/gregor/metadata"
)

// The calls that any node handles.
var (
	appliedCall = rpc.Define[appliedArgs, bool]("Applied")
	logEndsCall = rpc.Define[logEndsArgs, []ReplicaEnd]("LogEnds")
)

const (
	// appliedTimeout bounds one question whether a node has applied a revision,
	// and appliedPause is the time between two.
	appliedTimeout = time.Second
	appliedPause   = 20 * time.Millisecond
	// appliedLimit bounds all of them: a broker that hangs, or that others alone
	// reach, must not hold up a shutdown until it is killed.
	appliedLimit = 3 * time.Second
)

type appliedArgs struct {
	Revision int64 `json:"Revision"`
}

// handleApplied responds once this node's subscribers have applied a revision.
func (c *Controller) handleApplied(ctx context.Context, a appliedArgs) (bool, error) {
	if err := c.published.awaitRevision(ctx, a.Revision); err != nil {
		return false, kerr.RequestTimedOut
	}
	return true, nil
}

// AwaitApplied returns when every other broker has applied a revision, or is not
// up any more, or none that is left has said so within appliedLimit: then it is false.
func (c *Controller) AwaitApplied(ctx context.Context, revision int64) bool {
	if c.opts.Call == nil {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, appliedLimit)
	defer cancel()
	var wg sync.WaitGroup
	for _, b := range c.Image().Brokers() {
		if b.ID != c.opts.NodeID && b.Active() {
			wg.Go(func() { c.awaitAppliedBy(ctx, b, revision) })
		}
	}
	wg.Wait()
	return ctx.Err() == nil
}

func (c *Controller) awaitAppliedBy(ctx context.Context, b *metadata.Broker, revision int64) {
	// Who is fenced, or another process by now, is told of the leaders when it
	// comes back.
	ctx, stop := rpc.While(ctx, c.newest.await, func(img *metadata.Image) bool {
		now := img.Broker(b.ID)
		return now != nil && now.Active() && now.Incarnation == b.Incarnation
	})
	defer stop()
	for ctx.Err() == nil {
		short, done := context.WithTimeout(ctx, appliedTimeout)
		_, err := appliedCall.Ask(short, c.calls, b.ID, appliedArgs{revision})
		done()
		if err == nil || errors.Is(err, kerr.ClusterAuthorizationFailed) {
			break
		}
		c.log.Debug().Err(err).Int32("broker", b.ID).Msg("a broker may not have applied the new leaders yet")
		_ = backoff.Sleep(ctx, appliedPause)
	}
}

// ReplicaEnd is how far this broker's log of a partition goes. Known is false where
// it has none, or none that can be read.
type ReplicaEnd struct {
	metadata.LogEnd
	Known bool
	// Lost says that the log was in a log directory that the broker no longer has.
	Lost bool `json:",omitempty"`
	// Epochs are the leader epochs that have records, the oldest first.
	Epochs []metadata.EpochStart `json:",omitempty"`
}

type logEndsArgs struct {
	Partitions []metadata.PartitionID `json:"Partitions"`
}

// handleLogEnds returns where the logs of this node end, in the order of the request.
func (c *Controller) handleLogEnds(_ context.Context, a logEndsArgs) ([]ReplicaEnd, error) {
	if c.opts.LogEnds == nil {
		return nil, kerr.UnsupportedVersion
	}
	return c.opts.LogEnds(a.Partitions), nil
}

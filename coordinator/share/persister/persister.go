// Package persister sends requests to the share coordinator, which may be on another broker.
//
// A request that fails because the coordinator is moving, loading or unreachable is retried until
// the context ends. A retried request may already have been applied, so all requests state the
// desired result, not a change.
package persister

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/coordinator/runtime"
	"github.com/gregor-broker/gregor/coordinator/share"
	"github.com/gregor-broker/gregor/internal/backoff"
	"github.com/gregor-broker/gregor/internal/rpc"
	"github.com/gregor-broker/gregor/metadata"
)

// Peers sends requests to other brokers of the cluster.
type Peers interface {
	// Request sends a request, in the version that it names, and returns the response. An
	// error means that it is unknown whether it was handled.
	Request(ctx context.Context, node int32, req kmsg.Request) (kmsg.Response, error)
}

// Options say where the coordinators are.
type Options struct {
	NodeID int32
	Image  func() *metadata.Image
	// Local is the coordinator of this broker.
	Local runtime.Caller[*share.Shard]
	// Peers reaches the others; nil where there are none.
	Peers Peers
	// Patience is the timeout for a write to be committed, after which the write is retried.
	Patience time.Duration
}

// Persister reads and writes the state of share partitions. Its methods may be called from any
// goroutine.
type Persister struct{ o Options }

// New returns a Persister.
func New(o Options) *Persister { return &Persister{o} }

// Partition is the partition of __share_group_state that has a share partition, -1 while there
// is no such topic.
func Partition(img *metadata.Image, k share.Key) int32 {
	t := img.Topic(metadata.ShareStateTopic)
	if t == nil || len(t.Partitions) == 0 {
		return -1
	}
	return img.ShardIn(t, k.CoordinatorKey())
}

// Create creates the state of a share partition unless it exists.
func (p *Persister) Create(ctx context.Context, k share.Key, start int64) error {
	return p.initialize(ctx, k, 0, start, condition(nil))
}

// Reset replaces the state of a share partition, or creates it.
func (p *Persister) Reset(ctx context.Context, k share.Key, start int64) error {
	return p.withSummary(ctx, k, func(old *share.Summary) error {
		return p.initialize(ctx, k, old.StateEpoch+1, start, condition(nil))
	})
}

// withSummary sends a request that depends on the summary, and repeats both if the state changed in between.
func (p *Persister) withSummary(ctx context.Context, k share.Key, request func(*share.Summary) error) error {
	for {
		summary, err := p.Summary(ctx, k)
		if err == nil {
			err = request(summary)
		}
		if !errors.Is(err, kerr.FencedStateEpoch) {
			return err
		}
		if backoff.Sleep(ctx, firstPause) != nil {
			return err
		}
	}
}

func (p *Persister) initialize(ctx context.Context, k share.Key, stateEpoch int32, start int64, tags kmsg.Tags) error {
	_, err := p.do(ctx, k, p.changes(InitializeHandler(k, stateEpoch, start, tags)), func(ctx context.Context, leader int32) (any, error) {
		return p.initializeThere(ctx, leader, k, stateEpoch, start, tags)
	})
	return err
}

// Load reads the state of a share partition for its leader, after lowering it to what the leader's log
// has. ends describes that log for the leader epoch of the stored state.
func (p *Persister) Load(ctx context.Context, k share.Key, leaderEpoch int32, ends func(storedEpoch int32) (share.LogEnds, error)) (state *share.State, _ error) {
	err := p.withSummary(ctx, k, func(stored *share.Summary) error {
		e, err := ends(stored.LeaderEpoch)
		if err != nil && stored.Start < 0 {
			// A new state has the leader epoch 0, whose end only the bucket of a tiered topic may know. It has no offsets to lower.
			e, err = ends(leaderEpoch)
			e.LeaderEpoch = stored.LeaderEpoch
		}
		if err == nil {
			state, err = p.read(ctx, k, leaderEpoch, readCondition(e))
		}
		return err
	})
	return state, err
}

// Read reads the state of a share partition for its leader, as it is stored.
func (p *Persister) Read(ctx context.Context, k share.Key, leaderEpoch int32) (*share.State, error) {
	return p.read(ctx, k, leaderEpoch, kmsg.Tags{})
}

func (p *Persister) read(ctx context.Context, k share.Key, leaderEpoch int32, tags kmsg.Tags) (*share.State, error) {
	v, err := p.do(ctx, k, p.changes(ReadHandler(k, leaderEpoch, tags)), func(ctx context.Context, leader int32) (any, error) {
		return p.readThere(ctx, leader, k, leaderEpoch, tags)
	})
	if err != nil {
		return nil, err
	}
	return v.(*share.State), nil
}

// Write writes what has changed of a share partition.
func (p *Persister) Write(ctx context.Context, k share.Key, u *share.Update) error {
	_, err := p.do(ctx, k, p.changes(func(s *share.Shard, now time.Time, t runtime.Ticket) runtime.Result {
		return s.Write(now, t, k, u)
	}), func(ctx context.Context, leader int32) (any, error) {
		return p.writeThere(ctx, leader, k, u)
	})
	return err
}

// Delete deletes the state of a share partition.
func (p *Persister) Delete(ctx context.Context, k share.Key) error {
	return p.delete(ctx, k, kmsg.Tags{})
}

// DeleteVersion deletes the state of a share partition if it has the given version; see share.Shard.
func (p *Persister) DeleteVersion(ctx context.Context, k share.Key, v share.Version) error {
	return p.delete(ctx, k, deleteCondition(v))
}

func (p *Persister) delete(ctx context.Context, k share.Key, tags kmsg.Tags) error {
	_, err := p.do(ctx, k, p.changes(DeleteHandler(k, tags)), func(ctx context.Context, leader int32) (any, error) { return p.deleteThere(ctx, leader, k, tags) })
	return err
}

// Summary says how far a group is with a partition.
func (p *Persister) Summary(ctx context.Context, k share.Key) (*share.Summary, error) {
	v, err := p.do(ctx, k, p.reads(func(s *share.Shard, now time.Time, t runtime.Ticket) runtime.Result {
		return s.ReadSummary(now, t, k)
	}), func(ctx context.Context, leader int32) (any, error) {
		return p.summaryThere(ctx, leader, k)
	})
	if err != nil {
		return nil, err
	}
	return v.(*share.Summary), nil
}

// local asks a shard of this broker.
type local func(ctx context.Context, partition int32) (any, error)

// remote asks the broker that leads the shard.
type remote func(ctx context.Context, leader int32) (any, error)

func (p *Persister) changes(h runtime.Handler[*share.Shard]) local {
	return func(ctx context.Context, partition int32) (any, error) { return p.o.Local.Call(ctx, partition, h) }
}

func (p *Persister) reads(h runtime.Handler[*share.Shard]) local {
	return func(ctx context.Context, partition int32) (any, error) {
		return runtime.Read(ctx, p.o.Local, partition, h)
	}
}

// Pauses between attempts.
const (
	firstPause = 10 * time.Millisecond
	mostPause  = 500 * time.Millisecond
)

// do asks the coordinator, wherever it is now, until it answers.
func (p *Persister) do(ctx context.Context, k share.Key, here local, there remote) (any, error) {
	pause := backoff.Backoff{First: firstPause, Longest: mostPause}
	for {
		v, err := p.once(ctx, k, here, there)
		if err == nil || !passes(err) && !(errors.Is(err, kerr.UnknownTopicOrPartition) && exists(p.o.Image(), k)) {
			return v, err
		}
		if pause.Wait(ctx) != nil {
			return nil, fmt.Errorf("%w: share coordinator of group %q: %w", kerr.CoordinatorNotAvailable, k.Group, err)
		}
	}
}

func (p *Persister) once(ctx context.Context, k share.Key, here local, there remote) (any, error) {
	img := p.o.Image()
	partition := Partition(img, k)
	if partition < 0 {
		return nil, kerr.CoordinatorNotAvailable
	}
	leader, _ := img.Topic(metadata.ShareStateTopic).LeaderOf(partition)
	ctx, stop := rpc.WhilePolled(ctx, func() bool {
		now, _ := p.o.Image().Topic(metadata.ShareStateTopic).LeaderOf(partition)
		return now == leader
	})
	defer stop()
	switch {
	case leader == p.o.NodeID:
		ctx, cancel := context.WithTimeoutCause(ctx, p.o.Patience, kerr.RequestTimedOut)
		defer cancel()
		v, err := here(ctx, partition)
		return v, runtime.InTime(ctx, err)
	case leader < 0 || p.o.Peers == nil:
		return nil, kerr.CoordinatorNotAvailable
	}
	return there(ctx, leader)
}

// exists tells whether the cluster has the partition. The coordinator may not have heard of it.
func exists(img *metadata.Image, k share.Key) bool {
	t := img.TopicByID(k.Topic)
	return t != nil && int(k.Partition) < len(t.Partitions)
}

// passes tells which errors are those of a moment.
func passes(err error) bool {
	var e *kerr.Error
	if !errors.As(err, &e) {
		return true // of the network, or the context's
	}
	switch e {
	case kerr.InvalidRequest, kerr.FencedLeaderEpoch, kerr.FencedStateEpoch, kerr.UnknownTopicOrPartition, kerr.UnsupportedVersion,
		kerr.ClusterAuthorizationFailed, kerr.MessageTooLarge:
		return false
	}
	return true
}

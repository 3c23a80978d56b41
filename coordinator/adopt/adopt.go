// Package adopt gives groups the positions that come with a topic, when an undelete or a cutover brings that topic. A group without a
// position would begin where its reset policy says, and by default skip all records that it has not read yet.
//
// A position never replaces one that the group has here, so a call can be repeated. The package keeps no state between calls.
package adopt

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/gregor-broker/gregor/coordinator/group"
	"github.com/gregor-broker/gregor/coordinator/logstate"
	"github.com/gregor-broker/gregor/coordinator/runtime"
	"github.com/gregor-broker/gregor/coordinator/share"
	"github.com/gregor-broker/gregor/coordinator/share/persister"
	"github.com/gregor-broker/gregor/internal/backoff"
	"github.com/gregor-broker/gregor/internal/rpc"
	"github.com/gregor-broker/gregor/metadata"
)

var adoptCall = rpc.Define[request, struct{}]("adoptOffsets")

// request has the offsets for the shards that one broker leads.
type request struct {
	Shards map[int32][]logstate.Position `json:"shards"`
}

const (
	// positionsAtOnce bounds one round of calls.
	positionsAtOnce = 2_000
	// roundTimeout is how long a round waits for coordinators that move or load.
	roundTimeout = 30 * time.Second
)

// Options are the parts of the broker that an Adopter works with.
type Options struct {
	Calls     *rpc.Router
	Image     func() *metadata.Image
	Groups    runtime.Caller[*group.Shard]
	Persister *persister.Persister
	// EnsureTopic creates a coordinator's topic unless it exists.
	EnsureTopic func(ctx context.Context, name string) error
}

// Adopter reaches the coordinators of all brokers.
type Adopter struct{ o Options }

// New registers the call with which the brokers work together.
func New(o Options) *Adopter {
	a := &Adopter{o}
	adoptCall.Handle(o.Calls, a.storeHere)
	return a
}

// Adopt stores the positions where their groups have none. Committed offsets may come before their topic, whereas a share group's topic
// must exist. The groups that a link holds are left out, because they follow the source.
//
// A coordinator of release 0.8.0 causes rpc.ErrUnknownCall, and the other positions are stored all the same. COMPAT(0.8)
func (a *Adopter) Adopt(ctx context.Context, positions []logstate.Position) (unknownCall error) {
	link := a.o.Image().Link()
	var offsets, shares []logstate.Position
	for _, p := range positions {
		switch {
		case link.Holds(p.Group):
		case p.Share:
			shares = append(shares, p)
		default:
			offsets = append(offsets, p)
		}
	}
	for some := range slices.Chunk(offsets, positionsAtOnce) {
		if err := retry(ctx, some, a.storeOffsets); rpc.AllAre(err, rpc.ErrUnknownCall) {
			unknownCall = fmt.Errorf("upgrade all brokers first: %w", err)
		} else if err != nil {
			return err
		}
	}
	for some := range slices.Chunk(shares, positionsAtOnce) {
		if err := retry(ctx, some, a.createShareStates); err != nil {
			return err
		}
	}
	return unknownCall
}

func retry(ctx context.Context, positions []logstate.Position, store func(context.Context, []logstate.Position) error) error {
	ctx, cancel := context.WithTimeout(ctx, roundTimeout)
	defer cancel()
	pause := backoff.Backoff{First: 10 * time.Millisecond, Longest: time.Second}
	for {
		err := store(ctx, positions)
		if err == nil || rpc.AllAre(err, rpc.ErrUnknownCall) || pause.Wait(ctx) != nil {
			return err
		}
	}
}

func (a *Adopter) storeOffsets(ctx context.Context, positions []logstate.Position) error {
	if err := a.o.EnsureTopic(ctx, metadata.OffsetsTopic); err != nil {
		return fmt.Errorf("creating %s: %w", metadata.OffsetsTopic, err)
	}
	img := a.o.Image()
	topic := img.Topic(metadata.OffsetsTopic)
	if topic == nil {
		return errors.New(metadata.OffsetsTopic + " does not exist")
	}
	requests := map[int32]request{}
	for _, p := range positions {
		shard := img.ShardIn(topic, p.Group)
		leader, _ := topic.LeaderOf(shard)
		if requests[leader].Shards == nil {
			requests[leader] = request{Shards: map[int32][]logstate.Position{}}
		}
		requests[leader].Shards[shard] = append(requests[leader].Shards[shard], p)
	}
	_, err := adoptCall.AskEach(ctx, a.o.Calls, requests)
	return err
}

func (a *Adopter) storeHere(ctx context.Context, q request) (struct{}, error) {
	errs := persister.Each(slices.Sorted(maps.Keys(q.Shards)), func(shard int32) error {
		var offsets []group.Adopted
		for _, p := range q.Shards[shard] {
			offsets = append(offsets, group.Adopted{Group: p.Group, TopicID: p.TopicID, Copied: group.Copied{
				Topic: p.Topic, Partition: p.Partition, Offset: p.Offset, LeaderEpoch: p.LeaderEpoch, Metadata: p.Metadata,
			}})
		}
		_, err := a.o.Groups.Call(ctx, shard, func(s *group.Shard, now time.Time, t runtime.Ticket) runtime.Result {
			return s.AdoptOffsets(now, t, offsets)
		})
		return err
	})
	return struct{}{}, cmp.Or(errs...)
}

// createShareStates needs no group coordinator, because a share group uses the states that it finds when it subscribes to a topic.
func (a *Adopter) createShareStates(ctx context.Context, positions []logstate.Position) error {
	if err := a.o.EnsureTopic(ctx, metadata.ShareStateTopic); err != nil {
		return fmt.Errorf("creating %s: %w", metadata.ShareStateTopic, err)
	}
	return cmp.Or(persister.Each(positions, func(p logstate.Position) error {
		return a.o.Persister.Create(ctx, share.Key{Group: p.Group, Topic: p.TopicID, Partition: p.Partition}, p.Offset)
	})...)
}

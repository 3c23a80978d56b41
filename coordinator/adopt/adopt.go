// Package adopt gives groups the positions that come with a topic, when an undelete or a cutover brings that topic. A group without a
// position would begin where its reset policy says, and by default skip all records that it has not read yet.
//
// A position replaces one that the group has here only while the topic is a mirror topic, so a call can be repeated. The package keeps no
// state between calls.
package adopt

import (
	"cmp"
	"context"
	"errors"
	"fmt"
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

var (
	adoptCall   = rpc.Define[request, Overlaps]("adoptOffsets")
	compareCall = rpc.Define[request, Overlaps]("compareOffsets")
)

var errInUse = errors.New("a consumer has just begun to read a mirror topic")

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
	compareCall.Handle(o.Calls, a.compareHere)
	return a
}

// Adopt stores the positions where their groups have none, and replaces committed offsets in mirror topics. Committed offsets may come
// before their topic, whereas a share group's topic must exist. The groups that a link holds are left out, because they follow the source.
// It fails if Compare would find a committed offset in use.
func (a *Adopter) Adopt(ctx context.Context, positions []logstate.Position) error {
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
		if err := retry(ctx, some, a.storeOffsets); err != nil {
			return err
		}
	}
	for some := range slices.Chunk(shares, positionsAtOnce) {
		if err := retry(ctx, some, a.createShareStates); err != nil {
			return err
		}
	}
	return nil
}

func retry(ctx context.Context, positions []logstate.Position, store func(context.Context, []logstate.Position) error) error {
	ctx, cancel := context.WithTimeout(ctx, roundTimeout)
	defer cancel()
	pause := backoff.Backoff{First: 10 * time.Millisecond, Longest: time.Second}
	for {
		err := store(ctx, positions)
		if err == nil || errors.Is(err, errInUse) || pause.Wait(ctx) != nil {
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
	responses, err := adoptCall.AskEach(ctx, a.o.Calls, byCoordinator(img, topic, positions))
	if slices.ContainsFunc(responses, func(o Overlaps) bool { return len(o.InUse) > 0 }) {
		return errInUse
	}
	return err
}

// byCoordinator makes a request for each broker that leads a partition of the offsets topic with one of the groups.
func byCoordinator(img *metadata.Image, topic *metadata.Topic, positions []logstate.Position) map[int32]request {
	requests := map[int32]request{}
	for _, p := range positions {
		shard := img.ShardIn(topic, p.Group)
		leader, _ := topic.LeaderOf(shard)
		if requests[leader].Shards == nil {
			requests[leader] = request{Shards: map[int32][]logstate.Position{}}
		}
		requests[leader].Shards[shard] = append(requests[leader].Shards[shard], p)
	}
	return requests
}

// storeHere compares and stores in one step of each shard, so that no consumer can join in between.
func (a *Adopter) storeHere(ctx context.Context, q request) (Overlaps, error) {
	return q.eachShard(func(shard int32, positions []logstate.Position) (any, error) {
		offsets := make([]group.Adopted, len(positions))
		for i, p := range positions {
			offsets[i] = adopted(p)
		}
		return a.o.Groups.Call(ctx, shard, func(s *group.Shard, now time.Time, t runtime.Ticket) runtime.Result {
			if found := overlapsIn(s, positions); len(found.InUse) > 0 {
				return found.reply(t)
			}
			return s.AdoptOffsets(now, t, offsets)
		})
	})
}

func adopted(p logstate.Position) group.Adopted {
	return group.Adopted{Group: p.Group, TopicID: p.TopicID, Copied: group.Copied{
		Topic: p.Topic, Partition: p.Partition, Offset: p.Offset, LeaderEpoch: p.LeaderEpoch, Metadata: p.Metadata,
	}}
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

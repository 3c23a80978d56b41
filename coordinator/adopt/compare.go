package adopt

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/gregor-broker/gregor/coordinator/group"
	"github.com/gregor-broker/gregor/coordinator/logstate"
	"github.com/gregor-broker/gregor/coordinator/runtime"
	"github.com/gregor-broker/gregor/coordinator/share/persister"
	"github.com/gregor-broker/gregor/metadata"
)

// Overlaps are the positions in mirror topics for which a group has a position of its own here.
type Overlaps struct {
	// InUse are as in group.OwnPosition, and Replaced as in group.OtherOffset.
	InUse    []logstate.Position `json:"inUse,omitempty"`
	Replaced []logstate.Position `json:"replaced,omitempty"`
}

func (o *Overlaps) add(other Overlaps) {
	o.InUse, o.Replaced = append(o.InUse, other.InUse...), append(o.Replaced, other.Replaced...)
}

func (o *Overlaps) reply(t runtime.Ticket) runtime.Result {
	return runtime.Result{Replies: []runtime.Reply{{Ticket: t, Response: *o}}}
}

// Compare changes nothing. It returns the positions in mirror topics that would have no effect, because their groups read from positions
// of their own, and those that would replace a committed offset. After an error, it returns what the other coordinators have found.
func (a *Adopter) Compare(ctx context.Context, positions []logstate.Position) (inUse, replaced []logstate.Position, err error) {
	img := a.o.Image()
	topic := img.Topic(metadata.OffsetsTopic)
	if topic == nil {
		return nil, nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, roundTimeout)
	defer cancel()
	var all Overlaps
	for some := range slices.Chunk(positions, positionsAtOnce) {
		responses, failure := compareCall.AskEach(ctx, a.o.Calls, byCoordinator(img, topic, some))
		for _, found := range responses {
			all.add(found)
		}
		err = cmp.Or(err, failure)
	}
	return all.InUse, all.Replaced, err
}

func (a *Adopter) compareHere(ctx context.Context, q request) (Overlaps, error) {
	return q.eachShard(func(shard int32, positions []logstate.Position) (any, error) {
		return runtime.Read(ctx, a.o.Groups, shard, func(s *group.Shard, _ time.Time, t runtime.Ticket) runtime.Result {
			found := overlapsIn(s, positions)
			return found.reply(t)
		})
	})
}

func overlapsIn(s *group.Shard, positions []logstate.Position) (found Overlaps) {
	for _, p := range positions {
		switch s.OverlapWith(adopted(p)) {
		case group.OwnPosition:
			found.InUse = append(found.InUse, p)
		case group.OtherOffset:
			found.Replaced = append(found.Replaced, p)
		case group.NoOverlap:
		}
	}
	return found
}

// eachShard asks the shards side by side, and merges the responses that are Overlaps.
func (q request) eachShard(ask func(shard int32, positions []logstate.Position) (any, error)) (all Overlaps, _ error) {
	var merging sync.Mutex
	errs := persister.Each(slices.Sorted(maps.Keys(q.Shards)), func(shard int32) error {
		response, err := ask(shard, q.Shards[shard])
		found, _ := response.(Overlaps)
		merging.Lock()
		defer merging.Unlock()
		all.add(found)
		return err
	})
	return all, cmp.Or(errs...)
}

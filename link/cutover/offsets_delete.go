package cutover

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/coordinator/group"
	"github.com/gregor-broker/gregor/coordinator/runtime"
	"github.com/gregor-broker/gregor/coordinator/txn/reconcile"
	"github.com/gregor-broker/gregor/link/follow"
	"github.com/gregor-broker/gregor/metadata"
)

// A group or an offset is deleted at the source to read records again. A copy that stayed here would skip those records.

// groupsHere is what the shards know of the groups in a request.
type groupsHere struct {
	isShare, keepsOffsets map[string]bool
}

func (c *Coordinators) describeGroups(ctx context.Context, q copyRequest, img *metadata.Image, topic *metadata.Topic, kept group.Kept) (groupsHere, error) {
	type lists struct{ shares, withKept []string }
	shards := map[int32]bool{}
	for _, g := range q.Groups {
		shards[img.ShardIn(topic, g.Group)] = true
	}
	responses, err := changeShards(ctx, c, q.linkAt, c.Groups, slices.Sorted(maps.Keys(shards)), func(int32) runtime.Handler[*group.Shard] {
		return func(s *group.Shard, _ time.Time, t runtime.Ticket) runtime.Result {
			return runtime.Result{Replies: []runtime.Reply{{Ticket: t, Response: lists{s.ShareGroups(), s.GroupsWithKeptOffsets(kept)}}}}
		}
	})
	here := groupsHere{map[string]bool{}, map[string]bool{}}
	if err != nil {
		return here, err
	}
	for _, r := range responses {
		for _, id := range r.(lists).shares {
			here.isShare[id] = true
		}
		for _, id := range r.(lists).withKept {
			here.keepsOffsets[id] = true
		}
	}
	return here, nil
}

// deleteOutdated deletes the copies of groups that the source has deleted, or has created again with another type. It returns the groups
// whose offsets are to be copied. A gone mirror topic keeps its offsets as it keeps its records, although the source deletes both.
// So does a kept partition. A deleted group with such offsets is returned as a group without offsets in the other partitions.
func (c *Coordinators) deleteOutdated(
	ctx context.Context, q copyRequest, img *metadata.Image, topic *metadata.Topic, kept group.Kept,
) (remaining []follow.GroupOffsets, _ error) {
	here, err := c.describeGroups(ctx, q, img, topic, kept)
	var outdated []follow.GroupOffsets
	for _, g := range q.Groups {
		if g.Deleted && here.keepsOffsets[g.Group] {
			g = follow.GroupOffsets{Group: g.Group, Share: here.isShare[g.Group]}
		}
		if g.Deleted || g.Share != here.isShare[g.Group] {
			outdated = append(outdated, g)
		}
		if !g.Deleted {
			remaining = append(remaining, g)
		}
	}
	if err != nil {
		return remaining, err
	}
	return remaining, reconcile.SideBySide(len(outdated), func(i int) error {
		id := outdated[i].Group
		if err := c.deleteGroup(ctx, q.linkAt, img.ShardIn(topic, id), outdated[i], here.isShare[id]); err != nil {
			return fmt.Errorf("deleting the group %q: %w", id, err)
		}
		return nil
	})
}

func (c *Coordinators) deleteGroup(ctx context.Context, at linkAt, shard int32, g follow.GroupOffsets, isShare bool) error {
	ctx, cancel := context.WithTimeout(ctx, shardTimeout)
	defer cancel()
	if isShare {
		if err := c.deleteShares(ctx, at, shard, g.Group, nil); err != nil {
			return err
		}
	}
	v, err := c.Groups.Call(ctx, shard, whileHeld(c, at, func(s *group.Shard, now time.Time, t runtime.Ticket) runtime.Result {
		if !g.MayBeCopied(c.Controller.Image().Link()) {
			return runtime.Result{Refused: errNotHeld}
		}
		return s.DeleteGroup(now, t, g.Group)
	}))
	if err != nil {
		return err
	}
	if code := v.(*kmsg.DeleteGroupsResponseGroup).ErrorCode; code != kerr.GroupIDNotFound.Code {
		return kerr.ErrorForCode(code)
	}
	return nil
}

// deleteUnlistedShares deletes a share group's states in the topics in which it has no start offset at the source.
func (c *Coordinators) deleteUnlistedShares(ctx context.Context, at linkAt, shard int32, g follow.GroupOffsets, kept group.Kept) error {
	ctx, cancel := context.WithTimeout(ctx, shardTimeout)
	defer cancel()
	v, err := c.Groups.Call(ctx, shard, func(s *group.Shard, now time.Time, t runtime.Ticket) runtime.Result {
		return s.ShareOffsets(now, t, g.Group)
	})
	if err != nil {
		return err
	}
	var unlisted []metadata.ID
	img := c.Controller.Image()
	for id, partitions := range v.(map[metadata.ID][]int32) {
		t := img.TopicByID(id)
		if img.IsShadow(t) && !kept.Has(t, partitions...) && !slices.ContainsFunc(g.Offsets, func(o follow.Offset) bool { return o.Topic == t.Name }) {
			unlisted = append(unlisted, id)
		}
	}
	if len(unlisted) == 0 {
		return nil
	}
	return c.deleteShares(ctx, at, shard, g.Group, unlisted)
}

// deleteShares deletes a share group's states in some topics, or in all if topics is nil.
func (c *Coordinators) deleteShares(ctx context.Context, at linkAt, shard int32, id string, topics []metadata.ID) error {
	failed, err := c.shareDriver(ctx, at, shard, id).Delete(ctx, topics)
	return errors.Join(append(slices.Collect(maps.Values(failed)), err)...)
}

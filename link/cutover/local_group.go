package cutover

import (
	"context"
	"slices"

	"github.com/gregor-broker/gregor/coordinator/group"
	"github.com/gregor-broker/gregor/coordinator/txn/reconcile"
	"github.com/gregor-broker/gregor/link/follow"
	"github.com/gregor-broker/gregor/metadata"
)

type localGroupRequest struct {
	linkAt
	Group string `json:"Group"`
	Shard int32  `json:"Shard"`
}

// LocalGroup asks a group's coordinator for the group, once that broker has this broker's state of the link.
func (c *Coordinators) LocalGroup(ctx context.Context, name string) (follow.LocalGroup, error) {
	img := c.Controller.Image()
	topic := img.Topic(metadata.OffsetsTopic)
	switch {
	case img.Link() == nil:
		return follow.LocalGroup{}, errNotHeld
	case topic == nil:
		return follow.LocalGroup{}, nil
	}
	shard := img.ShardIn(topic, name)
	leader, _ := topic.LeaderOf(shard)
	return localGroupCall.Ask(ctx, c.Calls, leader, localGroupRequest{linkIn(img), name, shard})
}

func (c *Coordinators) localGroup(ctx context.Context, req localGroupRequest) (follow.LocalGroup, error) {
	if _, err := c.awaitLink(ctx, req.linkAt); err != nil {
		return follow.LocalGroup{}, err
	}
	return reconcile.Look(ctx, c.Groups, req.Shard, func(s *group.Shard) follow.LocalGroup {
		offsets, hasMembers := s.CommittedOffsets(req.Group)
		g := follow.LocalGroup{HasMembers: hasMembers, Share: slices.Contains(s.ShareGroups(), req.Group)}
		for _, o := range offsets {
			g.Offsets = append(g.Offsets, follow.Offset(o))
		}
		return g
	})
}

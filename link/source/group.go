package source

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/internal/backoff"
)

// Group asks a group's coordinator for its state, and then for its stable offsets. A group that does not exist has neither members nor
// offsets. The offsets of a share group are left out.
func (s *Source) Group(ctx context.Context, name string) (group GroupOffsets, _ error) {
	err := s.askCoordinator(ctx, name, func(ctx context.Context, c *conn) error {
		listed, incomplete, err := c.listGroups(ctx)
		if err = cmp.Or(err, incomplete); err != nil {
			return err
		}
		group = GroupOffsets{Group: name}
		if i := slices.IndexFunc(listed, func(g GroupOffsets) bool { return g.Group == name }); i >= 0 {
			group = listed[i]
		}
		if group.Share {
			return nil
		}
		// Members would keep the offsets unstable with their transactions.
		responses, err := c.fetchOffsets(ctx, []string{name}, !group.HasMembers)
		response, found := responses[name]
		switch {
		case err != nil || !found:
			return cmp.Or(err, errLeftOut)
		case errors.Is(response.err, kerr.GroupIDNotFound):
			return nil
		}
		group.Offsets = response.Offsets
		return response.err
	})
	return group, err
}

// Commit sets the offsets of a group without members, as an administrator's tool does.
func (s *Source) Commit(ctx context.Context, group string, offsets []Offset) error {
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group = group
	for _, o := range slices.SortedFunc(slices.Values(offsets), func(a, b Offset) int { return strings.Compare(a.Topic, b.Topic) }) {
		if n := len(req.Topics); n == 0 || req.Topics[n-1].Topic != o.Topic {
			req.Topics = append(req.Topics, kmsg.OffsetCommitRequestTopic{Topic: o.Topic})
		}
		t := &req.Topics[len(req.Topics)-1]
		t.Partitions = append(t.Partitions, kmsg.OffsetCommitRequestTopicPartition{
			Partition: o.Partition, Offset: o.Offset, LeaderEpoch: o.LeaderEpoch, Metadata: &o.Metadata,
		})
	}
	return s.askCoordinator(ctx, group, func(ctx context.Context, c *conn) error {
		resp, err := ask[*kmsg.OffsetCommitResponse](ctx, c, req)
		if err != nil {
			return err
		}
		committed := 0
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
					return fmt.Errorf("%.249s-%d: %w", t.Topic, p.Partition, err)
				}
				committed++
			}
		}
		if committed != len(offsets) {
			return malformed(resp, "its partitions are not those of the request")
		}
		return nil
	})
}

// askCoordinator repeats a query for some seconds while the group's coordinator is loading or moving.
func (s *Source) askCoordinator(ctx context.Context, group string, query func(context.Context, *conn) error) error {
	ctx, cancel := s.limit(ctx, queryTimeout)
	defer cancel()
	pause := backoff.Backoff{First: 100 * time.Millisecond, Longest: time.Second}
	for began := time.Now(); ; {
		coordinator, err := askAny(ctx, s, func(ctx context.Context, c *conn) (endpoint, error) { return c.findCoordinator(ctx, group) })
		if err == nil {
			err = s.with(ctx, coordinator, func(c *conn) error { return query(ctx, c) })
		}
		if !kerr.IsRetriable(err) || time.Since(began) > connectTime || pause.Wait(ctx) != nil {
			return err
		}
	}
}

func (c *conn) findCoordinator(ctx context.Context, group string) (endpoint, error) {
	resp, err := ask[*kmsg.FindCoordinatorResponse](ctx, c, &kmsg.FindCoordinatorRequest{CoordinatorKeys: []string{group}})
	if err != nil || len(resp.Coordinators) == 0 {
		return endpoint{}, cmp.Or(err, errLeftOut)
	}
	found := resp.Coordinators[0]
	return endpoint{found.NodeID, hostPort(found.Host, found.Port)}, kerr.ErrorForCode(found.ErrorCode)
}

// listGroups returns the groups that a broker coordinates, without their offsets. incomplete is the error in the response.
func (c *conn) listGroups(ctx context.Context) (groups []GroupOffsets, incomplete, err error) {
	resp, err := ask[*kmsg.ListGroupsResponse](ctx, c, kmsg.NewPtrListGroupsRequest())
	if err != nil {
		return nil, nil, err
	}
	if len(resp.Groups) > maxEntries {
		return nil, nil, malformed(resp, "too many groups")
	}
	for _, g := range resp.Groups {
		groups = append(groups, GroupOffsets{
			Group:      g.Group,
			Share:      strings.EqualFold(g.GroupType, "share"), // a classic group may call its protocol anything
			HasMembers: !strings.EqualFold(g.GroupState, "Empty") && !strings.EqualFold(g.GroupState, "Dead"),
		})
	}
	return groups, kerr.ErrorForCode(resp.ErrorCode), nil
}

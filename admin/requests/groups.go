package requests

import (
	"cmp"
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

type (
	// ListedGroup is a group in a list.
	ListedGroup = kmsg.ListGroupsResponseGroup
	// ShareGroup is what the coordinator says about a share group.
	ShareGroup = kmsg.ShareGroupDescribeResponseGroup
	// StreamsGroup is what the coordinator says about a Streams group (KIP-1071).
	StreamsGroup = kmsg.StreamsGroupDescribeResponseGroup
)

// GroupFilter selects groups. An empty list matches all.
type GroupFilter struct{ Types, States []string }

// ListGroups sorts the groups by name. Along with an error it returns the groups of the brokers that responded.
func ListGroups(ctx context.Context, c Client, f GroupFilter) ([]ListedGroup, error) {
	resp, err := (&kmsg.ListGroupsRequest{Version: 5, TypesFilter: f.Types, StatesFilter: f.States}).RequestWith(ctx, c)
	if resp == nil {
		return nil, err
	}
	slices.SortFunc(resp.Groups, func(a, b ListedGroup) int { return cmp.Compare(a.Group, b.Group) })
	return resp.Groups, cmp.Or(err, result(c, resp.ErrorCode, nil))
}

// DescribeClassicGroups has a result for each id, like the other functions for groups. Each fails with GROUP_ID_NOT_FOUND for a group of
// another type.
func DescribeClassicGroups(ctx context.Context, c Client, ids ...string) Results[*Group] {
	return askCoordinators(ctx, c, &kmsg.DescribeGroupsRequest{Version: 6, Groups: ids},
		func(req *kmsg.DescribeGroupsRequest) []string { return req.Groups },
		func(_ int32, resp *kmsg.DescribeGroupsResponse, into Results[*Group]) {
			for _, g := range resp.Groups {
				into[g.Group] = Result[*Group]{ofClassicGroup(&g), result(c, g.ErrorCode, g.ErrorMessage)}
			}
		})
}

// DescribeConsumerGroups describes groups with the protocol of KIP-848.
func DescribeConsumerGroups(ctx context.Context, c Client, ids ...string) Results[*Group] {
	return askCoordinators(ctx, c, &kmsg.ConsumerGroupDescribeRequest{Groups: ids},
		func(req *kmsg.ConsumerGroupDescribeRequest) []string { return req.Groups },
		func(_ int32, resp *kmsg.ConsumerGroupDescribeResponse, into Results[*Group]) {
			for _, g := range resp.Groups {
				into[g.Group] = Result[*Group]{ofConsumerGroup(&g), result(c, g.ErrorCode, g.ErrorMessage)}
			}
		})
}

// DescribeShareGroups describes share groups.
func DescribeShareGroups(ctx context.Context, c Client, ids ...string) Results[*ShareGroup] {
	return askCoordinators(ctx, c, &kmsg.ShareGroupDescribeRequest{Version: 1, GroupIDs: ids},
		func(req *kmsg.ShareGroupDescribeRequest) []string { return req.GroupIDs },
		func(_ int32, resp *kmsg.ShareGroupDescribeResponse, into Results[*ShareGroup]) {
			for _, g := range resp.Groups {
				into[g.GroupID] = Result[*ShareGroup]{&g, result(c, g.ErrorCode, g.ErrorMessage)}
			}
		})
}

// DescribeStreamsGroups needs the groups' coordinator as its client, because franz-go does not know where to send the request.
func DescribeStreamsGroups(ctx context.Context, c Client, withTopology bool, ids ...string) Results[*StreamsGroup] {
	return askCoordinators(ctx, c, &kmsg.StreamsGroupDescribeRequest{Groups: ids, IncludeTopologyDescription: withTopology},
		func(req *kmsg.StreamsGroupDescribeRequest) []string { return req.Groups },
		func(_ int32, resp *kmsg.StreamsGroupDescribeResponse, into Results[*StreamsGroup]) {
			for _, g := range resp.Groups {
				into[g.Group] = Result[*StreamsGroup]{&g, result(c, g.ErrorCode, g.ErrorMessage)}
			}
		})
}

// DeleteGroups deletes groups of any type. The value of a result says whether the group's coordinator has responded.
func DeleteGroups(ctx context.Context, c Client, ids ...string) Results[bool] {
	return askCoordinators(ctx, c, &kmsg.DeleteGroupsRequest{Version: 2, Groups: ids},
		func(req *kmsg.DeleteGroupsRequest) []string { return req.Groups },
		func(_ int32, resp *kmsg.DeleteGroupsResponse, into Results[bool]) {
			for _, g := range resp.Groups {
				into[g.Group] = Result[bool]{true, result(c, g.ErrorCode, nil)}
			}
		})
}

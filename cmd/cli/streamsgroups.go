package cli

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/admin/outcome"
	"github.com/gregor-broker/gregor/admin/requests"
)

// ReadingGroups lists the groups that read topics, in order of their names.
func (a *Admin) ReadingGroups(ctx context.Context) ([]kmsg.ListGroupsResponseGroup, error) {
	groups, err := a.Groups(ctx, []string{"Classic", "Consumer", "Streams"}, nil)
	return slices.DeleteFunc(groups, func(g kmsg.ListGroupsResponseGroup) bool {
		return !requests.OfConsumers(g.ProtocolType) && g.GroupType != "streams"
	}), err
}

// ReadingGroup describes a group that reads topics: one of consumers, or of a Kafka Streams
// application.
func (a *Admin) ReadingGroup(ctx context.Context, id string) (*Group, error) {
	r := a.DescribeReadingGroups(ctx, []string{id})[id]
	return r.Value, r.Err
}

// DescribeReadingGroups is ReadingGroup for many groups.
func (a *Admin) DescribeReadingGroups(ctx context.Context, ids []string) requests.Results[*Group] {
	groups := a.DescribeConsumerGroups(ctx, ids)
	var others []string
	for id, r := range groups {
		if rejection := (*Error)(nil); errors.As(r.Err, &rejection) && rejection.Code == kerr.GroupIDNotFound.Code {
			others = append(others, id)
		}
	}
	coordinators := a.Coordinators(ctx, others)
	for id, r := range a.DescribeStreamsGroups(ctx, others, false) {
		if r.Err == nil {
			groups[id] = requests.Result[*Group]{Value: &Group{requests.OfStreamsGroup(r.Value), coordinators[id]}}
		}
	}
	return groups
}

// DescribeStreamsGroups has a result for each id. It waits for coordinators that are moving or loading.
func (a *Admin) DescribeStreamsGroups(ctx context.Context, ids []string, withTopology bool) requests.Results[*requests.StreamsGroup] {
	out := requests.Results[*requests.StreamsGroup]{}
	hasResult := func(id string) bool { return !coordinatorIsAway(out[id].Err) }
	for left := range inChunks(ids, groupsPerRequest) {
		retrying, cancel := a.RequestContext(ctx)
		for {
			a.askStreamsCoordinators(retrying, left, withTopology, out)
			if left = slices.DeleteFunc(left, hasResult); len(left) == 0 || !Pause(retrying, coordinatorPause) {
				break
			}
		}
		cancel()
	}
	return out
}

// askStreamsCoordinators splits the request itself, because the client does not know where to send it. The coordinators
// are asked at the same time, so that one that hangs fails only its own groups.
func (a *Admin) askStreamsCoordinators(ctx context.Context, ids []string, withTopology bool, out requests.Results[*requests.StreamsGroup]) {
	out.Fail(outcome.ErrNoResponse, ids...)
	byNode := map[int32][]string{}
	for id, at := range a.FindGroupCoordinators(ctx, ids...) {
		if at.Err != nil {
			out.Fail(Refused(at.Err), id)
		} else {
			byNode[at.NodeID] = append(byNode[at.NodeID], id)
		}
	}
	var mu sync.Mutex
	var asking sync.WaitGroup
	for node, groups := range byNode {
		asking.Go(func() {
			described := requests.DescribeStreamsGroups(ctx, a.Broker(node), withTopology, groups...)
			mu.Lock()
			defer mu.Unlock()
			maps.Copy(out, described)
		})
	}
	asking.Wait()
}

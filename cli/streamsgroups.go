package cli

import (
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/gregor-broker/gregor/admin/outcome"
	"github.com/gregor-broker/gregor/admin/requests"
)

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

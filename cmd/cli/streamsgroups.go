package cli

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/admin/grouplag"
)

// ReadingGroups lists the groups that read topics, in order of their names.
func (a *Admin) ReadingGroups(ctx context.Context) ([]kmsg.ListGroupsResponseGroup, error) {
	groups, err := a.Groups(ctx, []string{"Classic", "Consumer", "Streams"}, nil)
	return slices.DeleteFunc(groups, func(g kmsg.ListGroupsResponseGroup) bool { return !ofConsumers(g) && g.GroupType != "streams" }), err
}

// ReadingGroup describes a group that reads topics: one of consumers, or of a Kafka Streams
// application.
func (a *Admin) ReadingGroup(ctx context.Context, id string) (*Group, error) {
	r := a.DescribeReadingGroups(ctx, []string{id})[id]
	return r.Value, r.Err
}

// DescribeReadingGroups is ReadingGroup for many groups.
func (a *Admin) DescribeReadingGroups(ctx context.Context, ids []string) map[string]Result[*Group] {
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
			groups[id] = Result[*Group]{Value: streamsGroup(r.Value, coordinators[id])}
		}
	}
	return groups
}

// streamsGroup is a Streams group (KIP-1071). Its members have the partitions that their tasks read.
func streamsGroup(d *StreamsGroup, coordinator kadm.FindCoordinatorResponse) *Group {
	g := &Group{ID: d.Group, Coordinator: coordinator}
	g.State, g.Epoch, g.Target = d.State, &d.Epoch, &d.AssignmentEpoch
	if d.AssignorName != nil {
		g.Assignor = *d.AssignorName
	}
	for _, m := range d.Members {
		one := Member{ID: m.MemberID, Client: m.ClientID, Host: m.ClientHost, Epoch: &m.MemberEpoch}
		if m.InstanceID != nil {
			one.Instance = *m.InstanceID
		}
		one.Assigned = TaskInputs(d.Topology, m.Assignment.ActiveTasks)
		one.Target = TaskInputs(d.Topology, m.TargetAssignment.ActiveTasks)
		g.Members = append(g.Members, one)
	}
	return g
}

// StreamsGroup is what the coordinator says about a Streams group.
type StreamsGroup = kmsg.StreamsGroupDescribeResponseGroup

// DescribeStreamsGroup is DescribeStreamsGroups for one group.
func (a *Admin) DescribeStreamsGroup(ctx context.Context, id string, withTopology bool) (*StreamsGroup, error) {
	r := a.DescribeStreamsGroups(ctx, []string{id}, withTopology)[id]
	return r.Value, r.Err
}

// DescribeStreamsGroups has a result for each id. It waits for coordinators that are moving or loading.
func (a *Admin) DescribeStreamsGroups(ctx context.Context, ids []string, withTopology bool) map[string]Result[*StreamsGroup] {
	out := map[string]Result[*StreamsGroup]{}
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
func (a *Admin) askStreamsCoordinators(ctx context.Context, ids []string, withTopology bool, out map[string]Result[*StreamsGroup]) {
	failAll(out, ErrUnanswered, ids...)
	byNode := map[int32][]string{}
	for id, at := range a.FindGroupCoordinators(ctx, ids...) {
		if at.Err != nil {
			failAll(out, Refused(at.Err), id)
		} else {
			byNode[at.NodeID] = append(byNode[at.NodeID], id)
		}
	}
	var mu sync.Mutex
	var asking sync.WaitGroup
	for node, groups := range byNode {
		asking.Go(func() {
			req := kmsg.NewPtrStreamsGroupDescribeRequest()
			req.Groups, req.IncludeTopologyDescription = groups, withTopology
			resp, err := req.RequestWith(ctx, a.Broker(node))
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				failAll(out, err, groups...)
				return
			}
			for _, g := range resp.Groups {
				out[g.Group] = Result[*StreamsGroup]{&g, Refusal(g.ErrorCode, g.ErrorMessage)}
			}
		})
	}
	asking.Wait()
}

// TaskInputs are the partitions that tasks read.
func TaskInputs(t *kmsg.StreamsGroupDescribeResponseGroupTopology, tasks []kmsg.TaskIDs) (out []TopicPartition) {
	for topic, partitions := range grouplag.TaskInputs(t, tasks) {
		for _, p := range partitions {
			out = append(out, TopicPartition{Topic: topic, Partition: p})
		}
	}
	slices.SortFunc(out, TopicPartition.Compare)
	return out
}

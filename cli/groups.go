package cli

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/admin/requests"
)

// Groups lists groups sorted by name: all groups, or those of given types or in given states.
// Along with an error it returns the groups of the brokers that responded.
func (a *Admin) Groups(ctx context.Context, types, states []string) ([]kmsg.ListGroupsResponseGroup, error) {
	return requests.ListGroups(ctx, a, requests.GroupFilter{Types: types, States: states})
}

// GroupNames returns the names of all groups, like Groups.
func (a *Admin) GroupNames(ctx context.Context) (names []string, _ error) {
	groups, err := a.Groups(ctx, nil, nil)
	for _, g := range groups {
		names = append(names, g.Group)
	}
	return names, err
}

// ConsumerGroups is Groups for groups of consumers.
func (a *Admin) ConsumerGroups(ctx context.Context, types, states []string) ([]kmsg.ListGroupsResponseGroup, error) {
	if len(types) == 0 {
		types = []string{"Classic", "Consumer"}
	}
	groups, err := a.Groups(ctx, types, states)
	return slices.DeleteFunc(groups, func(g kmsg.ListGroupsResponseGroup) bool { return !requests.OfConsumers(g.ProtocolType) }), err
}

// Group is a group that reads topics, with its coordinator.
type Group struct {
	*requests.Group
	Coordinator kadm.FindCoordinatorResponse
}

// groupsPerRequest keeps responses small enough to arrive within the request timeout.
const groupsPerRequest = 500

// inChunks yields each id once.
func inChunks(ids []string, size int) iter.Seq[[]string] {
	return slices.Chunk(slices.Compact(slices.Sorted(slices.Values(ids))), size)
}

// askInChunks has a result for each id.
func askInChunks[T any](ids []string, size int, ask func(chunk []string) requests.Results[T]) requests.Results[T] {
	results := requests.Results[T]{}
	for chunk := range inChunks(ids, size) {
		maps.Copy(results, ask(chunk))
	}
	return results
}

// Coordinators finds the coordinators of groups.
func (a *Admin) Coordinators(ctx context.Context, ids []string) kadm.FindCoordinatorResponses {
	out := kadm.FindCoordinatorResponses{}
	for chunk := range inChunks(ids, groupsPerRequest) {
		maps.Copy(out, a.FindGroupCoordinators(ctx, chunk...))
	}
	return out
}

// AwaitCoordinators waits until all groups have a coordinator, at most for the request timeout. Kafka's admin client does that in each
// request, whereas franz-go fails at once. The requests that follow report what is still wrong.
func (a *Admin) AwaitCoordinators(ctx context.Context, ids []string) {
	ctx, cancel := a.RequestContext(ctx)
	defer cancel()
	for left := slices.Clone(ids); len(left) > 0; {
		found := a.Coordinators(ctx, left)
		left = slices.DeleteFunc(left, func(id string) bool { return !coordinatorIsAway(found[id].Err) })
		if len(left) > 0 && !Pause(ctx, coordinatorPause) {
			return
		}
	}
}

// coordinatorPause is the time between two questions about a coordinator that is away.
const coordinatorPause = 100 * time.Millisecond

func coordinatorIsAway(err error) bool {
	return errors.Is(err, kerr.NotCoordinator) || errors.Is(err, kerr.CoordinatorLoadInProgress) || errors.Is(err, kerr.CoordinatorNotAvailable)
}

// ConsumerGroup describes a group.
func (a *Admin) ConsumerGroup(ctx context.Context, id string) (*Group, error) {
	r := a.DescribeConsumerGroups(ctx, []string{id})[id]
	return r.Value, r.Err
}

// DescribeConsumerGroups has a result for each id. It asks as Kafka's clients do: first for groups of
// KIP-848, then for classic ones.
func (a *Admin) DescribeConsumerGroups(ctx context.Context, ids []string) requests.Results[*Group] {
	return askInChunks(ids, groupsPerRequest, func(chunk []string) requests.Results[*Group] {
		results, coordinators := requests.Results[*Group]{}, a.FindGroupCoordinators(ctx, chunk...)
		var coordinated, classic []string
		for _, id := range chunk {
			if err := coordinators[id].Err; err != nil {
				results.Fail(Refused(err), id)
			} else {
				coordinated = append(coordinated, id)
			}
		}
		described := requests.DescribeConsumerGroups(ctx, a, coordinated...)
		for _, id := range coordinated {
			if mayBeClassic(described[id]) {
				classic = append(classic, id)
			}
		}
		maps.Copy(described, requests.DescribeClassicGroups(ctx, a, classic...))
		for id, r := range described {
			if r.Err == nil && !requests.OfConsumers(r.Value.Protocol) {
				r.Err = fmt.Errorf("GroupId %s is not a consumer group (%s).", id, r.Value.Protocol)
			}
			if r.Err != nil {
				results.Fail(r.Err, id)
			} else {
				results[id] = requests.Result[*Group]{Value: &Group{r.Value, coordinators[id]}, Err: r.Value.Unreadable}
			}
		}
		return results
	})
}

// mayBeClassic judges the result of ConsumerGroupDescribe. A broker that does not know the request may fail with any error but a timeout.
func mayBeClassic(r requests.Result[*requests.Group]) bool {
	if r.Value == nil {
		return !errors.Is(r.Err, context.DeadlineExceeded)
	}
	return errors.Is(r.Err, kerr.GroupIDNotFound) || errors.Is(r.Err, kerr.UnsupportedVersion)
}

// Committed are the offsets that a group has; none where there is no such group.
func (a *Admin) Committed(ctx context.Context, id string) (map[TopicPartition]requests.Committed, error) {
	r := a.CommittedOfGroups(ctx, []string{id})[id]
	return r.Value, r.Err
}

// CommittedOfGroups is Committed for many groups. It has a result for each id.
func (a *Admin) CommittedOfGroups(ctx context.Context, ids []string) requests.Results[map[TopicPartition]requests.Committed] {
	return byPartition(askInChunks(ids, groupsPerRequest, func(chunk []string) requests.Results[[]requests.Committed] {
		return requests.CommittedOffsets(ctx, a, nil, chunk...)
	}))
}

func byPartition(fetched requests.Results[[]requests.Committed]) requests.Results[map[TopicPartition]requests.Committed] {
	out := requests.Results[map[TopicPartition]requests.Committed]{}
	for id, r := range fetched {
		offsets, err := committedIn(r)
		out[id] = requests.Result[map[TopicPartition]requests.Committed]{Value: offsets, Err: err}
	}
	return out
}

func committedIn(r requests.Result[[]requests.Committed]) (map[TopicPartition]requests.Committed, error) {
	if r.Err != nil && !errors.Is(r.Err, kerr.GroupIDNotFound) {
		return nil, r.Err
	}
	out := map[TopicPartition]requests.Committed{}
	for _, o := range r.Value {
		if o.Err != nil && !errors.Is(o.Err, kerr.UnknownTopicOrPartition) && !errors.Is(o.Err, kerr.UnknownTopicID) {
			return nil, o.Err
		}
		if o.Err == nil && o.At >= 0 {
			out[o.TopicPartition] = o
		}
	}
	return out, nil
}

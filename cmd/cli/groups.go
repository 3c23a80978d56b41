package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Groups lists groups sorted by name: all groups, or those of given types or in given states.
// Along with an error it returns the groups of the brokers that responded.
func (a *Admin) Groups(ctx context.Context, types, states []string) ([]kmsg.ListGroupsResponseGroup, error) {
	req := kmsg.NewPtrListGroupsRequest()
	req.StatesFilter, req.TypesFilter = states, types
	resp, err := req.RequestWith(ctx, a)
	if resp == nil {
		return nil, err
	}
	slices.SortFunc(resp.Groups, func(a, b kmsg.ListGroupsResponseGroup) int { return strings.Compare(a.Group, b.Group) })
	return resp.Groups, cmp.Or(err, Refusal(resp.ErrorCode, nil))
}

// ConsumerGroups is Groups for groups of consumers.
func (a *Admin) ConsumerGroups(ctx context.Context, types, states []string) ([]kmsg.ListGroupsResponseGroup, error) {
	if len(types) == 0 {
		types = []string{"Classic", "Consumer"}
	}
	groups, err := a.Groups(ctx, types, states)
	return slices.DeleteFunc(groups, func(g kmsg.ListGroupsResponseGroup) bool { return !ofConsumers(g) }), err
}

func ofConsumers(g kmsg.ListGroupsResponseGroup) bool {
	return g.ProtocolType == "" || g.ProtocolType == "consumer"
}

// Group is a consumer group, of either protocol.
type Group struct {
	ID, State, Assignor string
	Coordinator         kadm.FindCoordinatorResponse
	Members             []Member
	// Epoch and Target, that of the assignment, are known of groups with the protocol of
	// KIP-848 only.
	Epoch, Target *int32
	// Subscribed has the topics to which the members subscribe by name, in order.
	Subscribed []string
}

// Member is one of a group.
type Member struct {
	ID, Instance, Client, Host string
	// Assigned are the member's partitions, and Target those that it is to have.
	Assigned, Target []TopicPartition
	Epoch            *int32
	// Upgraded says whether a member of a KIP-848 group speaks its protocol.
	Upgraded *bool
}

// Result is the outcome for one of the groups in a request.
type Result[T any] struct {
	Value T
	Err   error
}

// groupsPerRequest keeps responses small enough to arrive within the request timeout.
const groupsPerRequest = 500

// inChunks yields each id once.
func inChunks(ids []string, size int) iter.Seq[[]string] {
	return slices.Chunk(slices.Compact(slices.Sorted(slices.Values(ids))), size)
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
func (a *Admin) DescribeConsumerGroups(ctx context.Context, ids []string) map[string]Result[*Group] {
	out := groupResults{}
	for chunk := range inChunks(ids, groupsPerRequest) {
		coordinators := a.FindGroupCoordinators(ctx, chunk...)
		for _, id := range chunk {
			if at, ok := coordinators[id]; ok && at.Err != nil {
				failAll(out, Refused(at.Err), id)
			}
		}
		a.describeModern(ctx, out.pending(chunk), out)
		a.describeClassic(ctx, out.pending(chunk), out)
		failAll(out, ErrUnanswered, out.pending(chunk)...)
		for _, id := range chunk {
			if g := out[id].Value; g != nil {
				g.Coordinator = coordinators[id]
			}
		}
	}
	return out
}

type groupResults map[string]Result[*Group]

// failAll gives each id an error as its result.
func failAll[T any](out map[string]Result[T], err error, ids ...string) {
	for _, id := range ids {
		out[id] = Result[T]{Err: err}
	}
}

// pending are the ids that have no result yet.
func (r groupResults) pending(ids []string) []string {
	return slices.DeleteFunc(slices.Clone(ids), func(id string) bool { _, ok := r[id]; return ok })
}

// describeModern adds no result for groups that may be classic ones.
func (a *Admin) describeModern(ctx context.Context, ids []string, out groupResults) {
	if len(ids) == 0 {
		return
	}
	req := kmsg.NewPtrConsumerGroupDescribeRequest()
	req.Groups = ids
	for _, shard := range a.RequestSharded(ctx, req) {
		resp, ok := shard.Resp.(*kmsg.ConsumerGroupDescribeResponse)
		if !ok || resp == nil {
			// Any other error may come from a broker that does not know the request.
			if asked, ok := shard.Req.(*kmsg.ConsumerGroupDescribeRequest); ok && errors.Is(shard.Err, context.DeadlineExceeded) {
				failAll(out, shard.Err, asked.Groups...)
			}
			continue
		}
		for _, d := range resp.Groups {
			switch d.ErrorCode {
			case 0:
				g := &Group{ID: d.Group}
				g.modern(&d)
				out[d.Group] = Result[*Group]{Value: g}
			case kerr.GroupIDNotFound.Code, kerr.UnsupportedVersion.Code:
			default:
				failAll(out, Refusal(d.ErrorCode, d.ErrorMessage), d.Group)
			}
		}
	}
}

func (a *Admin) describeClassic(ctx context.Context, ids []string, out groupResults) {
	if len(ids) == 0 {
		return
	}
	req := kmsg.NewPtrDescribeGroupsRequest()
	req.Groups = ids
	for _, shard := range a.RequestSharded(ctx, req) {
		if resp, ok := shard.Resp.(*kmsg.DescribeGroupsResponse); ok && resp != nil {
			for _, d := range resp.Groups {
				g := &Group{ID: d.Group}
				out[d.Group] = Result[*Group]{Value: g, Err: g.classic(&d)}
			}
		} else if asked, ok := shard.Req.(*kmsg.DescribeGroupsRequest); ok && shard.Err != nil {
			failAll(out, shard.Err, asked.Groups...)
		}
	}
}

func (g *Group) modern(d *kmsg.ConsumerGroupDescribeResponseGroup) {
	g.State, g.Assignor, g.Epoch, g.Target = d.State, d.AssignorName, &d.Epoch, &d.AssignmentEpoch
	for _, m := range d.Members {
		one := Member{ID: m.MemberID, Client: m.ClientID, Host: m.ClientHost, Epoch: &m.MemberEpoch}
		if m.InstanceID != nil {
			one.Instance = *m.InstanceID
		}
		if m.MemberType >= 0 {
			upgraded := m.MemberType == 1
			one.Upgraded = &upgraded
		}
		one.Assigned, one.Target = partitionsOf(m.Assignment), partitionsOf(m.TargetAssignment)
		g.subscribe(m.SubscribedTopics)
		g.Members = append(g.Members, one)
	}
}

func (g *Group) subscribe(topics []string) {
	g.Subscribed = append(g.Subscribed, topics...)
	slices.Sort(g.Subscribed)
	g.Subscribed = slices.Compact(g.Subscribed)
}

func partitionsOf(a kmsg.Assignment) (out []TopicPartition) {
	for _, t := range a.TopicPartitions {
		for _, p := range t.Partitions {
			out = append(out, TopicPartition{Topic: t.Topic, Partition: p})
		}
	}
	slices.SortFunc(out, TopicPartition.Compare)
	return out
}

func (g *Group) classic(d *kmsg.DescribeGroupsResponseGroup) error {
	if err := Refusal(d.ErrorCode, d.ErrorMessage); err != nil {
		return err
	}
	if d.ProtocolType != "" && d.ProtocolType != "consumer" {
		return fmt.Errorf("GroupId %s is not a consumer group (%s).", g.ID, d.ProtocolType)
	}
	g.State, g.Assignor = d.State, d.Protocol
	for _, m := range d.Members {
		one := Member{ID: m.MemberID, Client: m.ClientID, Host: m.ClientHost}
		if m.InstanceID != nil {
			one.Instance = *m.InstanceID
		}
		if subscription := kmsg.NewConsumerMemberMetadata(); subscription.ReadFrom(m.ProtocolMetadata) == nil { // empty during a rebalance
			g.subscribe(subscription.Topics)
		}
		var a kmsg.ConsumerMemberAssignment
		if len(m.MemberAssignment) > 0 {
			if err := a.ReadFrom(m.MemberAssignment); err != nil {
				return fmt.Errorf("the assignment of member %s: %w", m.MemberID, err)
			}
		}
		for _, t := range a.Topics {
			for _, p := range t.Partitions {
				one.Assigned = append(one.Assigned, TopicPartition{Topic: t.Topic, Partition: p})
			}
		}
		slices.SortFunc(one.Assigned, TopicPartition.Compare)
		g.Members = append(g.Members, one)
	}
	return nil
}

// Partitions are those that are assigned to the members.
func (g *Group) Partitions() (out []TopicPartition) {
	for _, m := range g.Members {
		out = append(out, m.Assigned...)
	}
	return out
}

// Committed are the offsets that a group has; none where there is no such group.
func (a *Admin) Committed(ctx context.Context, id string) (map[TopicPartition]kadm.Offset, error) {
	r := a.CommittedOfGroups(ctx, []string{id})[id]
	return r.Value, r.Err
}

// CommittedOfGroups is Committed for many groups. It has a result for each id.
func (a *Admin) CommittedOfGroups(ctx context.Context, ids []string) map[string]Result[map[TopicPartition]kadm.Offset] {
	out := map[string]Result[map[TopicPartition]kadm.Offset]{}
	for chunk := range inChunks(ids, groupsPerRequest) {
		fetched := a.FetchManyOffsets(ctx, chunk...)
		for _, id := range chunk {
			r := Result[map[TopicPartition]kadm.Offset]{Err: ErrUnanswered}
			if of, ok := fetched[id]; ok {
				r.Value, r.Err = committedIn(of)
			}
			out[id] = r
		}
	}
	return out
}

func committedIn(resp kadm.FetchOffsetsResponse) (map[TopicPartition]kadm.Offset, error) {
	if err := Refused(resp.Err); err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		return nil, err
	}
	out := map[TopicPartition]kadm.Offset{}
	for topic, partitions := range resp.Fetched {
		for p, o := range partitions {
			if o.Err != nil && !errors.Is(o.Err, kerr.UnknownTopicOrPartition) && !errors.Is(o.Err, kerr.UnknownTopicID) {
				return nil, Refused(o.Err)
			}
			if o.Err == nil && o.At >= 0 {
				out[TopicPartition{Topic: topic, Partition: p}] = o.Offset
			}
		}
	}
	return out, nil
}

// PrepareLag fetches the groups' committed offsets, and lets OffsetsAt ask once for the partitions of all
// groups. The ends of the partitions are read later than the offsets, so no lag is negative.
func (a *Admin) PrepareLag(ctx context.Context, groups []*Group) map[string]Result[map[TopicPartition]kadm.Offset] {
	var ids []string
	var partitions []TopicPartition
	for _, g := range groups {
		ids, partitions = append(ids, g.ID), append(partitions, g.Partitions()...)
	}
	committed := a.CommittedOfGroups(ctx, ids)
	for _, r := range committed {
		partitions = slices.AppendSeq(partitions, maps.Keys(r.Value))
	}
	a.Remember(partitions)
	return committed
}

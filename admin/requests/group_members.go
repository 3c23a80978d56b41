package requests

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/admin/records"
	"github.com/gregor-broker/gregor/protocol"
)

// Group is the description of a group of any type.
type Group struct {
	ID, State, Assignor string
	// Protocol is what the members of a classic group call what they do, such as "consumer" or "connect".
	Protocol string
	Members  []Member
	// Epoch and Target, the epoch of the assignment, are nil for classic groups.
	Epoch, Target *int32
	// Subscribed has the topics to which the members subscribe by name, in order.
	Subscribed []string
	// Subscribes says that the members, present or past, are consumers that get their partitions from the group.
	Subscribes bool
	// Share says that it is a share group.
	Share bool
	// Unreadable says that a member of a classic group has an assignment that is no consumer's.
	Unreadable error
}

// Member is one of a group.
type Member struct {
	ID, Instance, Client, Host, Rack string
	// Assigned are the member's partitions, and Target those that it is to have. A Streams member has those that its tasks read.
	Assigned, Target []protocol.TopicPartition
	Epoch            *int32
	// Upgraded says whether a member of a KIP-848 group speaks its protocol.
	Upgraded *bool
	// Active, Standby and Warmup are the tasks of a Streams member.
	Active, Standby, Warmup []kmsg.TaskIDs
}

// Partitions are those that are assigned to the members.
func (g *Group) Partitions() (all []protocol.TopicPartition) {
	for _, m := range g.Members {
		all = append(all, m.Assigned...)
	}
	return all
}

// OfConsumers says whether a classic group with this protocol reads topics.
func OfConsumers(protocol string) bool { return protocol == "" || protocol == "consumer" }

// WholeTopics returns the topics in which the group's lag also counts the partitions without an offset. If no member says what the
// group reads, these are the topics in which it has offsets.
func (g *Group) WholeTopics(withOffsets []string) []string {
	if !g.Subscribes || len(g.Subscribed) > 0 || len(g.Partitions()) > 0 {
		return g.Subscribed
	}
	return slices.Compact(slices.Sorted(slices.Values(withOffsets)))
}

func (g *Group) subscribe(topics []string) {
	g.Subscribed = append(g.Subscribed, topics...)
	slices.Sort(g.Subscribed)
	g.Subscribed = slices.Compact(g.Subscribed)
}

// partitionsOf lists the partitions of some topics in order.
func partitionsOf[T any](topics []T, read func(T) (string, []int32)) (all []protocol.TopicPartition) {
	for _, t := range topics {
		topic, ids := read(t)
		for _, id := range ids {
			all = append(all, protocol.TopicPartition{Topic: topic, Partition: id})
		}
	}
	slices.SortFunc(all, protocol.TopicPartition.Compare)
	return all
}

func ofClassicGroup(d *kmsg.DescribeGroupsResponseGroup) *Group {
	g := &Group{ID: d.Group, State: d.State, Assignor: d.Protocol, Protocol: d.ProtocolType, Subscribes: d.ProtocolType == "consumer"}
	for _, m := range d.Members {
		one := Member{ID: m.MemberID, Instance: orEmpty(m.InstanceID), Client: m.ClientID, Host: m.ClientHost}
		if OfConsumers(g.Protocol) {
			one.Assigned = g.readConsumer(&m)
		}
		g.Members = append(g.Members, one)
	}
	return g
}

// readConsumer notes the subscription of a classic member, and returns its partitions. Both are empty during a rebalance.
func (g *Group) readConsumer(m *kmsg.DescribeGroupsResponseGroupMember) []protocol.TopicPartition {
	if subscription := kmsg.NewConsumerMemberMetadata(); subscription.ReadFrom(m.ProtocolMetadata) == nil {
		g.subscribe(subscription.Topics)
	}
	var assignment kmsg.ConsumerMemberAssignment
	if err := assignment.ReadFrom(m.MemberAssignment); err != nil && len(m.MemberAssignment) > 0 {
		g.Unreadable = cmp.Or(g.Unreadable, fmt.Errorf("the assignment of member %s: %w", m.MemberID, err))
		return nil
	}
	return partitionsOf(assignment.Topics, func(t kmsg.ConsumerMemberAssignmentTopic) (string, []int32) { return t.Topic, t.Partitions })
}

func ofConsumerGroup(d *kmsg.ConsumerGroupDescribeResponseGroup) *Group {
	g := &Group{ID: d.Group, State: d.State, Assignor: d.AssignorName, Epoch: &d.Epoch, Target: &d.AssignmentEpoch, Subscribes: true}
	read := func(t kmsg.AssignmentTopicPartition) (string, []int32) { return t.Topic, t.Partitions }
	for _, m := range d.Members {
		one := Member{
			ID: m.MemberID, Instance: orEmpty(m.InstanceID), Client: m.ClientID, Host: m.ClientHost, Rack: orEmpty(m.RackID), Epoch: &m.MemberEpoch,
			Assigned: partitionsOf(m.Assignment.TopicPartitions, read), Target: partitionsOf(m.TargetAssignment.TopicPartitions, read),
		}
		if m.MemberType >= 0 {
			one.Upgraded = new(m.MemberType == 1)
		}
		g.subscribe(m.SubscribedTopics)
		g.Members = append(g.Members, one)
	}
	return g
}

// OfShareGroup converts the description of a share group.
func OfShareGroup(d *ShareGroup) *Group {
	g := &Group{ID: d.GroupID, State: d.GroupState, Assignor: d.Assignor, Epoch: &d.GroupEpoch, Target: &d.AssignmentEpoch, Share: true, Subscribes: true}
	read := func(t kmsg.ShareGroupDescribeResponseGroupMemberAssignmentTopicPartition) (string, []int32) {
		return t.Topic, t.Partitions
	}
	for _, m := range d.Members {
		g.Members = append(g.Members, Member{
			ID: m.MemberID, Client: m.ClientID, Host: m.ClientHost, Rack: orEmpty(m.RackID), Epoch: &m.MemberEpoch,
			Assigned: partitionsOf(m.Assignment.TopicPartitions, read),
		})
	}
	return g
}

// OfStreamsGroup converts the description of a Streams group.
func OfStreamsGroup(d *StreamsGroup) *Group {
	g := &Group{ID: d.Group, State: d.State, Assignor: orEmpty(d.AssignorName), Epoch: &d.Epoch, Target: &d.AssignmentEpoch, Subscribes: true}
	for _, m := range d.Members {
		g.Members = append(g.Members, Member{
			ID: m.MemberID, Instance: orEmpty(m.InstanceID), Client: m.ClientID, Host: m.ClientHost, Rack: orEmpty(m.RackID), Epoch: &m.MemberEpoch,
			Assigned: TaskInputs(d, m.Assignment.ActiveTasks), Target: TaskInputs(d, m.TargetAssignment.ActiveTasks),
			Active: m.Assignment.ActiveTasks, Standby: m.Assignment.StandbyTasks, Warmup: m.Assignment.WarmupTasks,
		})
	}
	return g
}

// TaskInputs are the partitions that some tasks of a Streams group read, in order.
func TaskInputs(g *StreamsGroup, tasks []kmsg.TaskIDs) []protocol.TopicPartition {
	inputs := records.TaskInputs(g.Topology, tasks)
	return partitionsOf(slices.Collect(maps.Keys(inputs)), func(topic string) (string, []int32) { return topic, inputs[topic] })
}

package main

import (
	"crypto/rand"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/sim/internal/world"
)

// classicProtocol is JoinGroup and SyncGroup. With an eager assignor, a member gives up its partitions before it joins.
// With a cooperative one (KIP-429) it keeps them, and joins once more when it has lost some.
type classicProtocol struct{ cooperative bool }

func (c classicProtocol) heartbeat(m *member) (err error) {
	if width := len(m.group.topic.partitions); m.owned != nil && max(m.width, m.group.width) < width {
		m.width, m.mustJoin = width, true
	}
	if m.owned == nil || m.mustJoin {
		err = c.join(m)
		m.mayHaveExpired = m.mayHaveExpired && err != nil
	} else {
		m.mayHaveExpired = m.mayHaveExpired || time.Since(m.heardAt) >= memberSession
		err = c.stay(m)
	}
	if errors.Is(err, kerr.UnknownMemberID) {
		m.forget()
	} else if errors.Is(err, kerr.IllegalGeneration) {
		m.owned = nil
	}
	m.mustJoin = m.mustJoin || errors.Is(err, kerr.RebalanceInProgress)
	return err
}

func (classicProtocol) stay(m *member) error {
	resp, err := askCoordinator[*kmsg.HeartbeatResponse](m.client, m.group.key(), &kmsg.HeartbeatRequest{
		Version: 4, Group: m.group.name, MemberID: m.id, InstanceID: m.instance, Generation: m.epoch,
	})
	if err != nil {
		return err
	}
	return m.outcome(resp, resp.ErrorCode)
}

func (c classicProtocol) join(m *member) error {
	if !c.cooperative {
		m.owned = nil
	}
	// A coordinator begins a rebalance when the metadata of a member has changed.
	subscription := kmsg.ConsumerMemberMetadata{Version: 2, Topics: []string{m.group.topic.name}, UserData: []byte{byte(m.width)}, Generation: m.epoch}
	if len(m.owned) > 0 {
		subscription.OwnedPartitions = []kmsg.ConsumerMemberMetadataOwnedPartition{{Topic: m.group.topic.name, Partitions: slices.Sorted(maps.Keys(m.owned))}}
	}
	resp, err := askCoordinator[*kmsg.JoinGroupResponse](m.client, m.group.key(), &kmsg.JoinGroupRequest{
		Version: pick[int16](5, 7, 9), Group: m.group.name, MemberID: m.id, InstanceID: m.instance,
		SessionTimeoutMillis: millis(memberSession), RebalanceTimeoutMillis: millis(rebalanceTimeout),
		ProtocolType: "consumer", Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "roundrobin", Metadata: subscription.AppendTo(nil)}},
	})
	if err == nil {
		err = m.outcome(resp, resp.ErrorCode, kerr.MemberIDRequired, kerr.CoordinatorLoadInProgress)
	}
	if errors.Is(err, kerr.MemberIDRequired) {
		m.id = resp.MemberID
	}
	if err != nil {
		m.mayBeReplaced = m.mayBeReplaced || m.id == ""
		return err
	}
	m.id, m.epoch = resp.MemberID, resp.Generation
	if m.instance != nil && !m.s.settling && oneIn(4) {
		m.forget()
		return errors.New("it restarts between join and sync")
	}
	world.Sleep(world.UpTo(memberBeat)) // an assignor takes its time
	if oneIn(2) {
		clear(m.coordinators) // another request may have failed meanwhile
	}
	if len(resp.Members) == 0 || resp.SkipAssignment {
		return c.sync(m, nil)
	}
	width := len(m.group.topic.partitions)
	err = c.sync(m, m.assign(resp.Members, width))
	if err == nil {
		m.group.width = width
	}
	return err
}

// assign deals the partitions out in turn. One that is to move from a member that still has it goes to nobody yet.
func (m *member) assign(members []kmsg.JoinGroupResponseMember, width int) (all []kmsg.SyncGroupRequestGroupAssignment) {
	slices.SortFunc(members, func(a, b kmsg.JoinGroupResponseMember) int { return strings.Compare(a.MemberID, b.MemberID) })
	claims := map[int32][]string{}
	for _, other := range members {
		var subscription kmsg.ConsumerMemberMetadata
		m.s.check("the subscription of "+other.MemberID, subscription.ReadFrom(other.ProtocolMetadata))
		for _, t := range subscription.OwnedPartitions {
			for _, index := range t.Partitions {
				claims[index] = append(claims[index], other.MemberID)
			}
		}
	}
	for i, other := range members {
		share := kmsg.ConsumerMemberAssignmentTopic{Topic: m.group.topic.name}
		for index := int32(i); int(index) < width; index += int32(len(members)) {
			if !slices.ContainsFunc(claims[index], func(id string) bool { return id != other.MemberID }) {
				share.Partitions = append(share.Partitions, index)
			}
		}
		assignment := kmsg.ConsumerMemberAssignment{Topics: []kmsg.ConsumerMemberAssignmentTopic{share}}
		all = append(all, kmsg.SyncGroupRequestGroupAssignment{MemberID: other.MemberID, MemberAssignment: assignment.AppendTo(nil)})
	}
	return all
}

func (classicProtocol) sync(m *member, assignments []kmsg.SyncGroupRequestGroupAssignment) error {
	asked := time.Now()
	resp, err := askCoordinator[*kmsg.SyncGroupResponse](m.client, m.group.key(), &kmsg.SyncGroupRequest{
		Version: 4, Group: m.group.name, MemberID: m.id, InstanceID: m.instance, Generation: m.epoch, GroupAssignment: assignments,
	})
	if err == nil {
		err = m.outcome(resp, resp.ErrorCode)
	}
	if err != nil {
		return err
	}
	var assignment kmsg.ConsumerMemberAssignment
	m.s.check("the assignment of "+m.name, assignment.ReadFrom(resp.MemberAssignment))
	var partitions []int32
	for _, t := range assignment.Topics {
		if t.Topic == m.group.topic.name { // a static member may take over from one of an earlier era
			partitions = append(partitions, t.Partitions...)
		}
	}
	m.mustJoin = slices.ContainsFunc(slices.Collect(maps.Keys(m.owned)), func(index int32) bool { return !slices.Contains(partitions, index) })
	m.own(partitions, asked)
	return nil
}

func (classicProtocol) leave(m *member) {
	if m.instance != nil {
		return // a static member keeps its place
	}
	req := &kmsg.LeaveGroupRequest{Version: 2, Group: m.group.name, MemberID: m.id}
	_, _ = askCoordinator[*kmsg.LeaveGroupResponse](m.client, m.group.key(), req) // else its session runs out
}

// consumerProtocol is KIP-848. A member may choose the broker's assignor, and may subscribe by a pattern.
type consumerProtocol struct {
	assignor string
	pattern  bool
}

func (c consumerProtocol) heartbeat(m *member) error {
	if m.id == "" {
		m.id = rand.Text()
	}
	req := &kmsg.ConsumerGroupHeartbeatRequest{
		Version: 1, Group: m.group.name, MemberID: m.id, InstanceID: m.instance, MemberEpoch: m.epoch,
		RebalanceTimeoutMillis: millis(rebalanceTimeout),
		SubscribedTopicNames:   []string{m.group.topic.name}, Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{},
	}
	if c.assignor != "" {
		req.ServerAssignor = &c.assignor
	}
	if c.pattern {
		req.SubscribedTopicNames, req.SubscribedTopicRegex = []string{}, new(m.group.topic.name+"|other-.*")
	}
	if len(m.owned) > 0 {
		req.Topics = append(req.Topics, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: m.group.topic.id, Partitions: slices.Sorted(maps.Keys(m.owned))})
	}
	asked := time.Now()
	resp, err := askCoordinator[*kmsg.ConsumerGroupHeartbeatResponse](m.client, m.group.key(), req)
	if err == nil {
		err = m.outcome(resp, resp.ErrorCode, kerr.CoordinatorLoadInProgress)
	}
	if isAny(err, expelled...) {
		m.loseAll()
	}
	if err != nil {
		m.mayBeReplaced = m.mayBeReplaced || req.MemberEpoch == 0
		return err
	}
	m.epoch = resp.MemberEpoch
	if resp.Assignment != nil {
		var partitions []int32
		for _, t := range resp.Assignment.Topics {
			if t.TopicID == m.group.topic.id {
				partitions = append(partitions, t.Partitions...)
			}
		}
		m.reconcile(partitions, asked)
	}
	if r := m.revocation; r != nil && time.Now().After(r.done) {
		m.revocation = nil
		m.own(r.assigned, r.asked)
	}
	return nil
}

// revocation is an assignment that a member takes up when its application has finished with the partitions that it loses.
type revocation struct {
	assigned    []int32
	asked, done time.Time
}

// reconcile takes an assignment at once, or some heartbeats later. The coordinator may change its mind meanwhile.
func (m *member) reconcile(assigned []int32, asked time.Time) {
	switch loses := len(except(slices.Collect(maps.Keys(m.owned)), assigned)) > 0; {
	case loses && m.revocation != nil:
		m.revocation.assigned, m.revocation.asked = assigned, asked
	case loses && oneIn(2):
		m.revocation, m.revokingSince = &revocation{assigned, asked, time.Now().Add(rebalanceTimeout / 3)}, asked
	default:
		m.revocation = nil
		m.own(assigned, asked)
	}
}

func (consumerProtocol) leave(m *member) {
	req := &kmsg.ConsumerGroupHeartbeatRequest{Version: 1, Group: m.group.name, MemberID: m.id, MemberEpoch: -1, RebalanceTimeoutMillis: -1}
	if m.instance != nil {
		req.InstanceID, req.MemberEpoch = m.instance, -2 // it will be back
	}
	_, _ = askCoordinator[*kmsg.ConsumerGroupHeartbeatResponse](m.client, m.group.key(), req) // else its session runs out
}

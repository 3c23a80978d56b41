package group

import (
	"fmt"

	"github.com/gregor-broker/gregor/coordinator/group/streams"
	"github.com/gregor-broker/gregor/coordinator/runtime"
)

func streamsRecord(kind streams.RecordType, group, member string, value []byte) runtime.Record {
	return runtime.Record{Key: streams.Key{Type: kind, Group: group, Member: member}.Encode(), Value: value}
}

func streamsTombstone(kind streams.RecordType, group, member string) runtime.Record {
	return streamsRecord(kind, group, member, nil)
}

// record is the group's own at an epoch.
func (g *streamsGroup) record(epoch int32) runtime.Record {
	v := streams.GroupRecord{
		Epoch: epoch, MetadataHash: g.hash, ValidatedTopologyEpoch: g.readyTopology, LastAssignmentConfigs: g.settings,
		StoredDescriptionEpoch: g.described, FailedDescriptionEpoch: g.undescribed,
	}
	return streamsRecord(streams.TypeGroup, g.id, "", v.Encode())
}

func streamsTopologyRecord(group string, t *streams.Topology) runtime.Record {
	return streamsRecord(streams.TypeTopology, group, "", t.Encode())
}

func streamsMemberRecord(group string, m *streamsMember) runtime.Record {
	v := streams.MemberRecord{
		InstanceID: m.instanceID, RackID: m.rackID, ClientID: m.client.ID, ClientHost: m.client.Host,
		RebalanceTimeoutMs: m.rebalanceTimeoutMs, TopologyEpoch: m.topologyEpoch, ProcessID: m.processID,
		Endpoint: m.endpoint, ClientTags: m.tags,
	}
	return streamsRecord(streams.TypeMember, group, m.id, v.Encode())
}

func streamsTargetEpochRecord(group string, epoch int32, timestamp int64) runtime.Record {
	v := streams.TargetEpochRecord{Epoch: epoch, Timestamp: timestamp}
	return streamsRecord(streams.TypeTargetEpoch, group, "", v.Encode())
}

func streamsTargetRecord(group, member string, target taskRoles) runtime.Record {
	return streamsRecord(streams.TypeTargetAssignment, group, member, streams.EncodeTarget(target.assignment()))
}

func streamsCurrentRecord(group string, m *streamsMember) runtime.Record {
	v := streams.CurrentRecord{
		Epoch: m.epoch, PreviousEpoch: m.previousEpoch, State: int8(m.state),
		Assigned: m.assigned.assignment(), Revoking: m.revoking.assignment(), Since: m.since,
	}
	return streamsRecord(streams.TypeCurrent, group, m.id, v.Encode())
}

// replayStreams applies a record of a Streams group.
func (s *Shard) replayStreams(r runtime.Record) error {
	key, err := streams.DecodeKey(r.Key)
	if err != nil {
		return fmt.Errorf("key of a Streams group's record: %w", err)
	}
	g := s.streams(key.Group)
	if g != nil && s.changes.noting {
		s.changes.note(g.before(key.Member))
	}
	if r.Value == nil {
		if g != nil {
			s.replayStreamsTombstone(g, key)
		}
		return nil
	}
	if g == nil {
		// Its offsets may come first in a log that was compacted; see replayConsumer.
		g = newStreamsGroup(key.Group)
		s.groups[key.Group] = g
	}
	if err := g.replay(key, r.Value); err != nil {
		return fmt.Errorf("Streams group %q, record of type %d: %w", key.Group, key.Type, err)
	}
	return nil
}

func (g *streamsGroup) replay(key streams.Key, value []byte) error {
	switch key.Type {
	case streams.TypeGroup:
		v, err := streams.DecodeGroup(value)
		if err != nil {
			return err
		}
		g.epoch, g.hash, g.readyTopology, g.settings = v.Epoch, v.MetadataHash, v.ValidatedTopologyEpoch, v.LastAssignmentConfigs
		g.described, g.undescribed = v.StoredDescriptionEpoch, v.FailedDescriptionEpoch
	case streams.TypeTopology:
		t, err := streams.DecodeTopology(value)
		if err != nil {
			return err
		}
		g.topology, g.configured = t, nil
	case streams.TypeMember:
		v, err := streams.DecodeMember(value)
		if err != nil {
			return err
		}
		g.describe(g.memberOr(key.Member), v)
	case streams.TypeTargetEpoch:
		v, err := streams.DecodeTargetEpoch(value)
		if err != nil {
			return err
		}
		g.targetEpoch, g.assignedAt = v.Epoch, v.Timestamp
	case streams.TypeTargetAssignment:
		v, err := streams.DecodeTarget(value)
		if err != nil {
			return err
		}
		g.target[key.Member] = rolesOf(v)
	case streams.TypeCurrent:
		v, err := streams.DecodeCurrent(value)
		if err != nil {
			return err
		}
		m := g.memberOr(key.Member)
		was := *m
		m.epoch, m.previousEpoch, m.since = v.Epoch, v.PreviousEpoch, v.Since
		m.assigned, m.revoking = rolesOf(v.Assigned), rolesOf(v.Revoking)
		m.state = streamsState(v.State, m.revoking)
		g.hold(m, &was)
	}
	return nil
}

// streamsState reads a member's state in either numbering. Kafka counts those of Streams members from 1.
// We count from 0, and go on so, because the stored records of earlier versions do. STORED(0.2)
func streamsState(stored int8, revoking taskRoles) memberState {
	switch {
	case len(revoking) > 0:
		return memberUnrevoked
	case memberState(stored) >= memberUnreleased:
		return memberUnreleased
	}
	return memberStable
}

// describe takes what the member said of itself from the log.
func (g *streamsGroup) describe(m *streamsMember, v *streams.MemberRecord) {
	g.freeInstance(m)
	m.instanceID = v.InstanceID
	g.holdInstance(m)
	m.rackID, m.client = v.RackID, Client{v.ClientID, v.ClientHost}
	m.rebalanceTimeoutMs, m.topologyEpoch, m.processID = v.RebalanceTimeoutMs, v.TopologyEpoch, v.ProcessID
	m.endpoint, m.tags = v.Endpoint, v.ClientTags
}

func (g *streamsGroup) holdInstance(m *streamsMember) {
	if m.instanceID != nil {
		g.static[*m.instanceID] = m.id
	}
}

// freeInstance lets others have the instance id of a member that goes, or takes another.
func (g *streamsGroup) freeInstance(m *streamsMember) {
	if m.instanceID != nil && g.static[*m.instanceID] == m.id {
		delete(g.static, *m.instanceID)
	}
}

func (g *streamsGroup) memberOr(id string) *streamsMember {
	m := g.members[id]
	if m == nil {
		m = &streamsMember{id: id}
		g.members[id] = m
	}
	return m
}

func (s *Shard) replayStreamsTombstone(g *streamsGroup, key streams.Key) {
	m := g.members[key.Member]
	switch key.Type {
	case streams.TypeGroup:
		delete(s.groups, g.id)
	case streams.TypeTopology:
		g.topology, g.configured = nil, nil
	case streams.TypeMember:
		if m != nil {
			g.freeInstance(m)
			g.hold(&streamsMember{id: m.id}, m)
			delete(g.members, m.id)
		}
	case streams.TypeTargetEpoch:
		g.targetEpoch, g.assignedAt = firstEpoch, 0
	case streams.TypeTargetAssignment:
		delete(g.target, key.Member)
	case streams.TypeCurrent:
		if m != nil {
			was := *m
			m.epoch, m.previousEpoch, m.state = epochLeave, epochLeave, memberStable
			m.assigned, m.revoking, m.since = nil, nil, nil
			g.hold(m, &was)
		}
	}
}

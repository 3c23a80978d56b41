package group

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/coordinator/group/streams"
	"github.com/gregor-broker/gregor/metadata"
)

// streamsResponse tells a member its current assignment and the status of the application. was is the member's previous
// state.
func (s *Shard) streamsResponse(st *step, g *streamsGroup, was *streamsMember, b *streamsBeat) *StreamsHeartbeat {
	m, own, joins := g.members[b.MemberID], s.groupConfig(g.id), b.MemberEpoch == 0
	resp := kmsg.NewPtrStreamsGroupHeartbeatResponse()
	resp.MemberID, resp.MemberEpoch = m.id, m.epoch
	next := s.nextStreamsHeartbeat(st.now, g)
	m.heard(st.now, next)
	resp.HeartbeatIntervalMillis = int32(next.Milliseconds())
	resp.TaskOffsetIntervalMillis = int32(s.cfg.Streams.TaskOffsets(own).Milliseconds())
	resp.AcceptableRecoveryLag = s.cfg.Streams.RecoveryLag(own)
	resp.Status = s.streamsStatus(st, g, m, b.Version, own)

	changed := !maps.Equal(was.assigned, m.assigned)
	// Who says that it has other tasks may have missed an answer.
	if joins || changed || b.owned != nil && !maps.Equal(b.owned, m.assigned) {
		a := m.assigned.assignment()
		resp.ActiveTasks, resp.StandbyTasks, resp.WarmupTasks = taskIDs(a.Active), taskIDs(a.Standby), taskIDs(a.Warmup)
	}
	if !sameEndpoint(was.endpoint, m.endpoint) || changed && m.endpoint != nil {
		g.endpoints++
	}
	if g.endpoints != b.EndpointInformationEpoch {
		resp.PartitionsByUserEndpoint = g.queryable(s.image())
	}
	resp.EndpointInformationEpoch = g.endpoints
	return &StreamsHeartbeat{StreamsGroupHeartbeatResponse: resp, Create: g.configured.Missing}
}

// streamsWait answers a member that cannot join yet. Kafka Streams goes on joining only if the
// lists of tasks are null and a status says that the group is not ready. It logs that status.
func (s *Shard) streamsWait(b *streamsBeat) *StreamsHeartbeat {
	own := s.groupConfig(b.Group)
	resp := kmsg.NewPtrStreamsGroupHeartbeatResponse()
	resp.MemberID, resp.EndpointInformationEpoch = b.MemberID, b.EndpointInformationEpoch
	resp.HeartbeatIntervalMillis = int32(s.cfg.Streams.Heartbeat(own).Milliseconds())
	resp.TaskOffsetIntervalMillis = int32(s.cfg.Streams.TaskOffsets(own).Milliseconds())
	resp.AcceptableRecoveryLag = s.cfg.Streams.RecoveryLag(own)
	resp.Status = []kmsg.StreamsGroupHeartbeatResponseStatus{{
		StatusCode: int8(streams.AssignmentDelayed), StatusDetail: "Assignment delayed because members with another topology may still run.",
	}}
	return &StreamsHeartbeat{StreamsGroupHeartbeatResponse: resp, Waiting: true}
}

func taskIDs(tasks streams.Tasks) []kmsg.TaskIDs {
	out := make([]kmsg.TaskIDs, 0, len(tasks))
	for _, id := range sortedKeys(tasks) {
		t := kmsg.NewTaskIDs()
		t.SubtopologyID, t.Partitions = id, slices.Clone(tasks[id])
		out = append(out, t)
	}
	return out
}

// streamsStatus is what the application is to know. Its clients act on it.
func (s *Shard) streamsStatus(st *step, g *streamsGroup, m *streamsMember, version int16, own map[string]string) []kmsg.StreamsGroupHeartbeatResponseStatus {
	out := []kmsg.StreamsGroupHeartbeatResponseStatus{}
	tell := func(code streams.Status, format string, args ...any) {
		e := kmsg.NewStreamsGroupHeartbeatResponseStatus()
		e.StatusCode, e.StatusDetail = int8(code), fmt.Sprintf(format, args...)
		out = append(out, e)
	}
	if m.topologyEpoch < g.topology.Epoch {
		tell(streams.StaleTopology, "The member's topology epoch %d is behind the group's topology epoch %d.", m.topologyEpoch, g.topology.Epoch)
	}
	if g.epoch > g.targetEpoch {
		why := "assignment interval"
		if st.now.Before(g.delayed) {
			why = "initial rebalance delay"
		}
		tell(streams.AssignmentDelayed, "Assignment delayed due to the configured %s.", why)
	}
	if g.configured.Status != streams.Ready {
		tell(g.configured.Status, "%s", g.configured.Detail)
	}
	if m.stop != "" {
		tell(streams.ShutdownApplication, "Streams group member %s encountered a fatal error and requested a shutdown for the entire application.", m.stop)
	}
	if version >= 1 {
		missing := slices.DeleteFunc(slices.Clone(s.cfg.Streams.RackTags(own)), func(tag string) bool { _, has := m.tags[tag]; return has })
		if len(missing) > 0 {
			tell(streams.MissingClientTags, "Missing required client tags for rack-aware standby assignment: [%s]. Configure them via 'client.tag.<tagKey>' in your Streams config.", strings.Join(missing, ", "))
		}
	}
	return out
}

// queryable tells where the state of which partitions can be queried.
func (g *streamsGroup) queryable(img *metadata.Image) []kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpoint {
	out := []kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpoint{}
	for _, m := range g.sortedMembers() {
		if m.endpoint == nil {
			continue
		}
		e := kmsg.NewStreamsGroupHeartbeatResponsePartitionsByUserEndpoint()
		e.UserEndpoint.Host, e.UserEndpoint.Port = m.endpoint.Host, m.endpoint.Port
		active, copies := make(map[string][]int32), make(map[string][]int32)
		for i := range g.configured.Subtopologies {
			sub := &g.configured.Subtopologies[i]
			sources := slices.Clone(sub.SourceTopics)
			for _, t := range sub.RepartitionSources {
				sources = append(sources, t.Name)
			}
			for _, name := range sources {
				t := img.Topic(name)
				if t == nil { // not created yet, or deleted since
					continue
				}
				for p := range int32(len(t.Partitions)) {
					switch m.assigned[streams.TaskID{Subtopology: sub.ID, Partition: p}] {
					case taskActive:
						active[name] = append(active[name], p)
					case taskStandby, taskWarmup:
						copies[name] = append(copies[name], p)
					}
				}
			}
		}
		for _, name := range sortedKeys(active) {
			p := kmsg.NewStreamsGroupHeartbeatResponsePartitionsByUserEndpointActivePartition()
			p.Topic, p.Partitions = name, active[name]
			e.ActivePartitions = append(e.ActivePartitions, p)
		}
		for _, name := range sortedKeys(copies) {
			p := kmsg.NewStreamsGroupHeartbeatResponsePartitionsByUserEndpointStandbyPartition()
			p.Topic, p.Partitions = name, copies[name]
			e.StandbyPartitions = append(e.StandbyPartitions, p)
		}
		out = append(out, e)
	}
	return out
}

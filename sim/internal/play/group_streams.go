package main

import (
	"crypto/rand"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// streamsProtocol is KIP-1071. The active tasks of the first subtopology are the partitions that a member owns. A stateful
// application has a second subtopology, with a repartition topic and a changelog that the brokers create.
type streamsProtocol struct{ stateful bool }

const firstSubtopology = "0"

func (sp streamsProtocol) topology(g *group) *kmsg.StreamsGroupHeartbeatRequestTopology {
	subtopologies := []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{{SubtopologyID: firstSubtopology, SourceTopics: []string{g.topic.name}}}
	if sp.stateful {
		repartition := g.name + "-repartition"
		subtopologies[0].RepartitionSinkTopics = []string{repartition}
		subtopologies = append(subtopologies, kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{
			SubtopologyID: "1", RepartitionSourceTopics: []kmsg.TopicInfo{{Topic: repartition, NumPartitions: 2}},
			StateChangelogTopics: []kmsg.TopicInfo{{Topic: g.name + "-changelog", Configs: []kmsg.TopicInfoConfig{{Key: "cleanup.policy", Value: "compact"}}}},
			CopartitionGroups:    []kmsg.StreamsGroupHeartbeatRequestTopologySubtopologyCopartitionGroup{{RepartitionSourceTopics: []int16{0}}},
		})
	}
	return &kmsg.StreamsGroupHeartbeatRequestTopology{Subtopologies: subtopologies}
}

func (sp streamsProtocol) heartbeat(m *member) error {
	if m.id == "" {
		m.id = rand.Text()
	}
	req := &kmsg.StreamsGroupHeartbeatRequest{
		Group: m.group.name, MemberID: m.id, InstanceID: m.instance, MemberEpoch: m.epoch, RebalanceTimeoutMillis: millis(rebalanceTimeout),
		ProcessID: &m.name, UserEndpoint: &kmsg.StreamsGroupHeartbeatRequestUserEndpoint{Host: m.name, Port: 80},
		ActiveTasks: append([]kmsg.TaskIDs{}, m.others...), StandbyTasks: append([]kmsg.TaskIDs{}, m.standby...), WarmupTasks: []kmsg.TaskIDs{},
	}
	if m.epoch == 0 {
		req.Topology = sp.topology(m.group)
	}
	if len(m.owned) > 0 {
		req.ActiveTasks = append(req.ActiveTasks, kmsg.TaskIDs{SubtopologyID: firstSubtopology, Partitions: slices.Sorted(maps.Keys(m.owned))})
	}
	asked := time.Now()
	resp, err := askCoordinator[*kmsg.StreamsGroupHeartbeatResponse](m.client, m.group.key(), req)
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
	if m.epoch = resp.MemberEpoch; resp.ActiveTasks != nil {
		var partitions []int32
		partitions, m.others = splitTasks(resp.ActiveTasks)
		m.standby = resp.StandbyTasks
		m.own(partitions, asked)
	}
	return nil
}

// splitTasks separates the tasks of the first subtopology from the others.
func splitTasks(tasks []kmsg.TaskIDs) (partitions []int32, others []kmsg.TaskIDs) {
	for _, t := range tasks {
		if t.SubtopologyID == firstSubtopology {
			partitions = append(partitions, t.Partitions...)
		} else {
			others = append(others, t)
		}
	}
	return partitions, others
}

func (streamsProtocol) leave(m *member) {
	req := &kmsg.StreamsGroupHeartbeatRequest{Group: m.group.name, MemberID: m.id, MemberEpoch: -1, RebalanceTimeoutMillis: -1}
	if m.instance != nil {
		req.InstanceID, req.MemberEpoch = m.instance, -2 // it will be back
	}
	_, _ = askCoordinator[*kmsg.StreamsGroupHeartbeatResponse](m.client, m.group.key(), req) // else its session runs out
}

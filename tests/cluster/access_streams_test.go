package cluster

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/metadata"
)

// streamsAccessRows are the ways to use the APIs of Streams groups.
func streamsAccessRows() []accessRow {
	const group = "streams"
	readGroup := onGroup(metadata.ACLRead)
	readGroup.name = group
	describeGroup := readGroup
	describeGroup.operation = metadata.ACLDescribe
	return []accessRow{
		{"", []int16{0, 1}, func(int16) kmsg.Request {
			req := kmsg.NewPtrStreamsGroupHeartbeatRequest()
			process := "process"
			req.Group, req.MemberID, req.RebalanceTimeoutMillis, req.ProcessID = group, "member", 1000, &process
			topology := kmsg.NewStreamsGroupHeartbeatRequestTopology()
			sub := kmsg.NewStreamsGroupHeartbeatRequestTopologySubtopology()
			sub.SubtopologyID, sub.SourceTopics = "0", []string{"t"}
			topology.Subtopologies = append(topology.Subtopologies, sub)
			req.Topology = &topology
			return req
		}, []step{readGroup, onTopic(metadata.ACLDescribe)}},
		{"", []int16{0, 1}, func(int16) kmsg.Request {
			req := kmsg.NewPtrStreamsGroupDescribeRequest()
			req.Groups = []string{group}
			return req
		}, []step{describeGroup, onTopic(metadata.ACLDescribe)}},
		{"", []int16{0}, func(int16) kmsg.Request {
			req := kmsg.NewPtrStreamsGroupTopologyDescriptionUpdateRequest()
			req.Group, req.MemberID = group, "member"
			return req
		}, []step{readGroup}},
	}
}

package cluster

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/metadata"
)

// shareAccessRows are the ways to use the APIs of share groups.
func shareAccessRows(g *guarded) []accessRow {
	id := func() [16]byte { return g.node.Image().Topic("t").ID }
	member := "AAAAAAAAAAAAAAAAAAAAAA"
	readGroup, readTopic := onGroup(metadata.ACLRead), onTopic(metadata.ACLRead)
	between := []step{anyCluster(metadata.ACLClusterAction)}
	group := "s"
	readGroup.name = group
	describeGroup, deleteGroup := readGroup, readGroup
	describeGroup.operation, deleteGroup.operation = metadata.ACLDescribe, metadata.ACLDelete
	return []accessRow{
		{"", []int16{1}, func(int16) kmsg.Request {
			req := kmsg.NewPtrShareGroupHeartbeatRequest()
			req.GroupID, req.MemberID, req.SubscribedTopicNames = group, member, []string{"t"}
			return req
		}, []step{readGroup, onTopic(metadata.ACLDescribe)}},
		{"", []int16{1}, func(int16) kmsg.Request {
			req := kmsg.NewPtrShareGroupDescribeRequest()
			req.GroupIDs = []string{group}
			return req
		}, []step{describeGroup, onTopic(metadata.ACLDescribe)}},
		{"", []int16{1, 2}, func(int16) kmsg.Request {
			req := kmsg.NewPtrShareFetchRequest()
			req.GroupID, req.MemberID, req.MaxBytes = &group, &member, 1<<20
			req.Topics = []kmsg.ShareFetchRequestTopic{{TopicID: id(), Partitions: []kmsg.ShareFetchRequestTopicPartition{{PartitionMaxBytes: 1 << 20}}}}
			return req
		}, []step{readGroup, readTopic}},
		// One version: each request that is served moves the session on.
		{"", []int16{2}, func(int16) kmsg.Request {
			req := kmsg.NewPtrShareAcknowledgeRequest()
			req.GroupID, req.MemberID, req.ShareSessionEpoch = &group, &member, 1
			req.Topics = []kmsg.ShareAcknowledgeRequestTopic{{TopicID: id(), Partitions: []kmsg.ShareAcknowledgeRequestTopicPartition{{}}}}
			return req
		}, []step{readGroup, readTopic}},
		{"", []int16{0}, func(int16) kmsg.Request {
			req := kmsg.NewPtrInitializeShareGroupStateRequest()
			req.GroupID = group
			req.Topics = []kmsg.InitializeShareGroupStateRequestTopic{{TopicID: id(), Partitions: []kmsg.InitializeShareGroupStateRequestTopicPartition{{}}}}
			return req
		}, between},
		{"", []int16{0}, func(int16) kmsg.Request {
			req := kmsg.NewPtrReadShareGroupStateRequest()
			req.GroupID = group
			req.Topics = []kmsg.ReadShareGroupStateRequestTopic{{TopicID: id(), Partitions: []kmsg.ReadShareGroupStateRequestTopicPartition{{}}}}
			return req
		}, between},
		{"", []int16{0, 1}, func(int16) kmsg.Request {
			req := kmsg.NewPtrWriteShareGroupStateRequest()
			req.GroupID = group
			req.Topics = []kmsg.WriteShareGroupStateRequestTopic{{TopicID: id(), Partitions: []kmsg.WriteShareGroupStateRequestTopicPartition{{}}}}
			return req
		}, between},
		{"", []int16{0, 1}, func(int16) kmsg.Request {
			req := kmsg.NewPtrReadShareGroupStateSummaryRequest()
			req.GroupID = group
			req.Topics = []kmsg.ReadShareGroupStateSummaryRequestTopic{{TopicID: id(), Partitions: []kmsg.ReadShareGroupStateSummaryRequestTopicPartition{{}}}}
			return req
		}, between},
		{"", []int16{0}, func(int16) kmsg.Request {
			req := kmsg.NewPtrDeleteShareGroupStateRequest()
			req.GroupID = group
			req.Topics = []kmsg.DeleteShareGroupStateRequestTopic{{TopicID: id(), Partitions: []kmsg.DeleteShareGroupStateRequestTopicPartition{{}}}}
			return req
		}, between},
		{"of a topic", []int16{0, 1}, func(int16) kmsg.Request {
			req := kmsg.NewPtrDescribeShareGroupOffsetsRequest()
			req.Groups = []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: group, Topics: []kmsg.DescribeShareGroupOffsetsRequestGroupTopic{{Topic: "t", Partitions: []int32{0}}}}}
			return req
		}, []step{describeGroup, onTopic(metadata.ACLDescribe)}},
		{"", []int16{0}, func(int16) kmsg.Request {
			req := kmsg.NewPtrAlterShareGroupOffsetsRequest()
			req.GroupID = group
			req.Topics = []kmsg.AlterShareGroupOffsetsRequestTopic{{Topic: "t", Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{}}}}
			return req
		}, []step{readGroup, readTopic}},
		{"", []int16{0}, func(int16) kmsg.Request {
			req := kmsg.NewPtrDeleteShareGroupOffsetsRequest()
			req.GroupID, req.Topics = group, []kmsg.DeleteShareGroupOffsetsRequestTopic{{Topic: "t"}}
			return req
		}, []step{deleteGroup, readTopic}},
	}
}

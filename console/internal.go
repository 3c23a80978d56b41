package console

import (
	"cmp"
	"encoding/hex"
	"encoding/json"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/coordinator/records"
	"github.com/gregor-broker/gregor/metadata"
)

// The console shows the records of the coordinators' topics as JSON.

// shortNames replace Kafka's names of records and fields. People type them in searches, so
// that one thing has one name in all records.
var shortNames = map[string]string{
	"OffsetCommit": "offset", "LegacyOffsetCommit": "offset", "GroupMetadata": "classic group", "TransactionLog": "transaction",
	"ConsumerGroupMetadata": "consumer group", "ConsumerGroupMemberMetadata": "consumer group member",
	"ShareGroupMetadata": "share group", "ShareGroupMemberMetadata": "share group member",
	"StreamsGroupMetadata": "Streams group", "StreamsGroupMemberMetadata": "Streams group member",
	"ShareSnapshot": "share partition", "ShareUpdate": "share partition's update",
	"TargetAssignmentMetadata": "target assignment", "TargetAssignmentMember": "target assignment of a member",
	"CurrentMemberAssignment": "current assignment of a member", "StatePartitionMetadata": "partitions of a share group",
	"RegularExpression": "regular expression", "Topology": "topology",

	"groupId": "group", "memberId": "member", "instanceId": "instance", "rackId": "rack", "processId": "process",
	"clientId": "client", "clientHost": "host", "serverAssignor": "assignor", "topicName": "topic",
	"subscribedTopicNames": "topics", "subscribedTopicRegex": "regex", "regularExpression": "regex",
	"assignmentEpoch": "epoch", "memberEpoch": "epoch", "previousMemberEpoch": "previousEpoch",
	"topicPartitions": "assigned", "assignedPartitions": "assigned", "partitionsPendingRevocation": "revoking",
	"initializingTopics": "initializing", "initializedTopics": "initialized",
	"activeTasks": "active", "standbyTasks": "standby", "warmupTasks": "warmup", "subtopologyId": "subtopology",
	"startOffset": "start", "createTimestamp": "created", "writeTimestamp": "written", "stateBatches": "batches",
	"firstOffset": "first", "lastOffset": "last", "deliveryState": "state", "deliveryCount": "deliveries",
}

var coordinatorTopics = map[string]records.Topic{
	metadata.OffsetsTopic: records.Groups, metadata.ShareStateTopic: records.ShareStates, metadata.TransactionsTopic: records.Transactions,
}

// internalRecord reads a record of a coordinator's topic. ok is false for other topics, and
// for records that are not as expected.
func internalRecord(topic string, key, value []byte) (readKey, readValue string, ok bool) {
	kinds := coordinatorTopics[topic]
	if kinds == nil {
		return "", "", false
	}
	r, err := kinds.Decode(key, value)
	if err != nil {
		return "", "", false
	}
	_, ofAnyGroup, _ := strings.Cut(r.Name, "Group")
	name := cmp.Or(shortNames[r.Name], shortNames[ofAnyGroup], r.Name)
	fields := strings.TrimPrefix(records.JSON(r.Key, 0, shortNames), "{")
	return `{"record":` + string(quote(name)) + "," + fields, internalValue(r), true
}

// internalValue shows a value. The records that people read most get times and states in words.
func internalValue(r records.Record) string {
	switch v := r.Value.(type) {
	case nil:
		return ""
	case *records.OffsetCommitValue:
		return ordered("offset", v.Offset, "leaderEpoch", v.LeaderEpoch, "metadata", v.Metadata, "committed", millis(v.CommitTimestamp))
	case *records.GroupMetadataValue:
		members := []map[string]any{}
		for _, m := range v.Members {
			members = append(members, map[string]any{
				"member": m.MemberID, "instance": m.GroupInstanceID, "client": m.ClientID, "host": m.ClientHost, "assignment": assignment(m.Assignment),
			})
		}
		return ordered("protocolType", v.ProtocolType, "generation", v.Generation, "protocol", v.Protocol, "leader", v.Leader, "members", members)
	case *records.TransactionLogValue:
		topics := map[string][]int32{}
		for _, t := range v.TransactionPartitions {
			topics[t.Topic] = t.PartitionIDs
		}
		return ordered("state", kmsg.TransactionState(v.TransactionStatus).String(), "producerId", v.ProducerID,
			"producerEpoch", v.ProducerEpoch, "timeoutMs", v.TransactionTimeoutMs, "topics", topics,
			"started", millis(v.TransactionStartTimestampMs), "updated", millis(v.TransactionLastUpdateTimestampMs))
	}
	return records.JSON(r.Value, r.ValueVersion, shortNames)
}

func quote(s string) []byte {
	out, _ := json.Marshal(s) // a string can always be
	return out
}

// ordered writes fields in their order.
func ordered(pairs ...any) string {
	out := []byte{'{'}
	for i := 0; i+1 < len(pairs); i += 2 {
		if i > 0 {
			out = append(out, ',')
		}
		out = append(append(out, quote(pairs[i].(string))...), ':')
		text, err := json.Marshal(pairs[i+1])
		if err != nil {
			text = quote(err.Error())
		}
		out = append(out, text...)
	}
	return string(append(out, '}'))
}

// assignment is what a member of a classic group has: topics with their partitions, or
// bytes that only the members can read.
func assignment(b []byte) any {
	var a kmsg.ConsumerMemberAssignment
	if a.ReadFrom(b) != nil {
		return hex.EncodeToString(b)
	}
	topics := map[string][]int32{}
	for _, t := range a.Topics {
		topics[t.Topic] = t.Partitions
	}
	return topics
}

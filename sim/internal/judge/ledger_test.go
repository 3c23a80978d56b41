package judge

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/coordinator/records"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
)

// entry is a committed batch.
type entry struct {
	topic string
	batch []byte
}

var writer = Producer{ID: 7}

func coordinatorRecord(topic string, params protocol.BatchParams, key, value records.Message) entry {
	record := protocol.Record{Key: records.Encode(key)}
	if value != nil {
		record.Value = records.Encode(value)
	}
	return entry{topic, protocol.AppendBatch(nil, params, []protocol.Record{record})}
}

func transactionIs(status kmsg.TransactionState, topics ...string) entry {
	value := &records.TransactionLogValue{ProducerID: writer.ID, TransactionStatus: int8(status)}
	for _, topic := range topics {
		value.TransactionPartitions = append(value.TransactionPartitions, records.PartitionsSchema{Topic: topic, PartitionIDs: []int32{0}})
	}
	return coordinatorRecord(metadata.TransactionsTopic, protocol.BatchParams{}, &records.TransactionLogKey{TransactionalID: "x"}, value)
}

func TestLedger(t *testing.T) {
	transactional := protocol.BatchParams{Transactional: true, Producer: &protocol.Producer{ID: writer.ID}}
	ongoing, decided := transactionIs(kmsg.TransactionStateOngoing, "t"), transactionIs(kmsg.TransactionStatePrepareCommit, "t")
	complete := transactionIs(kmsg.TransactionStateCompleteCommit)
	data := entry{"t", protocol.AppendBatch(nil, transactional, []protocol.Record{{}})}
	marker := entry{"t", protocol.AppendControlBatch(nil, protocol.ControlParams{ProducerID: writer.ID, Type: protocol.ControlCommit})}
	offset := func(params protocol.BatchParams, value records.Message) entry {
		return coordinatorRecord(metadata.OffsetsTopic, params, &records.OffsetCommitKey{Group: "g", Topic: "t"}, value)
	}
	committed, pending := offset(protocol.BatchParams{}, &records.OffsetCommitValue{}), offset(transactional, &records.OffsetCommitValue{})
	expiresAt := func(ms int64) entry { return offset(protocol.BatchParams{BaseTimestamp: ms}, nil) }
	owner := func(member string) entry {
		return coordinatorRecord(metadata.OffsetsTopic, protocol.BatchParams{},
			&records.ConsumerGroupCurrentMemberAssignmentKey{GroupID: "g", MemberID: member},
			&records.ConsumerGroupCurrentMemberAssignmentValue{AssignedPartitions: []records.ConsumerCurrentTopicPartitions{{Partitions: []int32{0}}}})
	}
	for name, c := range map[string]struct {
		entries []entry
		finding string
	}{
		"a transaction":                {[]entry{ongoing, data, decided, marker, complete}, ""},
		"records before the partition": {[]entry{data}, "P26"},
		"a marker before the decision": {[]entry{ongoing, data, marker}, "rule 18"},
		"complete before the marker":   {[]entry{ongoing, data, decided, complete}, "P26"},
		"a decision that is changed":   {[]entry{ongoing, decided, transactionIs(kmsg.TransactionStatePrepareAbort, "t")}, "P21"},
		"an offset that expires":       {[]entry{committed, expiresAt(60_000)}, ""},
		"an offset that expires early": {[]entry{committed, expiresAt(59_999)}, "P24"},
		"an expiry in a transaction":   {[]entry{committed, transactionIs(kmsg.TransactionStateOngoing, metadata.OffsetsTopic), pending, expiresAt(60_000)}, "P24"},
		"one owner":                    {[]entry{owner("a"), owner("a")}, ""},
		"two owners":                   {[]entry{owner("a"), owner("b")}, "P25"},
	} {
		l := NewLedger(time.Minute)
		for i, e := range c.entries {
			err := l.Enter(protocol.TopicPartition{Topic: e.topic}, e.batch)
			if due := i == len(c.entries)-1 && c.finding != ""; due != (err != nil) || due && !strings.HasPrefix(err.Error(), c.finding) {
				t.Errorf("%s, batch %d: %v", name, i, err)
			}
		}
	}
}

func TestLedgerWantsARecordForEachReport(t *testing.T) {
	l, fact := NewLedger(time.Minute), Decided(writer, true)
	if err := l.Reported(fact); err == nil || !strings.Contains(err.Error(), "producer 7 ends a transaction in epoch 0 with commit=true,") {
		t.Errorf("before the record: %v", err)
	}
	e := transactionIs(kmsg.TransactionStatePrepareCommit)
	if err := l.Enter(protocol.TopicPartition{Topic: e.topic}, e.batch); err != nil || l.Reported(fact) != nil || l.Reported(Decided(writer, false)) == nil {
		t.Errorf("after the record: %v, %v", err, l.Reported(fact))
	}
}

func TestLedgerKnowsWhichOffsetsAFetchMayGet(t *testing.T) {
	l, read := NewLedger(time.Minute), protocol.TopicPartition{Topic: "t"}
	commit := func(offset int64) {
		e := coordinatorRecord(metadata.OffsetsTopic, protocol.BatchParams{}, &records.OffsetCommitKey{Group: "g", Topic: "t"}, &records.OffsetCommitValue{Offset: offset})
		if err := l.Enter(protocol.TopicPartition{Topic: e.topic}, e.batch); err != nil {
			t.Fatal(err)
		}
	}
	first := l.FetchOffset("g", read)
	commit(1)
	commit(2)
	second := l.FetchOffset("g", read)
	commit(3)
	for offset, permitted := range map[int64]bool{-1: false, 1: false, 2: true, 3: true} {
		if first(offset) != nil || (second(offset) == nil) != permitted {
			t.Errorf("offset %d: %v, and %v", offset, first(offset), second(offset))
		}
	}
}

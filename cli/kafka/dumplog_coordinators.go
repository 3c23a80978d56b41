package kafka

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/coordinator/records"
	"github.com/gregor-broker/gregor/protocol"
)

// coordinatorTopics are the internal topics by the options that decode them.
var coordinatorTopics = map[string]records.Topic{
	"offsets-decoder": records.Groups, "transaction-log-decoder": records.Transactions, "share-group-state-decoder": records.ShareStates,
}

// transactionStates are in the order of their numbers in the transaction log.
var transactionStates = []string{"Empty", "Ongoing", "PrepareCommit", "PrepareAbort", "CompleteCommit", "CompleteAbort", "Dead", "PrepareEpochFence"}

func coordinatorDecoder(topic records.Topic) recordDecoder {
	return func(raw protocol.Record, offset int64) (string, error) {
		r, err := topic.Decode(raw.Key, raw.Value)
		if errors.Is(err, records.ErrUnknownType) {
			return fmt.Sprintf(" key: Unknown record type %d at offset %d, skipping.", r.Type, offset), nil
		}
		if err != nil {
			return "", err
		}
		value := "<DELETE>"
		if r.Value != nil {
			value = fmt.Sprintf(`{"version":"%d","data":%s}`, r.ValueVersion, readableValue(r))
		}
		return fmt.Sprintf(` key: {"type":"%d","data":%s} payload: %s`, r.Type, records.JSON(r.Key, 0, nil), value), nil
	}
}

// readableValue names the state of a transaction, and unpacks what classic consumers tell each
// other. The replacements cannot match within a user's string, where quotes are escaped.
func readableValue(r records.Record) string {
	var pairs []string
	replace := func(field string, stored, readable any) {
		from, _ := json.Marshal(stored) // numbers, strings and bytes cannot fail
		to, _ := json.Marshal(readable)
		pairs = append(pairs, fmt.Sprintf("%q:%s", field, from), fmt.Sprintf("%q:%s", field, to))
	}
	switch v := r.Value.(type) {
	case *records.TransactionLogValue:
		if state := int(v.TransactionStatus); state >= 0 && state < len(transactionStates) {
			replace("transactionStatus", state, transactionStates[state])
		}
	case *records.GroupMetadataValue:
		if v.ProtocolType != "consumer" {
			break
		}
		for _, m := range v.Members {
			replace("subscription", m.Subscription, readableSubscription(m.Subscription))
			replace("assignment", m.Assignment, readableAssignment(m.Assignment))
		}
	}
	return strings.NewReplacer(pairs...).Replace(records.JSON(r.Value, r.ValueVersion, nil))
}

func readableSubscription(stored []byte) any {
	var s kmsg.ConsumerMemberMetadata
	if s.ReadFrom(stored) != nil || s.Version < 0 {
		return stored
	}
	owned := []object{}
	for _, t := range s.OwnedPartitions {
		owned = append(owned, object{"topic", t.Topic, "partitions", append([]int32{}, t.Partitions...)})
	}
	fields := object{"topics", append([]string{}, s.Topics...), "userData", s.UserData, "ownedPartitions", owned, "generationId", s.Generation, "rackId", s.Rack}
	// Version 0 has two fields, and each later one adds one.
	return fields[:min(2*(2+int(s.Version)), len(fields))]
}

func readableAssignment(stored []byte) any {
	var a kmsg.ConsumerMemberAssignment
	if a.ReadFrom(stored) != nil {
		return stored
	}
	assigned := []object{}
	for _, t := range a.Topics {
		assigned = append(assigned, object{"topic", t.Topic, "partitions", append([]int32{}, t.Partitions...)})
	}
	return object{"assignedPartitions", assigned, "userData", a.UserData}
}

package kraft

import (
	"bytes"
	"slices"

	"github.com/twmb/franz-go/pkg/kbin"

	"github.com/gregor-broker/gregor/protocol"
)

// The types of the records in a snapshot.
const (
	typeTopic       = 2
	typePartition   = 3
	typeConfig      = 4
	typeToken       = 10
	typeScram       = 11
	typeFeature     = 12
	typeQuota       = 14
	typeProducerIDs = 15
	typeACL         = 18

	snapshotHeader protocol.ControlType = 3
	snapshotFooter protocol.ControlType = 4
)

const snapshotEpoch = 1

// Snapshot returns a snapshot from which a new quorum of Apache Kafka starts, and the position for the file's name. Equal states give
// equal bytes. All records have version 0, which every release reads, so brokers, voters and ELRs are left out.
func (s *State) Snapshot() ([]byte, Position) {
	var file []byte
	var offset int64
	add := func(key, value []byte) {
		params := protocol.BatchParams{BaseOffset: offset, LeaderEpoch: snapshotEpoch, Control: key != nil}
		file = protocol.AppendBatch(file, params, []protocol.Record{{Key: key, Value: value}})
		offset++
	}
	add(controlKey(snapshotHeader), fields{}.int16(0).int64(0).end()) // a version and a timestamp
	// The metadata version must come first, and a topic before its partitions and settings.
	add(nil, begin(typeFeature).string(metadataVersion).int16(s.Features[metadataVersion]).end())
	for _, section := range [][]fields{s.featureRecords(), s.topicRecords(), s.configRecords(), s.clientRecords(), s.quotaRecords()} {
		slices.SortFunc(section, func(a, b fields) int { return bytes.Compare(a, b) })
		for _, record := range section {
			add(nil, record.end())
		}
	}
	add(controlKey(snapshotFooter), fields{}.int16(0).end())
	return file, Position{Epoch: snapshotEpoch, End: offset}
}

func (s *State) featureRecords() (records []fields) {
	for name, level := range s.Features {
		if name != metadataVersion && level > 0 {
			records = append(records, begin(typeFeature).string(name).int16(level))
		}
	}
	return records
}

func (s *State) topicRecords() (records []fields) {
	for _, t := range s.Topics {
		records = append(records, begin(typeTopic).string(t.Name).uuid(t.ID))
		for n, p := range t.Partitions {
			r := begin(typePartition).int32(n).uuid(t.ID).ids(p.Replicas).ids(p.ISR).ids(p.Removing).ids(p.Adding)
			records = append(records, r.int32(p.Leader).int32(p.LeaderEpoch).int32(p.PartitionEpoch))
		}
	}
	return records
}

func (s *State) configRecords() (records []fields) {
	for resource, configs := range s.Configs {
		for key, value := range configs {
			records = append(records, begin(typeConfig).int8(int8(resource.Type)).string(resource.Name).string(key).string(value))
		}
	}
	return records
}

func (s *State) clientRecords() (records []fields) {
	if s.NextProducerID > 0 {
		const noBroker = -1
		records = append(records, begin(typeProducerIDs).int32(noBroker).int64(noBroker).int64(s.NextProducerID))
	}
	for id, c := range s.Scram {
		r := begin(typeScram).string(id.User).int8(int8(id.Mechanism))
		records = append(records, r.bytes(c.Salt).bytes(c.StoredKey).bytes(c.ServerKey).int32(c.Iterations))
	}
	for _, t := range s.Tokens {
		r := begin(typeToken).string(t.Owner).string(t.Requester).count(len(t.Renewers))
		for _, renewer := range t.Renewers {
			r = r.string(renewer)
		}
		records = append(records, r.int64(t.Issued).int64(t.Most).int64(t.Expires).string(t.ID))
	}
	for id, a := range s.ACLs {
		r := begin(typeACL).uuid(id).int8(int8(a.Type)).string(a.Name).int8(int8(a.Pattern))
		records = append(records, r.string(a.Principal).string(a.Host).int8(int8(a.Operation)).int8(int8(a.Permission)))
	}
	return records
}

func (s *State) quotaRecords() (records []fields) {
	const notRemoved = 0
	for entity, values := range s.Quotas {
		parts := entity.Parts()
		for key, value := range values {
			r := begin(typeQuota).count(len(parts))
			for _, part := range parts {
				r = r.string(part.Type).nullableString(part.Name).end()
			}
			records = append(records, r.string(key).float64(value).int8(notRemoved))
		}
	}
	return records
}

// fields is a record that is being encoded.
type fields []byte

func begin(recordType byte) fields { return fields{frameVersion, recordType, 0} }

func controlKey(t protocol.ControlType) fields { return fields{}.int16(0).int16(int16(t)) }

func (f fields) int8(n int8) fields              { return kbin.AppendInt8(f, n) }
func (f fields) int16(n int16) fields            { return kbin.AppendInt16(f, n) }
func (f fields) int32(n int32) fields            { return kbin.AppendInt32(f, n) }
func (f fields) int64(n int64) fields            { return kbin.AppendInt64(f, n) }
func (f fields) float64(n float64) fields        { return kbin.AppendFloat64(f, n) }
func (f fields) uuid(id [16]byte) fields         { return kbin.AppendUuid(f, id) }
func (f fields) string(s string) fields          { return kbin.AppendCompactString(f, s) }
func (f fields) nullableString(s *string) fields { return kbin.AppendCompactNullableString(f, s) }
func (f fields) bytes(b []byte) fields           { return kbin.AppendCompactBytes(f, b) }
func (f fields) count(n int) fields              { return kbin.AppendCompactArrayLen(f, n) }

// end ends a structure that has no tagged fields.
func (f fields) end() fields { return append(f, 0) }

func (f fields) ids(ids []int32) fields {
	f = f.count(len(ids))
	for _, id := range ids {
		f = f.int32(id)
	}
	return f
}

package kraft

import (
	"bytes"
	"fmt"
	"math"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
)

// frameVersion is the one form of records that Kafka has written since 3.0.
const frameVersion = 1

// recordType says how a record is read, and up to which version.
type recordType struct {
	name   string
	newest int16
	read   func(r *reader, s *State)
}

// recordTypes are the records of Kafka 3.3 to 4.4, by type.
var recordTypes = map[uint32]recordType{
	0:  {"RegisterBrokerRecord", 4, (*reader).registerBroker},
	1:  {"UnregisterBrokerRecord", 0, (*reader).unregisterBroker},
	2:  {"TopicRecord", 0, (*reader).topic},
	3:  {"PartitionRecord", 2, (*reader).partition},
	4:  {"ConfigRecord", 0, (*reader).config},
	5:  {"PartitionChangeRecord", 2, (*reader).partitionChange},
	7:  {"FenceBrokerRecord", 0, (*reader).fencing},
	8:  {"UnfenceBrokerRecord", 0, (*reader).fencing},
	9:  {"RemoveTopicRecord", 0, (*reader).removeTopic},
	10: {"DelegationTokenRecord", 0, (*reader).token},
	11: {"UserScramCredentialRecord", 0, (*reader).scram},
	12: {"FeatureLevelRecord", 0, (*reader).feature},
	14: {"ClientQuotaRecord", 0, (*reader).quota},
	15: {"ProducerIdsRecord", 0, (*reader).producerIDs},
	17: {"BrokerRegistrationChangeRecord", 3, (*reader).registrationChange},
	18: {"AccessControlEntryRecord", 0, (*reader).acl},
	19: {"RemoveAccessControlEntryRecord", 0, (*reader).removeACL},
	20: {"NoOpRecord", 0, func(*reader, *State) {}},
	21: {"ZkMigrationStateRecord", 0, func(r *reader, s *State) { s.Migration = r.Int8() }},
	22: {"RemoveUserScramCredentialRecord", 0, (*reader).removeScram},
	23: {"BeginTransactionRecord", 0, func(*reader, *State) {}},
	24: {"EndTransactionRecord", 0, func(*reader, *State) {}},
	25: {"AbortTransactionRecord", 0, func(*reader, *State) {}},
	26: {"RemoveDelegationTokenRecord", 0, func(r *reader, s *State) { delete(s.Tokens, r.Str("")) }},
	27: {"RegisterControllerRecord", 0, (*reader).registerController},
	28: {"ClearElrRecord", 0, (*reader).clearELR},
	29: {"UnregisterControllerRecord", 0, func(r *reader, _ *State) { r.Int32() }},
}

// The records that hold others together: what is between the first two happens at the second, or not at all.
const (
	beginTransaction = 23
	endTransaction   = 24
	abortTransaction = 25
)

// UnknownRecordError says that a record was written by a Kafka that is newer than what is known here.
type UnknownRecordError struct {
	// Type is the number of the record's type, Name its name where it is known.
	Type uint32
	Name string
	// Version is that of the record.
	Version uint32
}

func (e *UnknownRecordError) Error() string {
	if e.Name == "" {
		return fmt.Sprintf("metadata record of type %d, which is not known", e.Type)
	}
	return fmt.Sprintf("%s of version %d, which is not known", e.Name, e.Version)
}

// reader reads the fields of one record. After the first failure everything reads as zero.
type reader struct {
	protocol.WireReader
	version int16
	// ended tells that the tagged fields were read, which come last.
	ended bool
	// problem is why a record that can be read cannot be.
	problem error
}

// open reads what every record begins with.
func open(value []byte) (r reader, kind uint32, err error) {
	r.WireReader = protocol.NewWireReader(value, true)
	frame, kind, version := r.Uvarint(), r.Uvarint(), r.Uvarint()
	if r.Failed() {
		return r, 0, errTorn
	}
	if frame != frameVersion {
		return r, 0, fmt.Errorf("frame version %d, which is not known", frame)
	}
	t, known := recordTypes[kind]
	if !known || version > uint32(t.newest) {
		return r, 0, &UnknownRecordError{kind, t.name, version}
	}
	r.version = int16(version)
	return r, kind, nil
}

// fail keeps the first problem.
func (r *reader) fail(format string, args ...any) {
	if r.problem == nil && !r.Failed() {
		r.problem = fmt.Errorf(format, args...)
	}
}

func (r *reader) ids() []int32 { return readIDs(&r.WireReader) }

func readIDs(w *protocol.WireReader) []int32 {
	ids := make([]int32, w.NullableCount(4))
	for i := range ids {
		ids[i] = w.Int32()
	}
	return ids
}

func (r *reader) skipUUIDs() { r.Skip(16 * r.NullableCount(16)) }

// tags reads the tagged fields that a record ends with. read is given those that are known; the others are skipped.
func (r *reader) tags(read func(tag uint32, w *protocol.WireReader)) {
	r.ended = true
	for n := r.TagCount(); n > 0 && !r.Failed(); n-- {
		tag, body := r.Tag()
		read(tag, &body)
		r.Require(!body.Failed())
	}
}

// securityProtocols are Kafka's numbers of them.
var securityProtocols = []string{"PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"}

func (r *reader) endpoints() []metadata.Endpoint {
	endpoints := make([]metadata.Endpoint, r.Count(7))
	for i := range endpoints {
		e := metadata.Endpoint{Listener: r.Str(""), Host: r.Str(""), Port: int32(uint16(r.Int16()))}
		if p := r.Int16(); p >= 0 && int(p) < len(securityProtocols) {
			e.Security = securityProtocols[p]
		}
		r.SkipTags()
		endpoints[i] = e
	}
	return endpoints
}

func (r *reader) skipFeatures() {
	for range r.Count(6) {
		r.Str("")
		r.Skip(4)
		r.SkipTags()
	}
}

func (r *reader) registerBroker(s *State) {
	b := Broker{ID: r.Int32()}
	if r.version >= 2 {
		r.Int8() // whether it came from ZooKeeper
	}
	r.UUID()
	b.Epoch, b.Endpoints = r.Int64(), r.endpoints()
	r.skipFeatures()
	b.Rack, _ = r.NullableStr("")
	r.Int8() // fenced
	if r.version >= 1 {
		r.Int8() // in controlled shutdown
	}
	if b.ID < 0 {
		r.fail("broker %d", b.ID)
	}
	if !r.Failed() && r.problem == nil {
		s.Brokers[b.ID] = b
	}
}

func (r *reader) unregisterBroker(s *State) {
	id := r.Int32()
	r.Int64()
	delete(s.Brokers, id)
}

// fencing and the next say which brokers are up, which nobody is any more.
func (r *reader) fencing(*State) { r.Skip(4 + 8) }

func (r *reader) registrationChange(*State) { r.Skip(4 + 8) }

func (r *reader) registerController(*State) {
	r.Int32()
	r.UUID()
	r.Int8()
	r.endpoints()
	r.skipFeatures()
}

func (r *reader) topic(s *State) {
	t := &Topic{Name: r.Str(""), ID: r.UUID(), Partitions: map[int32]*metadata.Partition{}}
	if !r.Failed() {
		s.Topics[t.ID] = t
	}
}

func (r *reader) removeTopic(s *State) {
	id := r.UUID()
	if t := s.Topics[id]; t != nil {
		delete(s.Configs, metadata.ConfigResource{Type: metadata.ConfigTopic, Name: t.Name})
		delete(s.Topics, id)
	}
}

func (r *reader) partition(s *State) {
	n, topic := r.Int32(), r.UUID()
	p := &metadata.Partition{Replicas: r.ids(), ISR: r.ids(), Removing: r.ids(), Adding: r.ids(), Leader: r.Int32()}
	p.LeaderEpoch, p.PartitionEpoch = r.Int32(), r.Int32()
	if r.version >= 1 {
		r.skipUUIDs() // the log directories
	}
	r.tags(func(tag uint32, w *protocol.WireReader) {
		switch tag {
		case 0:
			p.Recovering = w.Int8() != 0
		case 1:
			p.ELR = readIDs(w)
		case 2:
			p.LastKnownELR = readIDs(w)
		}
	})
	t := s.Topics[topic]
	switch {
	case r.Failed():
	case t == nil || n < 0:
		r.fail("partition %d of topic %s, which is not there", n, metadata.FormatID(topic))
	default:
		t.Partitions[n] = p
	}
}

// noLeaderChange stands where a change leaves the leader.
const noLeaderChange = -2

func (r *reader) partitionChange(s *State) {
	n, topic := r.Int32(), r.UUID()
	var old *metadata.Partition
	if t := s.Topics[topic]; t != nil {
		old = t.Partitions[n]
	}
	if old == nil {
		r.fail("a change of partition %d of topic %s, which is not there", n, metadata.FormatID(topic))
		old = &metadata.Partition{}
	}
	p, leader := *old, int32(noLeaderChange)
	r.tags(func(tag uint32, w *protocol.WireReader) {
		switch tag {
		case 0:
			p.ISR = readIDs(w)
		case 1:
			leader = w.Int32()
		case 2:
			p.Replicas = readIDs(w)
		case 3:
			p.Removing = readIDs(w)
		case 4:
			p.Adding = readIDs(w)
		case 5:
			if recovery := w.Int8(); recovery >= 0 {
				p.Recovering = recovery != 0
			}
		case 6:
			p.ELR = readIDs(w)
		case 7:
			p.LastKnownELR = readIDs(w)
		}
	})
	if leader != noLeaderChange {
		p.Leader = leader
		p.LeaderEpoch++
	}
	p.PartitionEpoch++
	if !r.Failed() && r.problem == nil {
		s.Topics[topic].Partitions[n] = &p
	}
}

func (r *reader) clearELR(s *State) {
	name := r.Str("")
	for _, t := range s.Topics {
		if name != "" && name != t.Name {
			continue
		}
		for n, p := range t.Partitions {
			if len(p.ELR)+len(p.LastKnownELR) > 0 {
				next := *p
				next.ELR, next.LastKnownELR = nil, nil
				next.PartitionEpoch++
				t.Partitions[n] = &next
			}
		}
	}
}

func (r *reader) config(s *State) {
	resource := metadata.ConfigResource{Type: metadata.ConfigType(r.Int8()), Name: r.Str("")}
	key := r.Str("")
	value, null := r.NullableStr("")
	configs := s.Configs[resource]
	switch {
	case r.Failed():
	case !null && configs == nil:
		s.Configs[resource] = map[string]string{key: value}
	case !null:
		configs[key] = value
	default:
		if delete(configs, key); len(configs) == 0 {
			delete(s.Configs, resource)
		}
	}
}

func (r *reader) feature(s *State) {
	name, level := r.Str(""), r.Int16()
	if s.Features[name] = level; level == 0 || r.Failed() {
		delete(s.Features, name)
	}
}

func (r *reader) producerIDs(s *State) {
	r.Skip(4 + 8)
	if next := r.Int64(); !r.Failed() {
		s.NextProducerID = next
	}
}

func (r *reader) quota(s *State) {
	var entity metadata.QuotaEntity
	for range r.Count(3) {
		kind := r.Str("")
		name, null := r.NullableStr("")
		r.SkipTags()
		part := entity.Part(kind)
		if part == nil {
			r.fail("a quota for %q, which is not known", kind)
			continue
		}
		*part = metadata.QuotaName{Given: true, Default: null, Name: name}
	}
	key, value, remove := r.Str(""), math.Float64frombits(uint64(r.Int64())), r.Int8() != 0
	if math.IsNaN(value) || math.IsInf(value, 0) {
		r.fail("a quota of %v", value)
	}
	values := s.Quotas[entity]
	switch {
	case r.Failed() || r.problem != nil:
	case !remove && values == nil:
		s.Quotas[entity] = map[string]float64{key: value}
	case !remove:
		values[key] = value
	default:
		if delete(values, key); len(values) == 0 {
			delete(s.Quotas, entity)
		}
	}
}

func (r *reader) scram(s *State) {
	id := metadata.ScramID{User: r.Str(""), Mechanism: metadata.ScramMechanism(r.Int8())}
	c := metadata.ScramCredential{
		Salt: bytes.Clone(r.Bytes()), StoredKey: bytes.Clone(r.Bytes()), ServerKey: bytes.Clone(r.Bytes()), Iterations: r.Int32(),
	}
	if id.Mechanism.String() == "" {
		r.fail("a credential of mechanism %d, which is not known", id.Mechanism)
	}
	if !r.Failed() && r.problem == nil {
		s.Scram[id] = c
	}
}

func (r *reader) removeScram(s *State) {
	delete(s.Scram, metadata.ScramID{User: r.Str(""), Mechanism: metadata.ScramMechanism(r.Int8())})
}

func (r *reader) acl(s *State) {
	id := r.UUID()
	var a metadata.ACL
	a.Type, a.Name, a.Pattern = metadata.ACLResourceType(r.Int8()), r.Str(""), metadata.ACLPattern(r.Int8())
	a.Principal, a.Host = r.Str(""), r.Str("")
	a.Operation, a.Permission = metadata.ACLOperation(r.Int8()), metadata.ACLPermission(r.Int8())
	if !r.Failed() {
		s.ACLs[id] = a
	}
}

func (r *reader) removeACL(s *State) { delete(s.ACLs, r.UUID()) }

func (r *reader) token(s *State) {
	t := &metadata.Token{Owner: r.Str(""), Requester: r.Str("")}
	for range r.Count(1) {
		t.Renewers = append(t.Renewers, r.Str(""))
	}
	t.Issued, t.Most, t.Expires = r.Int64(), r.Int64(), r.Int64()
	if t.ID = r.Str(""); !r.Failed() {
		s.Tokens[t.ID] = t
	}
}

package kraft

import (
	"bytes"
	"encoding/binary"
	"errors"
	"reflect"
	"strings"
	"testing"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
)

// written writes records in Kafka's form.
type written []byte

func record(kind, version byte) written { return written{frameVersion, kind, version} }

func (w written) raw(b ...byte) written { return append(w, b...) }
func (w written) int16(n int16) written { return binary.BigEndian.AppendUint16(w, uint16(n)) }
func (w written) int32(n int32) written { return binary.BigEndian.AppendUint32(w, uint32(n)) }
func (w written) int64(n int64) written { return binary.BigEndian.AppendUint64(w, uint64(n)) }
func (w written) str(s string) written  { return append(append(w, byte(len(s)+1)), s...) }
func (w written) id(id byte) written    { return append(w, make([]byte, 15)...).raw(id) }
func (w written) ids(ids ...int32) written {
	w = append(w, byte(len(ids)+1))
	for _, id := range ids {
		w = w.int32(id)
	}
	return w
}

// tagged appends tagged fields, which are given in the order of their tags.
func (w written) tagged(fields ...written) written {
	w = append(w, byte(len(fields)))
	for _, f := range fields {
		w = append(append(w, f[0], byte(len(f)-1)), f[1:]...)
	}
	return w
}

func batch(offset int64, epoch int32, values ...written) []byte {
	records := make([]protocol.Record, 0, len(values))
	for i, v := range values {
		records = append(records, protocol.Record{OffsetDelta: int32(i), Value: v})
	}
	return protocol.AppendBatch(nil, protocol.BatchParams{BaseOffset: offset, LeaderEpoch: epoch, BaseTimestamp: 1}, records)
}

func topicRecord(name string, id byte) written { return record(2, 0).str(name).id(id).tagged() }

func partitionRecord(topic byte, n int32) written {
	return record(3, 2).int32(n).id(topic).ids(1, 2, 3).ids(1, 2).ids().ids().int32(1).int32(5).int32(7).raw(1).tagged(written{2}.ids(3))
}

func read(t *testing.T, log []byte) *State {
	t.Helper()
	s := NewState()
	if err := s.ReadLog(bytes.NewReader(log)); err != nil {
		t.Fatal(err)
	}
	return s
}

func TestPartitionsChange(t *testing.T) {
	s := read(t, batch(0, 3,
		topicRecord("orders", 1), partitionRecord(1, 0),
		record(5, 2).int32(0).id(1).tagged(written{0}.ids(2), written{1}.int32(2), written{6}.ids(1)),
		record(5, 0).int32(0).id(1).tagged(written{3}.ids(1)),
	))
	got := s.Topics[metadata.ID{15: 1}].Partitions[0]
	want := &metadata.Partition{
		Leader: 2, LeaderEpoch: 6, PartitionEpoch: 9, Replicas: []int32{1, 2, 3}, ISR: []int32{2}, ELR: []int32{1}, LastKnownELR: []int32{3},
		Adding: []int32{}, Removing: []int32{1},
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("%+v, want %+v", got, want)
	}
	if want := (Position{3, 4}); s.Position != want {
		t.Errorf("position %v, want %v", s.Position, want)
	}
}

func TestRemovedTopicTakesItsConfigs(t *testing.T) {
	config := func(name, key, value string) written {
		return record(4, 0).raw(2).str(name).str(key).str(value).tagged()
	}
	s := read(t, batch(0, 0, topicRecord("a", 1), config("a", "retention.ms", "1"), topicRecord("b", 2), config("b", "retention.ms", "2"),
		record(9, 0).id(1).tagged(), record(4, 0).raw(2).str("b").str("retention.ms").raw(0).tagged()))
	if len(s.Topics) != 1 || len(s.Configs) != 0 {
		t.Errorf("%d topics, configs %v", len(s.Topics), s.Configs)
	}
}

// Records of a transaction count when it ends, which is in another batch.
func TestTransactions(t *testing.T) {
	begin, end, abort := record(23, 0).tagged(), record(24, 0).tagged(), record(25, 0).tagged()
	log := batch(0, 0, begin, topicRecord("a", 1))
	log = append(log, batch(2, 0, topicRecord("b", 2), end, begin, topicRecord("c", 3), abort, topicRecord("d", 4), begin, topicRecord("e", 5))...)
	s := read(t, log)
	var names []string
	for _, id := range []byte{1, 2, 3, 4, 5} {
		if topic := s.Topics[metadata.ID{15: id}]; topic != nil {
			names = append(names, topic.Name)
		}
	}
	if got := strings.Join(names, ""); got != "abd" {
		t.Errorf("topics %s, want abd", got)
	}
}

func TestUnknownRecords(t *testing.T) {
	for want, value := range map[string]written{
		"offset 0: metadata record of type 99, which is not known":                                   record(99, 0),
		"offset 0: TopicRecord of version 1, which is not known":                                     record(2, 1),
		"offset 0: frame version 2, which is not known":                                              {2, 2, 0},
		"offset 0: TopicRecord: a metadata record ends early":                                        record(2, 0).str("a"),
		"offset 0: PartitionRecord: partition 0 of topic AAAAAAAAAAAAAAAAAAAAAQ, which is not there": partitionRecord(1, 0),
	} {
		if err := NewState().ReadLog(bytes.NewReader(batch(0, 0, value))); err == nil || err.Error() != want {
			t.Errorf("%v, want %s", err, want)
		}
	}
	var unknown *UnknownRecordError
	if err := NewState().ReadLog(bytes.NewReader(batch(0, 0, record(99, 0)))); !errors.As(err, &unknown) {
		t.Errorf("%v is not an UnknownRecordError", err)
	}
}

func TestReadLog(t *testing.T) {
	first, second := batch(0, 1, topicRecord("a", 1)), batch(1, 2, topicRecord("b", 2))
	t.Run("torn", func(t *testing.T) {
		for cut := 1; cut < len(second); cut++ {
			s, torn := NewState(), (*TornError)(nil)
			err := s.ReadLog(bytes.NewReader(append(bytes.Clone(first), second[:cut]...)))
			if !errors.As(err, &torn) || torn.At != int64(len(first)) || s.Position != (Position{1, 1}) {
				t.Fatalf("cut to %d bytes: %v, %v", cut, err, s.Position)
			}
		}
	})
	t.Run("behind a snapshot", func(t *testing.T) {
		s := NewState()
		if err := s.ReadSnapshot(bytes.NewReader(first), Position{1, 1}); err != nil {
			t.Fatal(err)
		}
		if err := s.ReadLog(bytes.NewReader(append(bytes.Clone(first), second...))); err != nil || len(s.Topics) != 2 {
			t.Errorf("%v, %d topics", err, len(s.Topics))
		}
	})
	t.Run("with a gap", func(t *testing.T) {
		if err := NewState().ReadLog(bytes.NewReader(second)); err == nil || err.Error() != "offsets 0 to 0 are missing" {
			t.Error(err)
		}
	})
}

func TestInheritance(t *testing.T) {
	s := read(t, batch(0, 0, topicRecord("a", 1), partitionRecord(1, 1)))
	if _, err := s.Inheritance(); err == nil {
		t.Error("a topic without its first partition was taken")
	}
}

// FuzzRecord: whatever a record holds, it is taken or refused, and what was taken can be handed on.
func FuzzRecord(f *testing.F) {
	for _, v := range []written{
		topicRecord("orders", 1), partitionRecord(1, 0), record(5, 2).int32(0).id(1).tagged(written{0}.ids(2), written{1}.int32(2)),
		record(4, 0).raw(2).str("orders").str("retention.ms").str("1").tagged(), record(12, 0).str("metadata.version").int16(7).tagged(),
		record(14, 0).raw(2).str("user").str("alice").tagged().str("request_percentage").int64(0).raw(0).tagged(),
		record(14, 0).raw(2).str("ip").raw(0).tagged().str("connection_creation_rate").int64(0x7ff0000000000000).raw(0).tagged(),
		record(0, 0).int32(-1).id(2).int64(7).raw(1).raw(1).raw(0, 0).tagged(),
		record(11, 0).str("alice").raw(1).str("salt").str("stored").str("server").int32(4096).tagged(), record(15, 0).int32(1).int64(2).int64(3000).tagged(),
		record(0, 4).int32(1).raw(0).id(2).int64(7).raw(2).str("PLAIN").str("host").int16(9092).int16(0).tagged().raw(1).str("rack").raw(1, 0).tagged(),
		record(18, 0).id(1).raw(2).str("orders").raw(3).str("User:a").str("*").raw(3, 3).tagged(), record(28, 0).str("").tagged(),
	} {
		f.Add([]byte(v))
	}
	f.Fuzz(func(t *testing.T, value []byte) {
		s := NewState()
		if err := s.ReadLog(bytes.NewReader(batch(0, 0, topicRecord("orders", 1), partitionRecord(1, 0)))); err != nil {
			t.Fatal(err)
		}
		if s.take(value) != nil {
			return
		}
		h, err := s.Inheritance()
		if err != nil {
			return
		}
		if _, err := h.Ops(1); err != nil {
			t.Error(err)
		}
	})
}

// FuzzLog reads any bytes as a log.
func FuzzLog(f *testing.F) {
	f.Add(append(batch(0, 1, topicRecord("a", 1)), batch(1, 2, partitionRecord(1, 0))...))
	f.Fuzz(func(_ *testing.T, log []byte) { _ = NewState().ReadLog(bytes.NewReader(log)) })
}

package kraft

import (
	"bytes"
	"reflect"
	"testing"

	"github.com/gregor-broker/gregor/metadata"
)

func TestSnapshotIsReadAsWritten(t *testing.T) {
	s := NewState()
	s.Features = map[string]int16{metadataVersion: 33, "group.version": 1, "share.version": 2}
	s.NextProducerID = 7000
	for i, name := range []string{"a", "b", "c", "ü"} {
		id := metadata.ID{byte(i + 1)}
		p := &metadata.Partition{Replicas: []int32{3, 1}, ISR: []int32{1}, Adding: []int32{}, Removing: []int32{}, Leader: -1, LeaderEpoch: 9}
		s.Topics[id] = &Topic{Name: name, ID: id, Partitions: map[int32]*metadata.Partition{0: p, 1: p}}
		s.Configs[metadata.ConfigResource{Type: metadata.ConfigTopic, Name: name}] = map[string]string{"retention.ms": "-1", "cleanup.policy": ""}
		s.Scram[metadata.ScramID{User: name, Mechanism: 1}] = metadata.ScramCredential{Salt: []byte{1}, StoredKey: []byte{2}, ServerKey: []byte{3}, Iterations: 4096}
		s.Tokens[name] = &metadata.Token{ID: name, Owner: "User:o", Requester: "User:q", Renewers: []string{"User:r"}, Issued: 1, Expires: 2, Most: 3}
		var acl metadata.ACL
		acl.Type, acl.Name, acl.Pattern, acl.Principal, acl.Host, acl.Operation, acl.Permission = 2, name, 4, "User:u", "*", 5, 3
		s.ACLs[id] = acl
		var entity metadata.QuotaEntity
		*entity.Part("user") = metadata.QuotaName{Given: true, Name: name}
		*entity.Part("client-id") = metadata.QuotaName{Given: true, Default: true}
		s.Quotas[entity] = map[string]float64{"producer_byte_rate": 5, "request_percentage": 0.5}
	}
	file, at := s.Snapshot()
	got := NewState()
	if err := got.ReadSnapshot(bytes.NewReader(file), at); err != nil {
		t.Fatal(err)
	}
	if s.Position = at; !reflect.DeepEqual(got, s) {
		t.Errorf("read %+v, wrote %+v", got, s)
	}
	if again, _ := got.Snapshot(); !bytes.Equal(again, file) {
		t.Error("an equal state has another snapshot")
	}
}

package follow

import (
	"testing"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
)

func TestStraysKeepTheirOwnHeaders(t *testing.T) {
	values := []string{"first", "second", "third"}
	var records []protocol.Record
	for i, value := range values {
		records = append(records, protocol.Record{OffsetDelta: int32(i), Headers: []protocol.RecordHeader{{Key: []byte("trace"), Value: []byte(value)}}})
	}
	var s search
	if err := s.take("orders", metadata.PartitionID{}, protocol.AppendBatch(nil, protocol.BatchParams{}, records)); err != nil {
		t.Fatal(err)
	}
	for i, want := range values {
		if got := s.batches[0].records[i].Headers[0].Value; string(got) != want {
			t.Errorf("record %d has the header %q, not %q", i, got, want)
		}
	}
}

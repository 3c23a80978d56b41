package judge

import (
	"testing"

	"github.com/gregor-broker/gregor/protocol"
)

// keyBatch has one record with the key k. A producer id above 0 makes it transactional.
func keyBatch(offset, producer int64, value []byte) protocol.Batch {
	params := protocol.BatchParams{BaseOffset: offset, Transactional: producer > 0}
	if producer > 0 {
		params.Producer = &protocol.Producer{ID: producer}
	}
	return protocol.AppendBatch(nil, params, []protocol.Record{{Key: []byte("k"), Value: value}})
}

func replay(t *testing.T, batches ...protocol.Batch) *Replica {
	t.Helper()
	r, err := Replay(batches, 0, true)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func TestReplicasAgreeHoweverFarCompactionHasCome(t *testing.T) {
	value, tombstone, aborted := keyBatch(0, 0, []byte("v")), keyBatch(1, 0, nil), keyBatch(2, 7, []byte("w"))
	marker := protocol.AppendControlBatch(nil, protocol.ControlParams{BaseOffset: 3, ProducerID: 7, Type: protocol.ControlAbort})
	whole := replay(t, value, tombstone, aborted, marker)
	if err := whole.SameKeys(replay(t, marker), 0); err != nil || len(whole.Open) > 0 || !whole.Aborted[2] {
		t.Errorf("got %v, with the open transactions %v and the outcomes %v", err, whole.Open, whole.Aborted)
	}
	if whole.SameKeys(replay(t, value, marker), 0) == nil {
		t.Error("a replica that missed the tombstone agrees")
	}
	if open := replay(t, aborted).Open; open[7] != 2 {
		t.Errorf("a replica that missed the marker has the open transactions %v", open)
	}
	if whole.SameBatches(replay(t, marker), 0) == nil || whole.SameBatches(replay(t, marker), 3) != nil {
		t.Error("the bytes must differ from offset 0 on, and be the same from offset 3 on")
	}
	if _, err := Replay([]protocol.Batch{value, aborted}, 0, false); err == nil {
		t.Error("a log that is not compacted may have a gap")
	}
}

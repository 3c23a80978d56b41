package reconcile

import (
	"testing"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/remote"
	"github.com/gregor-broker/gregor/tests/kit/tiertest"
)

func TestEvidenceComesFromTheDiskOnly(t *testing.T) {
	b := tiertest.New(t, tiertest.Options{})
	p := b.Partition(0)
	p.Fill(30, 10)
	p.Offload(20)
	batches := 0
	whole, err := readBack(p.Partition, 30, func(protocol.Batch) { batches++ }, func() bool { return false })
	if gets := b.Bucket.Count(remote.OpGet); err != nil || !whole || batches != 10 || gets > 0 {
		t.Errorf("%d batches, whole %v, %d requests to the bucket, %v", batches, whole, gets, err)
	}
}

func TestPiecesStaySmallWhereRecordsGetLarger(t *testing.T) {
	p := tiertest.New(t, tiertest.Options{}).Partition(0)
	p.Fill(100, 180<<10)
	p.Fill(300, 10)
	batches, piece, largest := 0, 0, 0
	whole, err := readBack(p.Partition, p.End(), func(b protocol.Batch) { batches, piece = batches+1, piece+len(b) }, func() bool {
		largest, piece = max(largest, piece), 0
		return false
	})
	if err != nil || !whole || batches != 400 || largest > 4<<20 {
		t.Errorf("%d batches in pieces of up to %d bytes, whole %v, %v", batches, largest, whole, err)
	}
}

package reconcile

import (
	"testing"

	"github.com/gregor-broker/gregor/internal/tests/tiertest"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/remote"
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

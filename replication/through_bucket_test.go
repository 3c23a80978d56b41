package replication

import (
	"testing"
	"time"
)

func TestTheBrokersOwnWriteIsUrgentUntilItIsCommitted(t *testing.T) {
	p := ledBy1(t, 1, 2)
	p.bucketDelay.Store(int64(time.Second))
	l := p.leadership.Load()
	if produce(t, p, 3); !l.urgent() {
		t.Error("the records wait for the bucket")
	}
	if mustFollow(t, p, 2, 3); l.urgent() {
		t.Error("later records bypass the bucket too")
	}
}

package replication

import (
	"runtime"
	"sync"
	"testing"

	"github.com/gregor-broker/gregor/protocol"
)

// The previous leader may have committed the marker, so a new leader must list no last stable offset before that marker, not even
// while its high watermark is being raised.
func TestNewLeaderListsNoOlderLastStableOffset(t *testing.T) {
	p := ledBy1(t, 1, 2)
	for i := range int32(2000) {
		if _, err := p.Append(transactional(9, i, 1), AppendOptions{Acks: -1}); err != nil {
			t.Fatal(err)
		}
		endTxn(t, p, 9, protocol.ControlCommit)
		mustAssign(t, p, 1, i+2, 1, 2)
		end := p.Snapshot().LogEnd
		var follower sync.WaitGroup
		follower.Go(func() {
			p.role.RLock()
			defer p.role.RUnlock()
			p.mu.Lock()
			defer p.mu.Unlock()
			p.moved(end)
		})
		for attempts := 1; ; attempts++ {
			if got, err := p.ListOffset(TimestampLatest, ListOptions{ReplicaID: -1, CurrentLeaderEpoch: -1, Isolation: 1}); err == nil {
				if got.Offset != end {
					t.Fatalf("listed %d, and the marker is at %d", got.Offset, end-1)
				}
				break
			}
			if attempts%1000 == 0 { // the machine may have only one free core
				runtime.Gosched()
			}
		}
		follower.Wait()
	}
}

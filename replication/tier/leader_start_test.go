package tier

import (
	"context"
	"testing"
	"time"

	"github.com/gregor-broker/gregor/metadata"
)

// A replica's high watermark is below the key's start if the replica lagged, or if a crash has left it with an old checkpoint.
func TestANewLeaderStartsWhereItsKeyDoes(t *testing.T) {
	withCopier(t, "", tieredTopic, func(t *testing.T, l *copyLab) {
		l.produce(8)
		l.wait(2 * time.Second)
		l.elect(metadata.NoLeader)
		l.log().SetHighWatermark(0)
		key := l.key()
		key.Start, key.End, key.Epoch = 5, 5, l.log().EpochAt(4)
		l.setKey(key)
		l.elect(1)

		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		deleted, err := l.p.DeleteRecords(5)
		l.must(err)
		if low, err := deleted.Wait(ctx); low != 5 || err != nil {
			t.Errorf("a repeated DeleteRecords: %d, %v", low, err)
		}
		l.configure("remote.storage.enable=false")
		l.wait(time.Minute)
		if start := l.p.Snapshot().LogStart; start != 5 {
			t.Errorf("without tiered storage, the log starts at %d", start)
		}
	})
}

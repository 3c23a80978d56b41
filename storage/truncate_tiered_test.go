package storage

import (
	"testing"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/logconfig"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// A follower truncates all of its local records. The producer's earlier batches are in the bucket, and may still be sent again.
func TestTieredLogKeepsItsProducersWhenItsDiskIsTruncated(t *testing.T) {
	cfg := logconfig.Default()
	cfg.SegmentBytes, cfg.Remote = 100, RemoteConfig{Tiered: true, LocalRetentionMs: -1, LocalRetentionBytes: -1}
	m, l := openCompact(t, vfs.NewMem(), "/data", cfg, CleanerConfig{})
	send := func(sequence int32) AppendResult {
		params := protocol.BatchParams{BaseTimestamp: stoppedClock().UnixMilli(), Producer: &protocol.Producer{ID: 7, BaseSequence: sequence}}
		checked, err := l.Check(protocol.AppendBatch(nil, params, []protocol.Record{{Value: []byte("v")}}), AppendOptions{Origin: Client})
		must(t, err)
		res, err := l.AppendChecked(checked, 0)
		must(t, err)
		return res
	}
	for sequence := range int32(3) {
		send(sequence)
	}
	m.AwaitIdle()
	l.SetCopied(Copied{End: 2, Tiered: true})
	l.SetHighWatermark(2)
	must(t, l.SetLogStartOffset(2))
	must(t, l.TruncateTo(2))
	if res := send(1); !res.Duplicate || res.FirstOffset != 1 {
		t.Errorf("the retry of a batch in the bucket: %+v", res)
	}
}

package storage

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/logconfig"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// appendTxnRecord appends one record to the transaction of a producer, and returns its offset.
func appendTxnRecord(t *testing.T, l *Log, producer int64) int64 {
	t.Helper()
	b := protocol.AppendBatch(nil, protocol.BatchParams{
		BaseTimestamp: stoppedClock().UnixMilli(), Transactional: true, Producer: &protocol.Producer{ID: producer, BaseSequence: -1},
	}, []protocol.Record{{Key: []byte("k"), Value: []byte("v")}})
	res, err := l.AppendAsLeader(b, AppendOptions{Origin: Coordinator, Version: 9})
	must(t, err)
	return res.FirstOffset
}

// appendMarker ends the transaction of a producer, and returns the offset of the marker.
func appendMarker(t *testing.T, l *Log, producer int64, commit bool) int64 {
	t.Helper()
	params := protocol.ControlParams{TimestampMs: stoppedClock().UnixMilli(), ProducerID: producer, Type: protocol.ControlAbort}
	if commit {
		params.Type = protocol.ControlCommit
	}
	res, err := l.AppendAsLeader(protocol.AppendControlBatch(nil, params), AppendOptions{Origin: Coordinator})
	must(t, err)
	return res.FirstOffset
}

// TestTransactionsAgainstAPlainList compares the last stable offset and the aborted transactions of a read with a walk over all
// transactions, while the high watermark lags and truncations bring aborts into segments that had none.
func TestTransactionsAgainstAPlainList(t *testing.T) {
	type txn struct {
		producer, first, marker int64 // marker is -1 while it is open
		aborted                 bool
	}
	for seed := range uint64(10) {
		rng := rand.New(rand.NewPCG(seed, 0))
		cfg := logconfig.Default()
		cfg.SegmentBytes = 300
		_, l := openCompact(t, vfs.NewMem(), "/d", cfg, CleanerConfig{})
		var txns []txn
		for range 400 {
			producer := rng.Int64N(4)
			open := slices.IndexFunc(txns, func(x txn) bool { return x.producer == producer && x.marker < 0 })
			switch step := rng.IntN(40); {
			case step == 0:
				end := l.HighWatermark() + rng.Int64N(l.LogEndOffset()-l.HighWatermark()+1)
				must(t, l.TruncateTo(end))
				txns = slices.DeleteFunc(txns, func(x txn) bool { return x.first >= end })
				for i := range txns {
					if txns[i].marker >= end {
						txns[i].marker, txns[i].aborted = -1, false
					}
				}
				l.SetHighWatermark(end) // a producer snapshot does not know the transactions that ended
			case step < 3:
				l.SetHighWatermark(l.HighWatermark() + rng.Int64N(l.LogEndOffset()-l.HighWatermark()+1))
			case open < 0:
				txns = append(txns, txn{producer: producer, first: appendTxnRecord(t, l, producer), marker: -1})
			default:
				txns[open].aborted = rng.IntN(8) == 0
				txns[open].marker = appendMarker(t, l, producer, !txns[open].aborted)
			}
			from := rng.Int64N(l.LogEndOffset() + 1)
			upTo := from + 1 + rng.Int64N(10)
			stable := l.HighWatermark()
			var want []AbortedTxn
			for _, x := range txns {
				if x.marker < 0 || x.marker >= l.HighWatermark() {
					stable = min(stable, x.first)
				}
				if x.aborted && x.marker >= from && x.first < upTo {
					want = append(want, AbortedTxn{x.producer, x.first})
				}
			}
			got, err := l.abortedAmong(*l.segs.Load(), from, upTo)
			must(t, err)
			slices.SortFunc(got, func(a, b AbortedTxn) int { return int(a.FirstOffset - b.FirstOffset) })
			if !slices.Equal(got, want) || l.LastStableOffset() != stable {
				t.Fatalf("seed %d: aborted in [%d, %d): %v, want %v; last stable offset %d, want %d", seed, from, upTo, got, want, l.LastStableOffset(), stable)
			}
		}
	}
}

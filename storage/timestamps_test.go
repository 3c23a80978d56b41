package storage

import (
	"fmt"
	"testing"
	"time"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/logconfig"
	"github.com/gregor-broker/gregor/storage/logfile"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// claiming is a batch of records of now and of one a year old before them, whose header claims another greatest timestamp.
func claiming(codec protocol.Codec, now time.Time, claim int64) protocol.Batch {
	const year = 365 * 24 * 3600 * 1000
	b := protocol.Batch(protocol.AppendBatch(nil, protocol.BatchParams{Codec: codec, BaseTimestamp: now.UnixMilli() - year}, []protocol.Record{
		{Value: []byte("old")}, {OffsetDelta: 1, TimestampDelta: year, Value: []byte("new")}, {OffsetDelta: 2, TimestampDelta: year, Value: []byte("newer")},
	}))
	put64(35, claim)(b)
	b.ResetCRC()
	return b
}

// claims are greatest timestamps that clients have been seen to write, and some that nobody should.
func claims(now time.Time) map[string]int64 {
	ms := now.UnixMilli()
	return map[string]int64{
		"none": -1, "zero": 0, "the first record's": ms - 365*24*3600*1000, "an hour ago": ms - 3600_000,
		"the year 2100": 4102444800000, "true": ms,
	}
}

// TestClaimedTimestampsAreCorrected: retention, seeks by time and the greatest timestamp rest on what the records say,
// whatever the header of a batch claimed, and the batch goes to readers with its CRC right.
func TestClaimedTimestampsAreCorrected(t *testing.T) {
	now := stoppedClock()
	for codec := protocol.None; codec <= protocol.Zstd; codec++ {
		for name, claim := range claims(now) {
			t.Run(fmt.Sprint(codec, " ", name), func(t *testing.T) {
				cfg := logconfig.Default()
				cfg.RetentionMs = 60_000
				_, l := openCompact(t, vfs.NewMem(), "/d", cfg, CleanerConfig{})
				res, err := l.AppendAsLeader(claiming(codec, now, claim), AppendOptions{Version: 9, Now: now})
				if err != nil || res.MaxTimestamp != now.UnixMilli() {
					t.Fatalf("%+v, %v", res, err)
				}
				l.SetHighWatermark(3)
				retain(t, l, now.Add(30*time.Second))
				if start := l.LogStartOffset(); start != 0 {
					t.Fatalf("records of 30 s ago are gone: the log starts at %d", start)
				}
				if at, ok, err := l.OffsetForTimestamp(now.UnixMilli()-1000, 3); !ok || at.Offset != 1 || err != nil {
					t.Errorf("a second ago is at %+v, %v, %v", at, ok, err)
				}
				if at, ok, err := l.MaxTimestampOffset(); !ok || at.Offset != 1 || at.Timestamp != now.UnixMilli() || err != nil {
					t.Errorf("the greatest timestamp is at %+v, %v, %v", at, ok, err)
				}
				if b := storedBatch(t, l); !b.ValidCRC() || b.MaxTimestamp() != now.UnixMilli() {
					t.Errorf("stored with %d, CRC valid: %v", b.MaxTimestamp(), b.ValidCRC())
				}
				retain(t, l, now.Add(2*time.Minute))
				if start := l.LogStartOffset(); start != 3 {
					t.Errorf("after retention.ms the log starts at %d", start)
				}
			})
		}
	}
}

// storedBatch is the first batch of a log, as it is on the disk.
func storedBatch(t *testing.T, l *Log) protocol.Batch {
	t.Helper()
	h, err := (*l.segs.Load())[0].acquire()
	if err != nil {
		t.Fatal(err)
	}
	defer h.Release()
	r := logfile.NewHeaderReader(h.File, l.Size())
	defer r.Free()
	header, _, err := r.Header(0)
	must(t, err)
	b, err := logfile.ReadBatch(h.File, 0, header)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func retain(t *testing.T, l *Log, now time.Time) {
	t.Helper()
	if _, err := l.applyRetention(now); err != nil {
		t.Fatal(err)
	}
}

package storage

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/vfs"
)

func TestFirstGap(t *testing.T) {
	batch := func(base int64, lastDelta int32, deltas ...int32) []byte {
		var records []protocol.Record
		for _, d := range deltas {
			records = append(records, protocol.Record{OffsetDelta: d})
		}
		return protocol.AppendBatch(nil, protocol.BatchParams{BaseOffset: base, LastOffsetDelta: lastDelta}, records)
	}
	for name, c := range map[string]struct {
		records []byte
		gap     int64
	}{
		"nothing":         {nil, -1},
		"complete":        {slices.Concat(batch(5, 1, 0, 1), batch(7, 0, 0)), -1},
		"cut off":         {slices.Concat(batch(5, 1, 0, 1), batch(9, 0, 0)[:30]), -1},
		"in front":        {batch(6, 0, 0), 5},
		"between batches": {slices.Concat(batch(5, 1, 0, 1), batch(8, 0, 0)), 7},
		"within a batch":  {slices.Concat(batch(5, 0, 0), batch(6, 2, 0, 2)), 6},
		"an empty batch":  {batch(5, 0), 5},
	} {
		if gap, found := FirstGap(c.records, 5); found != (c.gap >= 0) || found && gap != c.gap {
			t.Errorf("%s: %d, %v", name, gap, found)
		}
	}
}

func TestAgeOfEnd(t *testing.T) {
	const day = 24 * time.Hour
	now := stoppedClock()
	for name, c := range map[string]struct {
		written time.Time
		asked   time.Duration
		want    bool
	}{
		"young":                      {now, day - 2*time.Hour, false},
		"old, ahead and just copied": {now.Add(-day + 50*time.Minute), 0, true},
		"old":                        {now, day + time.Hour, true},
		"old, and copied just now":   {now.Add(-2 * day), 0, true},
		"a timestamp in the future":  {now.Add(10 * day), day + time.Hour, true},
		"a record without timestamp": {time.UnixMilli(-1), 0, true},
	} {
		_, l := openCompact(t, vfs.NewMem(), "/d", compactConfig(1<<20), CleanerConfig{})
		if _, hasRecords := l.AgeOfEndMs(now, 0); hasRecords {
			t.Error("an empty log has records")
		}
		_, err := l.AppendAsFollower(oneRecord("k", "v", c.written.UnixMilli()), 0)
		must(t, err)
		age, _ := l.AgeOfEndMs(now.Add(c.asked), time.Hour.Milliseconds())
		if olderThanADay := age >= day.Milliseconds(); olderThanADay != c.want {
			t.Errorf("%s: %d ms", name, age)
		}
	}
}

// A producer snapshot among compacted segments may have a transaction as open whose records and marker are gone since.
func TestTruncationAmongCompactedSegmentsReopensNoTransaction(t *testing.T) {
	disk := vfs.NewMem()
	m, l := openCompact(t, disk, "/d", compactConfig(430), CleanerConfig{})
	write := func(batch []byte) {
		res, err := l.AppendAsLeader(batch, AppendOptions{Origin: Coordinator})
		must(t, err)
		l.SetHighWatermark(res.LastOffset + 1)
	}
	now, written := stoppedClock(), 0
	fill := func(records int) { // with keys that stay, so that no two segments become one
		for range records {
			written++
			write(oneRecord(fmt.Sprint(written), strings.Repeat("v", 150), now.UnixMilli()))
		}
	}
	inTransaction := func(id int64, sequence int32) {
		params := protocol.BatchParams{BaseTimestamp: now.UnixMilli(), Transactional: true, Producer: &protocol.Producer{ID: id, BaseSequence: sequence}}
		write(protocol.AppendBatch(nil, params, []protocol.Record{{Key: []byte("k"), Value: []byte("v")}}))
	}
	abort := func(id int64) {
		write(protocol.AppendControlBatch(nil, protocol.ControlParams{TimestampMs: now.UnixMilli(), ProducerID: id, Type: protocol.ControlAbort}))
	}
	inTransaction(7, 0)
	fill(3)
	abort(7)
	cut := l.LogEndOffset()
	write(oneRecord("in the segment of the marker", "v", now.UnixMilli()))
	fill(3)
	inTransaction(7, 1) // so that the first batch is not the producer's last one
	abort(7)
	for range 4 {
		fill(2)
		now = now.Add(48 * time.Hour)
		m.AwaitIdle()
		m.Clean(now)
	}
	must(t, l.TruncateTo(cut))
	restarted, err := openStopped(Options{FS: disk.KillClone(), Dirs: []string{"/d"}, NodeID: 1}) // a start does not know the topic's policy
	must(t, err)
	for name, l := range map[string]*Log{"after the truncation": l, "after a kill": restarted.Log(l.tp)} {
		end := l.LogEndOffset()
		l.SetHighWatermark(end)
		if stable := l.LastStableOffset(); stable != end {
			t.Errorf("%s: the last stable offset is %d, and the log ends at %d", name, stable, end)
		}
	}
	must(t, restarted.Close(t.Context()))
}

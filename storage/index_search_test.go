package storage

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/index"
	"github.com/gregor-broker/gregor/storage/logconfig"
	"github.com/gregor-broker/gregor/storage/logfile"
	"github.com/gregor-broker/gregor/storage/vfs"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// The damage comes while the broker runs, so no check at a start or at the first use can have seen it.
func TestDamagedIndexGivesNoWrongRecord(t *testing.T) {
	for _, how := range []string{"flip", "empty"} {
		for _, suffix := range []string{format.OffsetsSuffix, format.TimesSuffix} {
			for i, which := range []string{"sealed", "active"} {
				t.Run(fmt.Sprint(how, " ", which, suffix), func(t *testing.T) {
					rebuilds := int32(0)
					for seed := range testutil.Size[uint64](8, 20) {
						r, disk := newRig(seed), vfs.NewMem()
						r.cfg.SegmentBytes, r.cfg.RetentionBytes = 8000, -1
						must(t, r.open(disk))
						for r.l.Size() < 14_000 {
							r.now = r.now.Add(time.Second)
							must(t, r.append())
						}
						r.m.AwaitIdle()
						s := (*r.l.segs.Load())[i]
						spoilFile(disk, s.name(suffix), how, r.rng)
						must(t, r.model.compare(r.l))
						must(t, r.truncate())
						must(t, r.append())
						must(t, r.model.compare(r.l))
						r.m.Tick(r.now.Add(time.Minute))
						if s.rebuilt.Load() {
							t.Errorf("seed %d: the rebuilt indexes are still only in memory", seed)
						}
						rebuilds += s.rebuilds.Load()
					}
					if rebuilds == 0 {
						t.Error("no damage was noticed")
					}
				})
			}
		}
	}
}

func TestIndexesOfTheActiveSegmentLeaveTheHeap(t *testing.T) {
	cfg := logconfig.Default()
	cfg.IndexIntervalBytes = 1
	disk := vfs.NewMem()
	m, l := openCompact(t, disk, "d", cfg, CleanerConfig{})
	for ts := range int64(20_000) {
		must(t, second(l.AppendAsLeader(oneRecord("k", "v", ts), AppendOptions{Version: 9})))
		m.AwaitIdle()
	}
	_, recovered := openCompact(t, disk.KillClone(), "d", cfg, CleanerConfig{})
	for _, s := range []*segment{l.active, recovered.active} {
		if held, all := s.offsets.Held()+s.times.Held(), s.offsets.Size()+s.times.Size(); held > 20_000 || all < 390_000 {
			t.Errorf("%d of %d bytes are in memory", held, all)
		}
	}
}

// magicAt is the position of the magic byte in a batch.
const magicAt = 16

// stoppedWithSealedSegment leaves a strict log whose first segment has a record for each of 1,000 milliseconds, a day before r.now.
// The records at the offsets late have the first timestamp instead.
func stoppedWithSealedSegment(t *testing.T, late ...int64) (r *crashRig, sealed *segment, firstMs int64) {
	t.Helper()
	r = newCrashRig(1)
	r.cfg, firstMs = logconfig.Default(), r.now.AddDate(0, 0, -1).UnixMilli()
	r.cfg.IndexIntervalBytes, r.cfg.SegmentMs, r.cfg.StrictSinceMs = 1, 999, 1
	must(t, r.open(r.faulty))
	for i := range int64(1001) {
		if slices.Contains(late, i) {
			i = 0
		}
		must(t, second(r.l.AppendAsLeader(oneRecord("k", "v", firstMs+i), AppendOptions{Version: 9})))
	}
	r.l.SetHighWatermark(1001)
	must(t, r.m.Close(t.Context()))
	return r, (*r.l.segs.Load())[0], firstMs
}

func TestShortenedTimeIndexHidesAndDeletesNoRecord(t *testing.T) {
	r, sealed, firstMs := stoppedWithSealedSegment(t)
	f, err := r.mem.Open(sealed.times.Path)
	must(t, err)
	must(t, errors.Join(f.Truncate(100*index.TimeEntrySize), f.Close(), r.open(r.faulty)))
	retain(t, r.l, time.UnixMilli(firstMs+500+r.cfg.RetentionMs))
	if found, _, err := r.l.OffsetForTimestamp(firstMs+500, 1001); err != nil || found.Offset != 500 || r.l.LogStartOffset() != 0 {
		t.Errorf("the log starts at %d, and the lookup gives %+v, %v", r.l.LogStartOffset(), found, err)
	}
}

func TestShortenedTimeIndexDeletesNoRecordBeforeALateEvent(t *testing.T) {
	r, sealed, firstMs := stoppedWithSealedSegment(t, 999)
	f, err := r.mem.Open(sealed.times.Path)
	must(t, err)
	must(t, errors.Join(f.Truncate(100*index.TimeEntrySize), f.Close(), r.open(r.faulty)))
	for _, c := range []struct{ expired, start int64 }{{500, 0}, {1000, 1000}} {
		if retain(t, r.l, time.UnixMilli(firstMs+c.expired+r.cfg.RetentionMs)); r.l.LogStartOffset() != c.start {
			t.Errorf("with %d expired records, the log starts at %d", c.expired, r.l.LogStartOffset())
		}
	}
}

func TestChecksOfTheTimeIndexReadOnlyTheTail(t *testing.T) {
	for _, offsetIndex := range []bool{true, false} {
		r, sealed, firstMs := stoppedWithSealedSegment(t, 999)
		disk := &meteredDisk{FS: r.mem}
		must(t, r.open(disk))
		if offsetIndex {
			retain(t, r.l, time.UnixMilli(firstMs+1000+r.cfg.RetentionMs))
		} else {
			must(t, errors.Join(r.mem.Remove(sealed.offsets.Path), third(r.l.OffsetForTimestamp(firstMs+1000, 1001))))
		}
		if n := disk.bytes.Load(); n > logfile.HeaderWindow {
			t.Errorf("offset index %t: %d bytes were read", offsetIndex, n)
		}
	}
}

func TestRemovedIndexesAreWrittenAgainWithoutReadCommitted(t *testing.T) {
	r, sealed, firstMs := stoppedWithSealedSegment(t)
	removeIndexes(t, r.mem, r.l.path)
	must(t, r.open(r.faulty))
	must(t, third(r.l.OffsetForTimestamp(firstMs+500, 1001)))
	reads := logReads(r.faulty)
	r.m.Tick(r.now.Add(time.Minute))
	if n := reads(); n > 0 {
		t.Errorf("%d more reads of a segment without markers", n)
	}
	must(t, errors.Join(second(r.mem.Stat(sealed.offsets.Path)), second(r.mem.Stat(sealed.times.Path))))
}

func TestDamagedSegmentIsScannedOnce(t *testing.T) {
	r, sealed, _ := stoppedWithSealedSegment(t)
	spoilByte(t, r.mem, sealed.name(format.LogSuffix), sealed.size.Load()/2+magicAt)
	disk := &meteredDisk{FS: r.mem}
	must(t, r.open(disk))
	for range 2 {
		disk.bytes.Store(0)
		if _, err := r.l.Read(500, 1000, 1001, true); !errors.Is(err, kerr.CorruptMessage) {
			t.Fatal(err)
		}
	}
	if n := disk.bytes.Load(); n > 2*logfile.HeaderWindow {
		t.Errorf("the second fetch reads %d bytes", n)
	}
}

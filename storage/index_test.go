package storage

import (
	"strings"
	"testing"
	"time"

	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/index"
	"github.com/gregor-broker/gregor/storage/logconfig"
	"github.com/gregor-broker/gregor/storage/logdir"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// TestCleanStartTrustsSegments: after a clean stop nothing but the end of the last segment is read, also where its index is
// empty because it has one large record, or is not there. A wrong byte in an old segment is for those who read it.
func TestCleanStartTrustsSegments(t *testing.T) {
	for name, c := range map[string]struct {
		size, records int
		lose          string // index of the last segment that somebody removed
	}{
		"small records": {900, 40, ""}, "large records": {9 << 20, 3, ""},
		"no offset index": {900, 40, format.OffsetsSuffix}, "no time index": {900, 40, format.TimesSuffix},
	} {
		t.Run(name, func(t *testing.T) {
			mem := vfs.NewMem()
			disk := vfs.NewFaulty(mem, nil)
			cfg := logconfig.Default()
			cfg.SegmentBytes, cfg.MaxMessageBytes = int64(10*c.size), 10<<20
			if c.size > 1<<20 {
				cfg.SegmentBytes = 10 << 20 // each in a segment of its own
			}
			m, l := openCompact(t, disk, "d", cfg, CleanerConfig{})
			for range c.records {
				if _, err := l.AppendAsLeader(oneRecord("k", strings.Repeat("x", c.size), stoppedClock().UnixMilli()), AppendOptions{Version: 9}); err != nil {
					t.Fatal(err)
				}
			}
			m.AwaitIdle()
			segs := *l.segs.Load()
			if err := m.Close(t.Context()); err != nil {
				t.Fatal(err)
			}
			spoilByte(t, mem, segs[0].name(format.LogSuffix), 500)
			if c.lose != "" {
				if err := mem.Remove(segs[len(segs)-1].name(c.lose)); err != nil {
					t.Fatal(err)
				}
			}
			if _, err := logdir.ReadForeign(mem, "d", false); err != nil {
				t.Errorf("an import says %v", err)
			}
			reads := logReads(disk)
			_, l = openCompact(t, disk, "d", cfg, CleanerConfig{})
			if n := reads(); n > 2 {
				t.Errorf("the start reads %d times from segments", n)
			}
			if end := l.LogEndOffset(); end != int64(c.records) {
				t.Errorf("%d of %d records are left", end, c.records)
			}
			s, err := l.Read(segs[1].base, 1000, int64(c.records), true)
			if err != nil {
				t.Error(err)
			}
			s.Release()
		})
	}
}

// spoilByte changes a byte of a file.
func spoilByte(t *testing.T, fs vfs.FS, name string, pos int64) {
	t.Helper()
	f, err := fs.Open(name)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	b := make([]byte, 1)
	if _, err := f.ReadAt(b, pos); err != nil {
		t.Fatal(err)
	}
	b[0] ^= 1
	if _, err := f.WriteAt(b, pos); err != nil {
		t.Fatal(err)
	}
}

// logReads counts how often segments are read from now on.
func logReads(disk *vfs.Faulty) (count func() int) {
	n := 0
	disk.SetRule(func(op vfs.Op) *vfs.Fault {
		if op.Kind == vfs.OpRead && strings.HasSuffix(op.Name, format.LogSuffix) {
			n++
		}
		return nil
	})
	return func() int {
		disk.SetRule(nil)
		return n
	}
}

// TestSealedSegmentsWithEmptyIndexes: what is right to be empty is not made anew each time that a segment is opened.
func TestSealedSegmentsWithEmptyIndexes(t *testing.T) {
	for name, c := range map[string]struct {
		ts   int64
		size int
	}{"no timestamps": {-1, 9000}, "one large record": {1, 9 << 20}, "a small record and a large one": {1, 9<<20 + 1}} {
		t.Run(name, func(t *testing.T) {
			disk := vfs.NewFaulty(vfs.NewMem(), nil)
			cfg := logconfig.Default()
			cfg.SegmentBytes, cfg.MaxMessageBytes = 10<<20, 10<<20
			m, l := openCompact(t, disk, "d", cfg, CleanerConfig{})
			if c.size%2 == 1 {
				appendKeyed(t, l, []byte("k"), nil)
			}
			for len(*l.segs.Load()) == 1 {
				if _, err := l.AppendAsLeader(oneRecord("k", strings.Repeat("x", c.size), c.ts), AppendOptions{Version: 9}); err != nil {
					t.Fatal(err)
				}
			}
			m.AwaitIdle()
			if err := l.Flush(); err != nil {
				t.Fatal(err)
			}
			for range 2 {
				(*l.segs.Load())[0].unload()
				reads := logReads(disk)
				s, err := l.Read(0, 1000, l.LogEndOffset(), true)
				if err != nil {
					t.Fatal(err)
				}
				s.Release()
				if n := reads(); n > 4 {
					t.Errorf("%d reads of the segment for one batch", n)
				}
			}
		})
	}
}

// TestLostIndexEntries: an index that is empty and should not be is made anew.
func TestLostIndexEntries(t *testing.T) {
	mem := vfs.NewMem()
	cfg := logconfig.Default()
	cfg.SegmentBytes = 9 << 20
	m, l := openCompact(t, mem, "d", cfg, CleanerConfig{})
	for i := range 10_000 {
		if _, err := l.AppendAsLeader(oneRecord("k", strings.Repeat("x", 1000), int64(1000+i)), AppendOptions{Version: 9}); err != nil {
			t.Fatal(err)
		}
	}
	m.AwaitIdle()
	first := (*l.segs.Load())[0]
	if err := m.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	for _, suffix := range []string{format.OffsetsSuffix, format.TimesSuffix} {
		f, err := mem.Open(first.name(suffix))
		if err == nil {
			err = f.Truncate(0)
		}
		if err != nil {
			t.Fatal(err)
		}
		f.Close()
	}
	_, l = openCompact(t, mem, "d", cfg, CleanerConfig{})
	if at, ok, err := l.OffsetForTimestamp(5000, 10_000); !ok || at.Offset != 4000 || err != nil {
		t.Errorf("%+v, %v, %v", at, ok, err)
	}
	s, err := l.Read(4000, 1000, 10_000, true)
	if err != nil {
		t.Fatal(err)
	}
	s.Release()
	if n := (*l.segs.Load())[0].offsets.Size(); n == 0 {
		t.Error("there is no offset index")
	}
}

// TestWithoutIndexFiles: somebody removes all indexes of a broker that was killed, or stopped. They are made anew, those of the
// aborted transactions among them, and written by the time that the broker stops.
func TestWithoutIndexFiles(t *testing.T) {
	for seed := range uint64(20) {
		r := newRig(seed)
		r.cfg.RetentionBytes = -1
		fs := vfs.NewMem()
		if err := r.open(fs); err != nil {
			t.Fatal(err)
		}
		for range 150 {
			if err := r.append(); err != nil {
				t.Fatal(err)
			}
		}
		r.m.AwaitIdle()
		if err := r.l.Flush(); err != nil { // so that recovery reads the last segment only
			t.Fatal(err)
		}
		r.m.Tick(r.now.Add(time.Hour)) // writes the checkpoints
		if killed := seed%2 == 0; killed {
			fs = fs.KillClone()
		} else if err := r.m.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
		removeIndexes(t, fs, r.l.path)
		for life := range 3 {
			if err := r.open(fs); err != nil {
				t.Fatal(err)
			}
			if life == 0 && seed%4 < 2 { // offset indexes are there again before anybody asks for transactions
				if _, err := readAll(r.l, 500); err != nil {
					t.Fatal(err)
				}
			} else if err := r.model.compare(r.l); err != nil {
				t.Fatalf("seed %d, life %d: %v", seed, life, err)
			}
			if err := r.m.Close(t.Context()); err != nil {
				t.Fatal(err)
			}
			fs = fs.CrashClone(seed)
		}
		if n := removeIndexes(t, fs, r.l.path); n < 2*r.l.Segments() {
			t.Errorf("seed %d: %d index files of %d segments", seed, n, r.l.Segments())
		}
	}
}

func removeIndexes(t *testing.T, fs vfs.FS, dir string) (n int) {
	t.Helper()
	files, err := fs.List(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range files {
		if _, suffix, _ := format.ParseFileName(f.Name); suffix == format.OffsetsSuffix || suffix == format.TimesSuffix || suffix == format.TxnSuffix {
			if err := fs.Remove(dir + "/" + f.Name); err != nil {
				t.Fatal(err)
			}
			n++
		}
	}
	if err := fs.SyncDir(dir); err != nil {
		t.Fatal(err)
	}
	return n
}

// TestEvictionMeetsTruncation: the cache chose a sealed segment to be closed, and a truncation makes it the active one before that
// is done.
func TestEvictionMeetsTruncation(t *testing.T) {
	cfg := logconfig.Default()
	cfg.SegmentBytes, cfg.IndexIntervalBytes = 2000, 100
	m, l := openCompact(t, vfs.NewMem(), "d", cfg, CleanerConfig{})
	add := func(ts int64) {
		t.Helper()
		if _, err := l.AppendAsLeader(oneRecord("k", strings.Repeat("x", 100), ts), AppendOptions{Version: 9}); err != nil {
			t.Fatal(err)
		}
	}
	for ts := range int64(30) {
		add(ts)
	}
	m.AwaitIdle()
	chosen := (*l.segs.Load())[0]
	if err := l.TruncateTo(5); err != nil {
		t.Fatal(err)
	}
	add(100)
	chosen.evict()
	for ts := range int64(30) {
		add(101 + ts)
	}
	m.AwaitIdle()
	if at, ok, err := l.OffsetForTimestamp(102, l.LogEndOffset()); !ok || at.Offset != 7 || err != nil {
		t.Errorf("the first record from 102 on is at %+v, %v, %v", at, ok, err)
	}
	if at, ok, err := l.MaxTimestampOffset(); !ok || at.Timestamp != 130 || err != nil {
		t.Errorf("the last record is %+v, %v, %v", at, ok, err)
	}
	if n := chosen.offsets.Size(); n < 5*index.OffsetEntrySize {
		t.Errorf("the offset index has %d bytes", n)
	}
}

package storage

import (
	"math"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/logconfig"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// meteredDisk counts the bytes that are read from and written to the files of segments.
type meteredDisk struct {
	vfs.FS
	bytes atomic.Int64
}

type meteredFile struct {
	vfs.File
	bytes *atomic.Int64
}

func (d *meteredDisk) metered(f vfs.File, err error) (vfs.File, error) {
	if err != nil || !strings.Contains(f.Name(), "/0000") {
		return f, err
	}
	return meteredFile{f, &d.bytes}, nil
}

func (d *meteredDisk) Open(name string) (vfs.File, error) { return d.metered(d.FS.Open(name)) }

func (d *meteredDisk) Create(name string) (vfs.File, error) { return d.metered(d.FS.Create(name)) }

func (d *meteredDisk) OpenOrCreate(name string) (vfs.File, error) {
	return d.metered(d.FS.OpenOrCreate(name))
}

func (f meteredFile) ReadAt(p []byte, off int64) (int, error) {
	f.bytes.Add(int64(len(p)))
	return f.File.ReadAt(p, off)
}

func (f meteredFile) WriteAt(p []byte, off int64) (int, error) {
	f.bytes.Add(int64(len(p)))
	return f.File.WriteAt(p, off)
}

// TestBytesDoNotGrowWithSegments: each operation reads and writes exactly as much if the segments are ten times as large.
func TestBytesDoNotGrowWithSegments(t *testing.T) {
	small, large := bytesOfOperations(t, 2048), bytesOfOperations(t, 20480)
	for name, n := range small {
		if t.Logf("%s: %d bytes", name, n); large[name] != n {
			t.Errorf("%s takes %d bytes at n and %d at 10 n", name, n, large[name])
		}
	}
}

// bytesOfOperations has a follower copy a sealed and an active segment of n old batches each, and 100 more batches after the periodic
// snapshot. Each operation is the first one after a kill.
func bytesOfOperations(t *testing.T, n int64) map[string]int64 {
	t.Helper()
	const tail = 100
	end, now, mem, r := 2*n+tail, stoppedClock(), vfs.NewMem(), newRig(1)
	r.now, r.cfg, r.thresholds = now, logconfig.Default(), defaultThresholds()
	r.cfg.IndexIntervalBytes, r.cfg.RetentionMs, r.thresholds.leastTailBytes = 1, -1, 1
	timeOf := func(offset int64) int64 { return 1e12 + offset + min(offset/n, 1)*r.cfg.SegmentMs }
	copyBatch := func(offset int64) {
		must(t, second(r.l.AppendAsFollower(protocol.AppendBatch(nil, protocol.BatchParams{
			Codec: protocol.Snappy, BaseOffset: offset, BaseTimestamp: timeOf(offset), Producer: &protocol.Producer{ID: 1, BaseSequence: int32(offset)},
		}, []protocol.Record{{Value: []byte("value")}}), 0)))
	}
	must(t, r.open(mem))
	for offset := range end {
		if offset == 2*n {
			r.l.SetHighWatermark(offset)
			r.m.Tick(now.Add(time.Minute))
		}
		copyBatch(offset)
	}
	expect := func(got, want int64) {
		t.Helper()
		if got != want {
			t.Errorf("offset %d, want %d", got, want)
		}
	}
	read := func(offset int64) Slice {
		s, err := r.l.Read(offset, 1000, math.MaxInt64, true)
		must(t, err)
		return s
	}
	lookUp := func(ts, want int64) {
		found, _, err := r.l.OffsetForTimestamp(ts, end)
		must(t, err)
		expect(found.Offset, want)
	}
	bytes := map[string]int64{}
	for name, operation := range map[string]func(){
		"append":                       func() { copyBatch(end) },
		"fetch from a sealed segment":  func() { s := read(n / 2); s.Release() },
		"fetch from an active segment": func() { s := read(n + n/2); s.Release() },
		"lookup by time":               func() { lookUp(timeOf(n/2), n/2) },
		"lookup after a purge":         func() { must(t, r.l.SetLogStartOffset(n/2)); lookUp(0, n/2) },
		"greatest timestamp":           func() { must(t, third(r.l.MaxTimestampOffset())) },
		"truncation":                   func() { must(t, r.l.TruncateTo(end-3)) },
		"retention": func() {
			cfg := r.cfg
			cfg.RetentionMs, cfg.StrictSinceMs = time.Hour.Milliseconds(), 1
			r.l.SetConfig(cfg)
			retain(t, r.l, now)
			expect(r.l.LogStartOffset(), n)
		},
		"truncation beside readers": func() {
			far, near := read(n+n/2), read(end-1)
			defer far.Release()
			near.Release()
			must(t, r.l.TruncateTo(end-3))
			data, err := far.AppendTo(nil)
			must(t, err)
			expect(protocol.Batch(data).BaseOffset(), n+n/2)
		},
	} {
		disk := &meteredDisk{FS: mem.KillClone()}
		must(t, r.open(disk))
		expect(r.l.LogEndOffset(), end)
		bytes["recovery"] = disk.bytes.Swap(0)
		operation()
		bytes[name] = disk.bytes.Load()
	}
	return bytes
}

package storage

import (
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/logconfig"
	"github.com/gregor-broker/gregor/storage/space"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// smallVolume is a volume of 4 MiB, whose default reserve is 1 MiB, with one log.
type smallVolume struct {
	t    *testing.T
	mem  *vfs.Mem
	disk *vfs.Faulty
	now  time.Time
	m    *Manager
	l    *Log
}

const smallCapacity, smallReserve = 4 << 20, 1 << 20

var smallLog = TopicPartition{Topic: "big"}

func newSmallVolume(t *testing.T, minFree int64) *smallVolume {
	v := &smallVolume{t: t, mem: vfs.NewMem(), now: stoppedClock()}
	v.mem.SetCapacity(smallCapacity)
	v.open(minFree)
	return v
}

func (v *smallVolume) open(minFree int64) {
	v.t.Helper()
	v.disk = vfs.NewFaulty(v.mem, nil)
	space.ReleaseReserves(v.disk, []string{"/d"})
	m, err := openStopped(Options{
		FS: v.disk, Dirs: []string{"/d"}, NodeID: 7, Now: func() time.Time { return v.now },
		Space: SpaceLimits{MinFreeBytes: minFree, HighPercent: 50},
	})
	must(v.t, err)
	v.t.Cleanup(func() { _ = m.Close(v.t.Context()) })
	must(v.t, m.StampBrokerEpoch(m.Stamp().BrokerEpoch+1))
	must(v.t, m.DirErr("/d"))
	v.m = m
	v.l, err = m.CreateLog(smallLog, TopicID{1}, logconfig.Default())
	must(v.t, err)
	m.started.Store(true) // as Start does; the test calls Tick in place of the background loop
	v.tick()
}

func (v *smallVolume) tick() {
	v.now = v.now.Add(time.Second)
	v.m.Tick(v.now)
}

func (v *smallVolume) append(origin Origin) error {
	record := protocol.Record{Key: fmt.Append(nil, v.l.LogEndOffset()/10), Value: make([]byte, 30_000)}
	b := protocol.AppendBatch(nil, protocol.BatchParams{BaseTimestamp: v.now.UnixMilli()}, []protocol.Record{record})
	_, err := v.l.AppendAsLeader(b, AppendOptions{Version: 9, Origin: origin})
	v.l.SetHighWatermark(v.l.LogEndOffset())
	return err
}

// fill appends until the log rejects a batch because the directory is full.
func (v *smallVolume) fill(origin Origin) {
	v.t.Helper()
	var err error
	for err == nil {
		err = v.append(origin)
	}
	var full *FullError
	if !errors.As(err, &full) || !errors.Is(err, kerr.KafkaStorageError) || !strings.Contains(err.Error(), "/d of broker 7 is full: delete") {
		v.t.Fatalf("the append failed with %v", err)
	}
	must(v.t, v.m.DirErr("/d"))
}

// exhaust lets another program take the last byte of the volume.
func (v *smallVolume) exhaust() {
	v.t.Helper()
	f, err := v.mem.OpenOrCreate("/other")
	must(v.t, err)
	defer f.Close()
	size, _ := f.Size()
	if _, err := f.WriteAt(make([]byte, v.usable()+1), size); !vfs.NoSpace(err) || v.usable() != 0 {
		v.t.Fatalf("%v, with %d bytes free", err, v.usable())
	}
}

func (v *smallVolume) usable() int64 {
	_, usable, _ := v.mem.Usage("/")
	return usable
}

func (v *smallVolume) readsAll() {
	v.t.Helper()
	s, err := v.l.Read(v.l.LogStartOffset(), smallCapacity, v.l.LogEndOffset(), true)
	must(v.t, err)
	defer s.Release()
	if int64(s.Len) != v.l.Size() || s.Len == 0 {
		v.t.Fatalf("read %d of %d bytes", s.Len, v.l.Size())
	}
}

func TestFullDirectoryAcceptsRecordsAfterADeletion(t *testing.T) {
	for name, free := range map[string]func(*smallVolume){
		"topic": func(v *smallVolume) {
			must(v.t, v.m.DeleteLog(smallLog))
			l, err := v.m.CreateLog(smallLog, TopicID{2}, logconfig.Default())
			must(v.t, err)
			v.l = l
		},
		"records": func(v *smallVolume) { must(v.t, v.l.SetLogStartOffset(v.l.LogEndOffset())) },
		"retention": func(v *smallVolume) {
			cfg := v.l.Config()
			cfg.RetentionMs = 1
			v.l.SetConfig(cfg)
		},
	} {
		t.Run(name, func(t *testing.T) {
			v := newSmallVolume(t, space.DefaultReserve)
			if s := v.m.Space("/d"); s.Full || s.High || s.ReserveBytes != smallReserve || s.FreeBytes <= v.usable() {
				t.Fatalf("an empty directory with its reserve file: %+v", s)
			}
			v.fill(Client)
			v.tick()
			if s := v.m.Space("/d"); !s.Full || !s.High || s.FreeBytes < smallReserve*3/4 || v.l.LogStartOffset() != 0 {
				t.Fatalf("%+v; the log starts at %d", s, v.l.LogStartOffset())
			}
			if warning := v.m.SpaceWarning(); !strings.Contains(warning, "/d of broker 7 is full") {
				t.Errorf("the warning is %q", warning)
			}
			v.readsAll()
			must(t, v.append(Coordinator))
			free(v)
			v.tick()
			must(t, v.append(Client))
		})
	}
}

func TestFullDirectoryStaysFullUntilTwiceTheReserveIsFree(t *testing.T) {
	v := newSmallVolume(t, space.DefaultReserve)
	v.fill(Client)
	for _, c := range []struct {
		added int64
		full  bool
	}{{smallReserve / 2, true}, {smallReserve * 2, false}} {
		v.m.SetSpaceLimits(SpaceLimits{MinFreeBytes: smallReserve})
		v.mem.SetCapacity(smallCapacity + c.added)
		if v.tick(); (v.append(Client) != nil) != c.full {
			t.Errorf("with %d more bytes: %+v", c.added, v.m.Space("/d"))
		}
	}
}

func TestStartWithNoFreeByte(t *testing.T) {
	for _, clean := range []bool{true, false} {
		t.Run(fmt.Sprint("clean=", clean), func(t *testing.T) {
			v := newSmallVolume(t, space.DefaultReserve)
			v.fill(Client)
			end := v.l.LogEndOffset()
			for range 5 { // the other program takes whatever the running broker releases
				v.exhaust()
				v.tick()
			}
			if clean {
				must(t, v.mem.Remove("/other"))
				must(t, v.m.Close(t.Context()))
			}
			v.mem = v.mem.KillClone()
			v.exhaust()
			v.open(space.DefaultReserve)
			if v.l.LogEndOffset() != end || v.l.Full() == nil {
				t.Fatalf("the log ends at %d, not %d: %+v", v.l.LogEndOffset(), end, v.m.Space("/d"))
			}
			v.readsAll()
		})
	}
}

func TestWriteWithoutSpaceIsRepeatedWithTheReserveFile(t *testing.T) {
	v := newSmallVolume(t, space.DefaultReserve)
	v.exhaust()
	must(t, v.append(Coordinator))
	if v.l.Full() == nil {
		t.Error("the directory is not full")
	}
}

// Without any reserve every kind of write meets ENOSPC: records, indexes of a rolled segment, snapshots and checkpoints.
func TestExhaustedVolumeLosesNothing(t *testing.T) {
	v := newSmallVolume(t, 0)
	cfg := v.l.Config()
	cfg.SegmentBytes = 1 << 20
	v.l.SetConfig(cfg)
	v.fill(Client)
	v.exhaust()
	end := v.l.LogEndOffset()
	v.now = v.now.Add(time.Hour)
	v.tick()
	if err := v.l.Flush(); !space.Lacking(err) || v.l.Err() != nil {
		t.Fatalf("flush: %v; the directory: %v", err, v.l.Err())
	}
	v.mem.SetCapacity(2 * smallCapacity)
	v.tick()
	must(t, v.append(Client))
	must(t, v.l.Flush())
	size := v.l.Size()
	v.mem = v.mem.CrashClone(1)
	v.open(0)
	if v.l.LogEndOffset() != end+1 || v.l.Size() != size {
		t.Errorf("the log ends at %d with %d bytes, want %d with %d", v.l.LogEndOffset(), v.l.Size(), end+1, size)
	}
}

func TestQuotaKeepsADirectoryFullForAWhile(t *testing.T) {
	v := newSmallVolume(t, 0)
	v.disk.SetRule(vfs.FailNth(0, vfs.Fault{Err: syscall.ENOSPC, Short: 9}, vfs.OpWrite))
	v.fill(Client)
	if v.tick(); v.l.Full() == nil {
		t.Error("the directory has space again at once")
	}
	v.now = v.now.Add(space.QuotaPause)
	v.tick()
	must(t, v.append(Client))
	v.readsAll()
}

func TestSyncWithoutSpaceFailsTheDirectory(t *testing.T) {
	v := newSmallVolume(t, 0)
	must(t, v.append(Client))
	v.disk.SetRule(vfs.FailNth(0, vfs.Fault{Err: syscall.ENOSPC}, vfs.OpSync))
	if err := v.l.Flush(); err == nil || v.l.Err() == nil {
		t.Errorf("flush: %v; the directory: %v", err, v.l.Err())
	}
}

func TestCleanerUsesOnlyHalfOfTheReserve(t *testing.T) {
	v := newSmallVolume(t, space.DefaultReserve)
	cfg := v.l.Config()
	cfg.SegmentBytes, cfg.Compact, cfg.Delete = 1<<20, true, false
	v.l.SetConfig(cfg)
	v.fill(Client)
	v.m.SetSpaceLimits(SpaceLimits{MinFreeBytes: 3 * smallReserve})
	if v.tick(); v.m.Clean(v.now) != 0 || v.l.Err() != nil {
		t.Fatalf("cleaned in the second half of the reserve; the directory: %v", v.l.Err())
	}
	v.m.SetSpaceLimits(SpaceLimits{MinFreeBytes: smallReserve})
	v.now = v.now.Add(retryNoSpace)
	if v.tick(); v.l.Full() == nil || v.m.Clean(v.now) == 0 {
		t.Fatalf("did not clean in the first half of the reserve: %+v", v.m.Space("/d"))
	}
	v.tick()
	must(t, v.append(Client))
}

// A segment that is being sent is cut by copying what stays.
func TestTruncationWaitsForReadersIfNoCopyFits(t *testing.T) {
	v := newSmallVolume(t, space.DefaultReserve)
	for v.l.Full() == nil {
		_, err := v.l.AppendAsLeader(testBatch(1, v.now.UnixMilli(), 30_000), AppendOptions{Version: 9})
		must(t, err)
	}
	end := v.l.LogEndOffset()
	sending, err := v.l.Read(0, smallCapacity, end, true)
	must(t, err)
	err = v.l.TruncateTo(end - 1)
	sending.Release()
	if !errors.Is(err, kerr.KafkaStorageError) || v.l.Err() != nil || v.l.LogEndOffset() != end {
		t.Fatalf("%v; the directory: %v; the log ends at %d of %d", err, v.l.Err(), v.l.LogEndOffset(), end)
	}
	must(t, v.l.TruncateTo(end-1))
	v.readsAll()
}

func TestTruncationWaitsForSpaceForItsCheckpoints(t *testing.T) {
	for name, cut := range map[string]func(*Log) error{
		"the tail":   func(l *Log) error { return l.TruncateTo(l.HighWatermark()) },
		"everything": func(l *Log) error { return l.TruncateFullyAndStartAt(0) },
	} {
		r := newCrashRig(1)
		r.cfg.RetentionMs, r.cfg.RetentionBytes = -1, -1
		must(t, r.open(r.faulty))
		must(t, r.replicate())
		r.l.SetHighWatermark(r.l.LogEndOffset())
		must(t, r.deleteRecords())
		must(t, r.replicate())
		must(t, r.l.Flush())
		must(t, r.m.checkpoint(r.l.dir, format.RecoveryPointFile))
		start, end := r.l.LogStartOffset(), r.l.LogEndOffset()
		r.faulty.SetRule(vfs.FailNth(0, vfs.Fault{Err: syscall.ENOSPC}, vfs.OpWrite))
		err := cut(r.l)
		if !errors.Is(err, kerr.KafkaStorageError) || r.l.Err() != nil || start == 0 || r.l.LogStartOffset() != start || r.l.LogEndOffset() != end {
			t.Fatalf("%s: %v; the directory: %v; the log has %d to %d, and had %d to %d",
				name, err, r.l.Err(), r.l.LogStartOffset(), r.l.LogEndOffset(), start, end)
		}
		if must(t, cut(r.l)); r.l.LogEndOffset() >= end {
			t.Errorf("%s: the log still ends at %d", name, end)
		}
	}
}

// The log cannot go back once its segments are gone, so the rest must need no space.
func TestLogIsEmptiedWithoutSpace(t *testing.T) {
	r := committedRig(t)
	must(t, r.l.Flush())
	start := r.l.LogEndOffset() + 10
	r.faulty.SetRule(func(op vfs.Op) *vfs.Fault {
		if op.Kind == vfs.OpWrite {
			return &vfs.Fault{Err: syscall.ENOSPC}
		}
		return nil
	})
	must(t, r.l.TruncateFullyAndStartAt(start))
	must(t, r.open(r.mem.CrashClone(1)))
	if r.l.LogStartOffset() != start || r.l.EpochAt(start-1) != -1 {
		t.Errorf("the log has %s, want no record and no epoch before %d", describeLog(t, r.l), start)
	}
}

func TestCleanedSegmentWithoutSpaceForItsIndexesFailsNoDirectory(t *testing.T) {
	mem := vfs.NewMem()
	disk := vfs.NewFaulty(mem, nil)
	m, l := openCompact(t, disk, "/d", compactConfig(3000), CleanerConfig{})
	for i := range 12 {
		appendKeyed(t, l, []byte{byte(i % 6)}, make([]byte, 900))
	}
	must(t, l.Flush())
	m.AwaitIdle()
	disk.SetRule(func(op vfs.Op) *vfs.Fault {
		if op.Kind == vfs.OpWrite && strings.Contains(op.Name, format.TimesSuffix) {
			return &vfs.Fault{Err: syscall.ENOSPC}
		}
		return nil
	})
	m.Clean(stoppedClock())
	must(t, l.Err())
	disk.SetRule(nil)
	appendKeyed(t, l, []byte{0}, nil)
	must(t, l.Flush())
	segs := *l.segs.Load()
	for _, s := range segs[:len(segs)-1] {
		if file, err := mem.Stat(s.name(format.TimesSuffix)); err != nil || file.Size == 0 && s.size.Load() > 0 {
			t.Errorf("the next flush has not written the time index of segment %d: %v", s.base, err)
		}
	}
}

func TestTheCleanersCopyMakesNoDirectoryFull(t *testing.T) {
	v := newSmallVolume(t, space.DefaultReserve)
	cfg := v.l.Config()
	cfg.SegmentBytes, cfg.Compact, cfg.Delete = 1<<20, true, false
	v.l.SetConfig(cfg)
	for key := range 80 {
		appendKeyed(t, v.l, []byte{byte(key)}, make([]byte, 30_000))
	}
	v.tick()
	v.m.Clean(v.now)
	if v.tick(); v.l.Full() != nil || v.m.Space("/d").FreeBytes >= 2*smallReserve {
		t.Errorf("want a directory with less than twice its reserve that is not full: %+v", v.m.Space("/d"))
	}
	v.mem.SetCapacity(2 * smallCapacity)
	if v.tick(); v.m.Clean(v.now) == 0 {
		t.Error("the log is not cleaned as soon as there is room")
	}
}

func TestPreallocatedSegmentsKeepNoDirectoryFull(t *testing.T) {
	v := newSmallVolume(t, space.DefaultReserve)
	cfg := logconfig.Default()
	cfg.SegmentBytes, cfg.Preallocate = smallReserve*3/4, true
	for n := range int32(6) {
		l, err := v.m.CreateLog(TopicPartition{Topic: "sparse", Partition: n}, TopicID{2}, cfg)
		must(t, err)
		appendKeyed(t, l, []byte("key"), []byte("value"))
		must(t, l.Full())
	}
	v.fill(Client)
	v.tick()
	must(t, v.append(Client))
	if data, err := readAll(v.m.Log(TopicPartition{Topic: "sparse"}), 500); err != nil || len(data) == 0 {
		t.Errorf("the record of a preallocated segment is gone: %v", err)
	}
}

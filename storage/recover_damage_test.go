package storage

import (
	"bytes"
	"errors"
	"path"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/logfile"
	"github.com/gregor-broker/gregor/storage/vfs"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// A follower must copy a damaged batch again if recovery reads that batch. No start looks for damage after a clean shutdown or below
// the last snapshot, so none may cut the log there.
func TestDamagedBatchIsCutOnlyAfterACrash(t *testing.T) {
	for _, c := range []struct{ crashed, noSnapshots, noCheckpoint bool }{{false, true, false}, {true, false, false}, {true, true, false}, {true, false, true}} {
		r := committedRig(t)
		must(t, r.m.Close(t.Context()))
		f, err := r.mem.Open(r.l.active.name(format.LogSuffix))
		must(t, err)
		first := make([]byte, 1)
		must(t, vfs.ReadFull(f, first, protocol.BatchHeaderLen))
		must(t, errors.Join(vfs.WriteFull(f, []byte{^first[0]}, protocol.BatchHeaderLen), f.Close()))
		want := r.model.end
		if c.crashed && (c.noSnapshots || c.noCheckpoint) {
			want = r.l.active.base
		}
		if c.crashed {
			must(t, r.mem.Remove("data/"+format.CleanShutdownFile))
		}
		if c.noCheckpoint {
			must(t, r.mem.Remove("data/"+format.RecoveryPointFile))
		}
		must(t, errors.Join(r.l.removeSnapshots(func(int64) bool { return c.noSnapshots }), r.open(r.mem)))
		if end := r.l.LogEndOffset(); end != want {
			t.Errorf("%+v: the log ends at %d, want %d", c, end, want)
		}
	}
}

func TestRecoveryKeepsWhatItCutsBelowTheRecoveryPoint(t *testing.T) {
	for _, full := range []bool{false, true} {
		r := committedRig(t)
		damaged := r.l.active
		must(t, errors.Join(r.l.Flush(), r.m.checkpoint(r.l.dir, format.RecoveryPointFile)))
		for r.l.active == damaged {
			must(t, r.append())
		}
		want, disk := damaged.size.Load()+r.l.active.size.Load(), r.mem.KillClone()
		f, err := disk.Open(damaged.name(format.LogSuffix))
		must(t, err)
		must(t, errors.Join(vfs.WriteFull(f, []byte("damage"), protocol.BatchHeaderLen), f.Close()))
		must(t, vfs.RemoveDurably(disk, r.l.active.name(format.SnapshotSuffix))) // the roll was not flushed
		must(t, r.open(vfs.NewFaulty(disk, func(op vfs.Op) *vfs.Fault {
			if full && op.Kind == vfs.OpWrite && strings.Contains(op.Name, format.StrayDirSuffix) {
				return &vfs.Fault{Err: syscall.ENOSPC}
			}
			return nil
		})))
		if full {
			want -= damaged.size.Load() // the later segment is only renamed
		}
		r.m.countStrays(r.l.dir, r.now)
		if kept := r.l.dir.strayCount.usage().Bytes; kept != want || r.l.LogEndOffset() != damaged.base {
			t.Errorf("full %v: the log ends at %d, want %d; the stray has %d bytes, want %d", full, r.l.LogEndOffset(), damaged.base, kept, want)
		}
	}
}

// A block of zeros, of other bytes, or one flipped bit lies among flushed records, and the broker is killed.
func TestRecoveryDestroysNoFlushedByte(t *testing.T) {
	for name, damage := range map[string]struct {
		at    int64
		bytes []byte
	}{
		"zeros":                  {0, make([]byte, 2*protocol.BatchHeaderLen)},
		"zeros to the end":       {0, make([]byte, (*committedRig(t).l.segs.Load())[1].size.Load())},
		"zeros from a record on": {protocol.BatchHeaderLen, make([]byte, 300)},
		"garbage":                {0, bytes.Repeat([]byte{0xa5}, protocol.BatchHeaderLen)},
		"a record":               {protocol.BatchHeaderLen, []byte("damage")},
		"the base offset":        {5, []byte{1}},
	} {
		t.Run(name, func(t *testing.T) {
			r := committedRig(t)
			disk, damaged := r.mem.KillClone(), (*r.l.segs.Load())[1]
			f, err := disk.Open(damaged.name(format.LogSuffix))
			must(t, err)
			must(t, errors.Join(vfs.WriteFull(f, damage.bytes, damage.at), f.Close()))
			had := countRecordBytes(t, disk, "data")
			must(t, r.open(disk))
			if kept := countRecordBytes(t, disk, "data"); kept != had {
				t.Errorf("the log and its stray have %d of %d bytes", kept, had)
			}
			wantWholeBatchesInStrays(t, disk)
			if end := r.l.LogEndOffset(); end != damaged.base && end != r.model.end {
				t.Errorf("the log ends at %d, neither before the damage at %d nor at %d", end, damaged.base, r.model.end)
			}
		})
	}
}

// Only the next segment's name can show that an offset in a segment's last batch is wrong.
func TestWrongOffsetAtTheEndOfASegmentDestroysNothing(t *testing.T) {
	for field, at := range map[string]int64{"base offset": 5, "last offset delta": 24} {
		r := committedRig(t)
		disk, segs := r.mem.KillClone(), *r.l.segs.Load()
		pos, want, err := r.l.truncationPoint(segs[1], segs[2].base-1)
		must(t, err)
		f, err := disk.Open(segs[1].name(format.LogSuffix))
		must(t, err)
		must(t, errors.Join(vfs.WriteFull(f, []byte{1}, pos+at), f.Close()))
		had := countRecordBytes(t, disk, "data")
		must(t, r.open(disk))
		if kept, end := countRecordBytes(t, disk, "data"), r.l.LogEndOffset(); kept != had || end != want {
			t.Errorf("%s: the log and its stray have %d of %d bytes, and the log ends at %d, want %d", field, kept, had, end, want)
		}
	}
}

// The broker is killed at each file operation of a recovery that cuts a sealed segment.
func TestInterruptedRecoveryLeavesNoGap(t *testing.T) {
	r := committedRig(t)
	disk, damaged := r.mem.KillClone(), (*r.l.segs.Load())[1]
	f, err := disk.Open(damaged.name(format.LogSuffix))
	must(t, err)
	must(t, errors.Join(vfs.WriteFull(f, []byte("no batch header is here"), 0), f.Close()))
	var killed []*vfs.Mem
	must(t, r.open(vfs.NewFaulty(disk, func(vfs.Op) *vfs.Fault {
		killed = append(killed, disk.KillClone())
		return nil
	})))
	for op := 0; op < len(killed); op += testutil.Size(5, 1) {
		must(t, r.open(killed[op]))
		if end := r.l.LogEndOffset(); end != damaged.base {
			t.Fatalf("after a kill at operation %d, the log ends at %d, want %d", op, end, damaged.base)
		}
	}
}

func TestDamageAtTheEndOfAClosedLogUndoesNoPurge(t *testing.T) {
	r := committedRig(t)
	start := r.model.end
	must(t, errors.Join(r.l.SetLogStartOffset(start), r.m.Close(t.Context())))
	must(t, errors.Join(cutSegment(r.mem, r.l.active, r.l.active.size.Load()-1), r.open(r.mem)))
	if got := r.l.LogStartOffset(); got != start {
		t.Errorf("the log starts at %d, want %d", got, start)
	}
}

func TestStrayLeavesOutPadding(t *testing.T) {
	r := committedRig(t)
	must(t, errors.Join(r.l.Flush(), r.m.checkpoint(r.l.dir, format.RecoveryPointFile)))
	disk, size := r.mem.KillClone(), r.l.active.size.Load()
	f, err := disk.Open(r.l.active.name(format.LogSuffix))
	must(t, err)
	must(t, errors.Join(vfs.WriteFull(f, []byte("no batch header is here"), 0), vfs.WriteFull(f, make([]byte, 3*logfile.ScanChunk), size), f.Close(), r.open(disk)))
	r.m.countStrays(r.l.dir, r.now)
	if kept := r.l.dir.strayCount.usage().Bytes; kept == 0 || kept > size {
		t.Errorf("the stray has %d bytes, and the records had %d", kept, size)
	}
}

// countRecordBytes counts the bytes of all logs and strays below a directory. It leaves out zeros, which a stray may take for padding.
func countRecordBytes(t *testing.T, disk vfs.FS, dir string) (n int) {
	t.Helper()
	entries, err := disk.List(dir)
	must(t, err)
	for _, e := range entries {
		if name := path.Join(dir, e.Name); e.Dir {
			n += countRecordBytes(t, disk, name)
		} else if ext := path.Ext(name); ext == format.LogSuffix || ext == damagedSuffix {
			data, err := format.ReadFile(disk, name, format.SmallFileLimit)
			must(t, err)
			n += len(data) - bytes.Count(data, []byte{0})
		}
	}
	return n
}

// wantWholeBatchesInStrays checks that a broker can serve the .log files of the strays.
func wantWholeBatchesInStrays(t *testing.T, disk vfs.FS) {
	t.Helper()
	entries, err := disk.List("data")
	must(t, err)
	for _, stray := range slices.DeleteFunc(entries, func(e vfs.Info) bool { return !isStray(e) }) {
		files, err := disk.List(path.Join("data", stray.Name))
		must(t, err)
		for _, in := range slices.DeleteFunc(files, func(f vfs.Info) bool { return !holdsRecords(f) }) {
			f, err := disk.Open(path.Join("data", stray.Name, in.Name))
			must(t, err)
			base, _, _ := format.ParseFileName(in.Name)
			_, err = logfile.ScanBatches(f, 0, in.Size, func(b protocol.Batch, _ int64) error {
				if !b.ValidCRC() || b.BaseOffset() < base {
					t.Errorf("%s has a wrong batch at offset %d", in.Name, b.BaseOffset())
				}
				return nil
			})
			must(t, errors.Join(err, f.Close()))
		}
	}
}

// An operator moves a log off a failing disk after a clean shutdown. The records behind the damage are readable, and stay so.
func TestClosedLogIsNotSearchedForDamageAfterAMove(t *testing.T) {
	r := newCrashRig(1)
	r.cfg.RetentionBytes, r.cfg.SegmentBytes, r.cfg.IndexIntervalBytes = -1, 1<<20, 100
	must(t, r.open(r.faulty))
	for range 40 {
		must(t, r.append())
	}
	must(t, r.m.Close(t.Context()))
	f, err := r.mem.Open(r.l.active.name(format.LogSuffix))
	must(t, err)
	must(t, errors.Join(vfs.WriteFull(f, make([]byte, 200), 0), f.Close(), r.mem.Remove("data/"+format.RecoveryPointFile), r.open(r.mem)))
	if end := r.l.LogEndOffset(); end != r.model.end {
		t.Errorf("the log ends at %d, want %d", end, r.model.end)
	}
}

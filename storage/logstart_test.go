package storage

import (
	"errors"
	"io/fs"
	"math"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/vfs"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// committedRig has a log of several segments whose records are all committed.
func committedRig(t *testing.T) *crashRig {
	t.Helper()
	r := newCrashRig(1)
	r.cfg.RetentionBytes, r.cfg.SegmentBytes = -1, 600
	must(t, r.open(r.faulty))
	for range 40 {
		must(t, r.append())
	}
	r.l.SetHighWatermark(r.model.end)
	r.m.AwaitIdle()
	return r
}

func TestLogStartStaysSavedWhileRetentionDeletesItsSegments(t *testing.T) {
	r := committedRig(t)
	start := r.l.active.base
	must(t, r.l.SetLogStartOffset(start))
	must(t, r.m.CheckpointLogStarts())

	var killed *vfs.Mem
	r.faulty.SetRule(func(op vfs.Op) *vfs.Fault {
		if killed == nil && op.Kind == vfs.OpRename && strings.Contains(op.Name, format.LogSuffix) {
			if !r.l.hasFilesBelow(start) {
				t.Error("a checkpoint would leave out the log start, and the segments below it still exist")
			}
			killed = r.mem.KillClone()
		}
		return nil
	})
	_, err := r.l.applyRetention(r.now)
	must(t, err)
	if r.l.hasFilesBelow(start) {
		t.Error("the checkpoint keeps a log start at which the first segment begins")
	}
	must(t, r.open(killed))
	if got := r.l.LogStartOffset(); got != start {
		t.Errorf("the log starts at %d after the kill, want %d", got, start)
	}
}

func TestRaisingTheLogStartIsOneWriteAndNoFsync(t *testing.T) {
	r := committedRig(t)
	var ops []vfs.OpKind
	r.faulty.SetRule(func(op vfs.Op) *vfs.Fault {
		ops = append(ops, op.Kind)
		return nil
	})
	must(t, r.l.SetLogStartOffset(2))
	must(t, r.l.SetLogStartOffset(2))
	if !slices.Equal(ops, []vfs.OpKind{vfs.OpWrite}) {
		t.Errorf("the file operations were %v", ops)
	}
}

func TestShortWriteOfANoteLeavesTheOldOrTheRequestedLogStart(t *testing.T) {
	const requested, withChecksum = 5, 40
	for written := 0; written < format.StartSlotSize; written += testutil.Size(5, 1) {
		r := committedRig(t)
		must(t, r.l.SetLogStartOffset(2))
		must(t, r.m.CheckpointLogStarts())
		r.faulty.SetRule(vfs.FailNth(0, vfs.Fault{Short: written}, vfs.OpWrite))
		if err := r.l.SetLogStartOffset(requested); !errors.Is(err, kerr.KafkaStorageError) {
			t.Fatalf("%d bytes written: the request ended with %v", written, err)
		}
		must(t, r.open(r.mem.KillClone()))
		if start := r.l.LogStartOffset(); start != requested && (start != 2 || written >= withChecksum) {
			t.Errorf("%d bytes written: the log starts at %d", written, start)
		}
	}
}

func TestOutdatedNoteOfALogStartHidesNothing(t *testing.T) {
	for name, change := range map[string]func(*format.StartNote){
		"another topic":        func(n *format.StartNote) { n.Topic[1]++ },
		"another leader epoch": func(n *format.StartNote) { n.Epoch++ },
		"an earlier boot":      func(n *format.StartNote) { n.Boot++ },
		"beyond the log end":   func(n *format.StartNote) { n.Start += 1000 },
	} {
		r := committedRig(t)
		end := r.l.LogEndOffset()
		note := format.StartNote{LogID: r.l.noteKey(), Epoch: r.l.EpochAt(end - 1), Start: end, Boot: r.l.dir.startNotes.Boot}
		change(&note)
		r.l.dir.startNotes.Note(purgedLog{r.l}, note)
		disk := r.mem.KillClone()
		must(t, r.open(disk))
		if start := r.l.LogStartOffset(); start != 0 {
			t.Errorf("%s: the log starts at %d", name, start)
		}
		data, err := format.ReadFile(disk, "data/"+format.StartNotesFile, format.SmallFileLimit)
		must(t, err)
		if left := format.ParseStartNotes(data); !slices.Equal(left, []format.StartNote{{}}) {
			t.Errorf("%s: the file still has %v", name, left)
		}
	}
}

func TestLogThatIsCreatedAgainInheritsNoNote(t *testing.T) {
	r := committedRig(t)
	batches := r.model.batches
	must(t, r.l.SetLogStartOffset(r.model.end))
	must(t, r.m.DeleteLog(rigPartition))
	again, err := r.m.CreateLog(rigPartition, r.l.ID(), r.cfg) // as a restore does, with the same records
	must(t, err)
	for _, b := range batches {
		_, err := again.AppendAsFollower(b, math.MaxInt32)
		must(t, err)
	}
	must(t, r.open(r.mem.KillClone()))
	if start := r.l.LogStartOffset(); start != 0 {
		t.Errorf("the log starts at %d", start)
	}
}

func TestTruncationThatWaitsForSpaceLeavesNoStray(t *testing.T) {
	r := committedRig(t)
	must(t, r.l.SetLogStartOffset(r.model.end-1))
	must(t, r.m.CheckpointLogStarts())
	r.faulty.SetRule(func(op vfs.Op) *vfs.Fault {
		if op.Kind == vfs.OpWrite && strings.Contains(op.Name, format.LogStartFile) {
			return &vfs.Fault{Err: syscall.ENOSPC}
		}
		return nil
	})
	if err := r.l.TruncateTo(1); !vfs.NoSpace(err) || r.l.Err() != nil {
		t.Fatalf("the truncation ended with %v, and the log with %v", err, r.l.Err())
	}
	entries, err := r.mem.List("data")
	must(t, err)
	if slices.ContainsFunc(entries, isStray) {
		t.Errorf("the directory has %v", entries)
	}
}

func TestRepeatedTruncationOfAnOperatorsLogSetsItsRecordsAside(t *testing.T) {
	r := committedRig(t)
	must(t, r.m.Close(t.Context()))
	must(t, r.mem.Remove("data/"+format.HighWatermarkFile))
	must(t, r.open(r.faulty))
	r.faulty.SetRule(func(op vfs.Op) *vfs.Fault {
		if op.Kind == vfs.OpOpen && strings.HasSuffix(op.Name, format.TxnSuffix) {
			return &vfs.Fault{Err: syscall.EMFILE}
		}
		return nil
	})
	if err := r.l.TruncateTo(30); !vfs.TooManyOpen(err) {
		t.Fatalf("the truncation ended with %v", err)
	}
	r.faulty.SetRule(nil)
	must(t, r.l.TruncateTo(30))
	entries, err := r.mem.List("data")
	must(t, err)
	if !slices.ContainsFunc(entries, isStray) {
		t.Errorf("the directory has no stray: %v", entries)
	}
}

func TestCheckpointMakesUpForAMissingNote(t *testing.T) {
	r := committedRig(t)
	r.faulty.SetRule(vfs.FailNth(0, vfs.Fault{Err: syscall.ENOSPC}, vfs.OpWrite))
	must(t, r.l.SetLogStartOffset(5))
	if r.l.dir.startNotes.Has(r.l.noteKey(), purgedLog{r.l}, 5) {
		t.Fatal("the note was written")
	}
	must(t, r.m.CheckpointLogStarts())
	data, err := format.ReadFile(r.mem.CrashClone(1), "data/"+format.StartNotesFile, format.SmallFileLimit)
	must(t, err)
	want := format.StartNote{LogID: r.l.noteKey(), Epoch: r.l.EpochAt(4), Start: 5, Boot: r.l.dir.startNotes.Boot, SurvivesReboot: true}
	if got := format.ParseStartNotes(data); !slices.Equal(got, []format.StartNote{want}) {
		t.Errorf("the notes are %v, want %v", got, want)
	}
}

func TestCleanShutdownLeavesLogStartsToTheCheckpoint(t *testing.T) {
	r := committedRig(t)
	must(t, r.l.SetLogStartOffset(5))
	must(t, r.m.Close(t.Context()))
	if _, err := r.mem.Stat("data/" + format.StartNotesFile); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the notes are left: %v", err)
	}
	must(t, r.open(r.mem.CrashClone(1)))
	if start := r.l.LogStartOffset(); start != 5 {
		t.Errorf("the log starts at %d", start)
	}
}

func TestTruncationWaitsUntilTheNoteIsErased(t *testing.T) {
	r := committedRig(t)
	must(t, r.l.SetLogStartOffset(5))
	r.faulty.SetRule(func(op vfs.Op) *vfs.Fault {
		if op.Kind == vfs.OpWrite && strings.Contains(op.Name, format.StartNotesFile) {
			return &vfs.Fault{Err: syscall.ENOSPC}
		}
		return nil
	})
	if err := r.l.TruncateTo(0); !vfs.NoSpace(err) || r.l.Err() != nil || r.l.LogStartOffset() != 5 {
		t.Fatalf("the truncation ended with %v, and the log with %v at %d", err, r.l.Err(), r.l.LogStartOffset())
	}
	r.faulty.SetRule(nil)
	must(t, r.l.TruncateTo(0))
	if r.l.dir.startNotes.Has(r.l.noteKey(), purgedLog{r.l}, 5) {
		t.Error("the note is still there")
	}
}

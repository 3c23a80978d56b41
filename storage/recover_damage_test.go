package storage

import (
	"errors"
	"path"
	"strings"
	"syscall"
	"testing"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// After a crash a follower must copy a damaged batch again. After a clean shutdown no start looks for damage, so none may cut the log.
func TestDamagedBatchIsCutOnlyAfterACrash(t *testing.T) {
	for _, crashed := range []bool{false, true} {
		r := committedRig(t)
		must(t, r.m.Close(t.Context()))
		f, err := r.mem.Open(r.l.active.name(logSuffix))
		must(t, err)
		first := make([]byte, 1)
		must(t, readFull(f, first, protocol.BatchHeaderLen))
		must(t, errors.Join(writeFull(f, []byte{^first[0]}, protocol.BatchHeaderLen), f.Close()))
		want := r.model.end
		if crashed {
			want, err = r.l.active.base, r.mem.Remove("data/"+cleanShutdownFile)
		} else {
			err = r.l.removeSnapshots(func(int64) bool { return true })
		}
		must(t, errors.Join(err, r.open(r.mem)))
		if end := r.l.LogEndOffset(); end != want {
			t.Errorf("crashed %v: the log ends at %d, want %d", crashed, end, want)
		}
	}
}

func TestRecoveryKeepsWhatItCutsBelowTheRecoveryPoint(t *testing.T) {
	for _, full := range []bool{false, true} {
		r := committedRig(t)
		damaged := r.l.active
		must(t, errors.Join(r.l.Flush(), r.m.checkpoint(r.l.dir, recoveryPointFile)))
		for r.l.active == damaged {
			must(t, r.append())
		}
		want, disk := damaged.size.Load()+r.l.active.size.Load(), r.mem.KillClone()
		f, err := disk.Open(damaged.name(logSuffix))
		must(t, err)
		must(t, errors.Join(writeFull(f, []byte("damage"), protocol.BatchHeaderLen), f.Close()))
		must(t, removeDurably(disk, r.l.active.name(snapshotSuffix))) // the roll was not flushed
		must(t, r.open(vfs.NewFaulty(disk, func(op vfs.Op) *vfs.Fault {
			if full && op.Kind == vfs.OpWrite && strings.Contains(op.Name, strayDirSuffix) {
				return &vfs.Fault{Err: syscall.ENOSPC}
			}
			return nil
		})))
		if full {
			want = 0
		}
		r.m.countStrays(r.l.dir, r.now)
		if kept := r.l.dir.strayCount.usage().Bytes; kept != want || r.l.LogEndOffset() != damaged.base {
			t.Errorf("full %v: the log ends at %d, want %d; the stray has %d bytes, want %d", full, r.l.LogEndOffset(), damaged.base, kept, want)
		}
	}
}

// A power cut just after a roll takes the end of the last but one segment, and an operator moves the log to another log directory.
func TestCleanShutdownOfAnotherDirectoryDoesNotExcuseAGap(t *testing.T) {
	r := committedRig(t)
	segs := *r.l.segs.Load()
	torn, last := segs[len(segs)-2], segs[len(segs)-1]
	disk := r.mem.KillClone()
	f, err := disk.Open(torn.name(logSuffix))
	must(t, err)
	must(t, errors.Join(f.Truncate(0), f.Close(), disk.Remove(last.name(snapshotSuffix))))
	other, err := Open(Options{FS: disk, Dirs: []string{"other"}, NodeID: 1})
	must(t, err)
	must(t, errors.Join(other.Close(t.Context()), disk.Rename(r.l.path, path.Join("other", rigPartition.String())), r.openDirs(disk, "other")))
	if end := r.l.LogEndOffset(); end != torn.base {
		t.Errorf("the log ends at %d, and has lost the records from %d to %d", end, torn.base, last.base)
	}
}

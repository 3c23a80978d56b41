package storage

import (
	"errors"
	"path"
	"testing"

	"github.com/gregor-broker/gregor/protocol"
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

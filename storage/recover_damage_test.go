package storage

import (
	"errors"
	"path"
	"testing"

	"github.com/gregor-broker/gregor/protocol"
)

func TestRecoveryKeepsARottedBatchThatWasFlushed(t *testing.T) {
	for name, change := range map[string]func(*crashRig) error{
		"a later run was killed":     func(r *crashRig) error { return r.mem.Remove("data/" + cleanShutdownFile) },
		"the snapshots were removed": func(r *crashRig) error { return r.l.removeSnapshots(func(int64) bool { return true }) },
	} {
		r := committedRig(t)
		must(t, r.m.Close(t.Context()))
		f, err := r.mem.Open(r.l.active.name(logSuffix))
		must(t, err)
		first := make([]byte, 1)
		must(t, readFull(f, first, protocol.BatchHeaderLen))
		must(t, errors.Join(writeFull(f, []byte{^first[0]}, protocol.BatchHeaderLen), f.Close(), change(r), r.open(r.mem)))
		if end := r.l.LogEndOffset(); end != r.model.end {
			t.Errorf("%s: the log ends at %d, want %d", name, end, r.model.end)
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

package storage

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"testing"

	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// returns are the ways in which a log comes into service without the crash recovery of its own directory. The log is in "data".
var returns = map[string]func(r *crashRig, disk *vfs.Mem) error{
	"moved to a stopped directory": func(r *crashRig, disk *vfs.Mem) error {
		other, err := openStopped(Options{FS: disk, Dirs: []string{"other"}, NodeID: 1})
		if err != nil {
			return err
		}
		return errors.Join(other.Close(context.Background()), disk.Rename(r.l.path, otherLog), r.openDirs(disk, "other"))
	},
	"put in the place of another replica": func(r *crashRig, disk *vfs.Mem) error {
		other, err := openStopped(Options{FS: disk, Dirs: []string{"other"}, NodeID: 1})
		if err != nil {
			return err
		}
		_, err = other.CreateLog(rigPartition, r.l.ID(), r.cfg)
		return errors.Join(err, other.Close(context.Background()), disk.RemoveAll(otherLog), disk.Rename(r.l.path, otherLog), r.openDirs(disk, "other"))
	},
	"put in place while the broker runs": func(r *crashRig, disk *vfs.Mem) (err error) {
		if r.m, err = openStopped(Options{FS: disk, Dirs: []string{"other"}, NodeID: 1}); err != nil {
			return err
		}
		if err := disk.Rename(r.l.path, otherLog); err != nil {
			return err
		}
		r.l, err = r.m.CreateLog(rigPartition, r.l.ID(), r.cfg)
		return err
	},
}

var otherLog = path.Join("other", rigPartition.String())

// A power cut just after a roll takes the end of the last but one segment, and may tear the last segment too.
func TestLogFromElsewhereIsCutAtAGap(t *testing.T) {
	for way, bringBack := range returns {
		for _, tornOff := range []int64{0, 1} {
			t.Run(fmt.Sprintf("%s, %d bytes torn off", way, tornOff), func(t *testing.T) {
				r := committedRig(t)
				segs := *r.l.segs.Load()
				emptied, last := segs[len(segs)-2], segs[len(segs)-1]
				disk, left := r.mem.KillClone(), last.size.Load()-tornOff
				must(t, errors.Join(cutSegment(disk, emptied, 0), cutSegment(disk, last, left), disk.Remove(last.name(format.SnapshotSuffix))))
				must(t, bringBack(r, disk))
				if end := r.l.LogEndOffset(); end != emptied.base {
					t.Errorf("the log ends at %d, and has lost the records from %d to %d", end, emptied.base, last.base)
				}
				r.m.countStrays(r.l.dir, r.now)
				if kept := r.l.dir.strayCount.usage().Bytes; kept != left {
					t.Errorf("the stray has %d bytes, want %d", kept, left)
				}
			})
		}
	}
}

// A power cut takes all records after the last producer snapshot, but not their entry in the transaction index.
func TestLogFromElsewhereForgetsALostAbort(t *testing.T) {
	s := newSite(t, vfs.Volatile{FS: vfs.OS{}})
	defer s.stop()
	s.written(siteLog)
	s.restart()
	l := s.Log(siteLog)
	end, size := l.LogEndOffset(), l.Size()
	abortAndCommit(t, l)
	s.end(false)
	must(t, errors.Join(cutSegment(vfs.OS{}, l.active, size), l.removeSnapshots(func(off int64) bool { return off > end })))
	must(t, os.Rename(l.path, filepath.Join(s.b, siteLog.String())))
	s.restart()
	for range 5 {
		appendKeyed(t, s.Log(siteLog), []byte("k"), []byte("v"))
	}
	if aborted, err := s.Log(siteLog).AbortedTxns(0, end+5); err != nil || len(aborted) > 0 {
		t.Errorf("the aborted transactions are %v: %v", aborted, err)
	}
}

func cutSegment(disk vfs.FS, s *segment, size int64) error {
	f, err := disk.Open(s.name(format.LogSuffix))
	if err != nil {
		return err
	}
	return errors.Join(f.Truncate(size), f.Close())
}

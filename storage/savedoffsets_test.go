package storage

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/vfs"
)

func TestLogThatIsMovedByHandKeepsItsOffsets(t *testing.T) {
	for _, oldDiskStays := range []bool{true, false} {
		s, home := purgedSite(t)
		must(t, os.Rename(home, filepath.Join(s.b, "t-0")))
		if !oldDiskStays {
			must(t, os.RemoveAll(s.a))
		}
		for range 2 {
			s.restart()
			if l := s.Log(siteLog); l.LogStartOffset() != 1 || l.HighWatermark() != 2 {
				t.Errorf("the old disk stays: %v; the log has %s", oldDiskStays, describeLog(t, l))
			}
			s.kill()
		}
	}
}

// putBack does what docs/emergencies/stray-logs.md tells an operator to do with the only stray, and starts the manager.
func (s *site) putBack(home string) {
	s.t.Helper()
	s.end(false)
	strays, err := filepath.Glob(home + ".*-stray")
	if len(strays) != 1 {
		s.t.Fatalf("the strays are %v: %v", strays, err)
	}
	s.must(errors.Join(os.RemoveAll(filepath.Join(s.b, siteLog.String())), os.RemoveAll(home), os.Rename(strays[0], home)))
	s.restart()
}

func TestStrayThatIsPutBackKeepsItsLogStart(t *testing.T) {
	for name, setAside := range map[string]func(s *site, home string) error{
		"without a replica": func(s *site, _ string) error { s.restart(); return s.StrayLog(siteLog) },
		"obsolete":          func(s *site, _ string) error { s.restart(); return s.StrayObsoleteLog(siteLog) },
		"started over":      func(s *site, _ string) error { s.restart(); return s.Log(siteLog).StartOver("a test", true) },
		"in two log directories": func(s *site, home string) error {
			longer := filepath.Join(s.b, siteLog.String())
			err := errors.Join(os.CopyFS(longer, os.DirFS(home)), os.WriteFile(filepath.Join(longer, format.FileName(2, format.LogSuffix)), nil, 0o600))
			s.restart()
			s.written(siteLog)
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			s, home := purgedSite(t)
			defer s.stop()
			must(t, setAside(s, home))
			s.putBack(home)
			for range 2 {
				if l := s.Log(siteLog); l.LogStartOffset() != 1 || l.LogEndOffset() != 2 || l.HighWatermark() < 1 {
					t.Errorf("the log has %s", describeLog(t, l))
				}
				s.kill()
				s.restart()
			}
		})
	}
}

func TestStrayWithoutAPurgeKeepsItsHighWatermark(t *testing.T) {
	s := newSite(t, vfs.Volatile{FS: vfs.OS{}})
	defer s.stop()
	l := s.written(siteLog)
	l.SetHighWatermark(1)
	must(t, s.StrayLog(siteLog))
	s.putBack(l.path)
	if l := s.Log(siteLog); l.HighWatermark() != 1 {
		t.Errorf("the log has %s", describeLog(t, l))
	}
}

func TestStrayOutlastsAPowerCut(t *testing.T) {
	for _, setAside := range []func(*Manager, TopicPartition) error{(*Manager).StrayLog, (*Manager).StrayObsoleteLog} {
		r := committedRig(t)
		must(t, errors.Join(r.l.Flush(), setAside(r.m, rigPartition)))
		r.m.takingOut.Wait()
		must(t, r.m.SyncStrays())
		for seed := range uint64(20) {
			if _, err := r.mem.CrashClone(seed).Stat(r.l.path); !errors.Is(err, fs.ErrNotExist) {
				t.Errorf("seed %d: the log is back: %v", seed, err)
			}
		}
	}
}

func TestStrayThatIsRecalledKeepsItsLogStart(t *testing.T) {
	r := committedRig(t)
	must(t, errors.Join(r.l.SetLogStartOffset(5), r.l.Flush(), r.m.StrayLog(rigPartition), r.m.CheckpointLogStarts()))
	r.m.unlock()
	m, err := openStopped(Options{FS: r.mem.CrashClone(1), Dirs: []string{"data"}, NodeID: 1})
	must(t, err)
	must(t, m.RecallStrays(func(TopicPartition, TopicID) bool { return true }))
	if start := m.Log(rigPartition).LogStartOffset(); start != 5 {
		t.Errorf("the log starts at %d", start)
	}
	must(t, m.Close(t.Context()))
}

func TestTruncationLowersTheSavedOffsets(t *testing.T) {
	for off := range int64(2) { // below and at the log start
		s, home := purgedSite(t)
		s.restart()
		must(t, s.Log(siteLog).TruncateTo(off))
		for s.Log(siteLog).LogEndOffset() < 2 {
			s.written(siteLog) // the same offsets in the same leader epoch
		}
		s.kill()
		must(t, errors.Join(os.Rename(home, filepath.Join(s.b, "t-0")), os.RemoveAll(s.a)))
		s.restart()
		if l := s.Log(siteLog); l.LogStartOffset() != off || l.HighWatermark() != off {
			t.Errorf("after a truncation at %d, the log has %s", off, describeLog(t, l))
		}
		s.stop()
	}
}

// An older release does not remove the file when it truncates the log.
func TestOutdatedOffsetsAreIgnored(t *testing.T) {
	for name, content := range map[string][]byte{
		"another leader epoch": savedOffsets{LogStart: boundary{1, 99}, HighWatermark: boundary{2, 99}}.format(),
		"beyond the log end":   savedOffsets{LogStart: boundary{3, 0}, HighWatermark: boundary{3, 0}}.format(),
		"torn":                 savedOffsets{LogStart: boundary{1, 0}}.format()[:45],
	} {
		s := newSite(t, vfs.Volatile{FS: vfs.OS{}})
		s.written(siteLog)
		must(t, os.WriteFile(filepath.Join(s.written(siteLog).path, format.SavedOffsetsFile), content, 0o600))
		s.kill()
		s.restart()
		if l := s.Log(siteLog); l.LogStartOffset() != 0 || l.HighWatermark() != 0 {
			t.Errorf("%s: the log has %s", name, describeLog(t, l))
		}
		s.stop()
	}
}

func TestLogIsSetAsideOnAFullDisk(t *testing.T) {
	r := committedRig(t)
	must(t, r.l.SetLogStartOffset(5))
	r.faulty.SetRule(func(op vfs.Op) *vfs.Fault {
		if op.Kind == vfs.OpWrite && strings.Contains(op.Name, format.SavedOffsetsFile+format.TmpSuffix) {
			return &vfs.Fault{Err: syscall.ENOSPC}
		}
		return nil
	})
	must(t, r.m.StrayLog(rigPartition))
	if dir := r.m.SetAside(rigPartition, r.l.ID()); dir != "data" {
		t.Errorf("the stray is in %q, and the log directory has the error %v", dir, r.m.DirErr("data"))
	}
}

func FuzzSavedOffsets(f *testing.F) {
	f.Add(savedOffsets{boundary{1, -1}, boundary{5, 2}}.format())
	f.Fuzz(func(t *testing.T, data []byte) {
		o, epochs := parseSavedOffsets(data), epochCache{entries: []EpochStart{{}, {Epoch: 2, StartOffset: 4}}}
		if again := parseSavedOffsets(o.format()); again != o {
			t.Fatalf("%v became %v", o, again)
		}
		if start := o.LogStart.offsetIn(&epochs, 9); start < 0 || start > 9 {
			t.Fatalf("%v gives the log start %d", o, start)
		}
	})
}

package storage

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/logconfig"
	"github.com/gregor-broker/gregor/storage/space"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// sharing is a log with several segments, the files of which have second names in another directory.
type sharing struct {
	t          *testing.T
	dir, other string
	cfg        LogConfig
	want       map[string][]byte // the contents under the second names
}

var sharedLog = TopicPartition{Topic: "orders", Partition: 0}

func newSharing(t *testing.T) *sharing {
	s := &sharing{t: t, dir: t.TempDir(), other: t.TempDir(), cfg: logconfig.Default(), want: map[string][]byte{}}
	s.cfg.SegmentBytes = 16 << 10
	m, l := s.open()
	for range 60 {
		s.append(l)
	}
	s.close(m)
	files, err := filepath.Glob(filepath.Join(s.dir, sharedLog.String(), "*.log"))
	if err != nil || len(files) < 3 {
		t.Fatalf("%d segments, %v", len(files), err)
	}
	for _, f := range files {
		second := filepath.Join(s.other, filepath.Base(f))
		if err := os.Link(f, second); err != nil {
			t.Fatal(err)
		}
		if s.want[second], err = os.ReadFile(second); err != nil {
			t.Fatal(err)
		}
	}
	return s
}

func (s *sharing) open() (*Manager, *Log) {
	s.t.Helper()
	m, err := openStopped(Options{Dirs: []string{s.dir}, NodeID: 1, Log: zerolog.New(zerolog.NewTestWriter(s.t)), Defaults: s.cfg})
	if err != nil {
		s.t.Fatal(err)
	}
	l, err := m.CreateLog(sharedLog, TopicID{1}, s.cfg)
	if err != nil {
		s.t.Fatal(err)
	}
	return m, l
}

func (s *sharing) append(l *Log) {
	s.t.Helper()
	if _, err := l.AppendAsLeader(testBatch(3, stoppedClock().UnixMilli(), 300), AppendOptions{Version: 9}); err != nil {
		s.t.Fatal(err)
	}
}

func (s *sharing) close(m *Manager) {
	s.t.Helper()
	if err := m.Close(s.t.Context()); err != nil {
		s.t.Fatal(err)
	}
}

// check compares what is under the second names with what was there.
func (s *sharing) check() {
	s.t.Helper()
	for name, want := range s.want {
		if got, err := os.ReadFile(name); err != nil || !bytes.Equal(got, want) {
			s.t.Errorf("%s changed: %d bytes, were %d, %v", name, len(got), len(want), err)
		}
	}
}

// bases are the offsets at which the segments begin.
func (s *sharing) bases(l *Log) (bases []int64) {
	for _, seg := range *l.segs.Load() {
		bases = append(bases, seg.base)
	}
	return bases
}

// TestCopyOfASharedFileLeavesTheVolumeItsSpace: the first append after an import copies the active segment.
func TestCopyOfASharedFileLeavesTheVolumeItsSpace(t *testing.T) {
	s := newSharing(t)
	faulty := vfs.NewFaulty(vfs.OS{}, nil)
	disk := &nearlyFull{FS: faulty, usable: copyHeadroom}
	m, err := openStopped(Options{FS: disk, Dirs: []string{s.dir}, NodeID: 1, Defaults: s.cfg})
	must(t, err)
	defer s.close(m)
	l, err := m.CreateLog(sharedLog, TopicID{1}, s.cfg)
	must(t, err)
	rejected := func() {
		t.Helper()
		_, err := l.AppendAsLeader(testBatch(1, stoppedClock().UnixMilli(), 10), AppendOptions{Version: 9})
		left, _ := filepath.Glob(filepath.Join(s.dir, sharedLog.String(), "*"+format.TmpSuffix))
		if !space.Lacking(err) || l.Err() != nil || len(left) > 0 {
			t.Fatalf("%v; the directory: %v; left behind: %v", err, l.Err(), left)
		}
	}
	rejected()
	disk.usable = 1 << 30 // a quota does not show in the free space
	faulty.SetRule(vfs.FailNth(0, vfs.Fault{Err: syscall.ENOSPC}, vfs.OpWrite))
	rejected()
	s.check()
}

// TestSharedFilesStay: whatever happens to a log whose files have second names, what is under these does not change.
func TestSharedFilesStay(t *testing.T) {
	for name, change := range map[string]func(s *sharing, l *Log){
		"append": func(s *sharing, l *Log) { s.append(l) },
		"truncate within a sealed segment": func(s *sharing, l *Log) {
			if err := l.TruncateTo(s.bases(l)[1] + 5); err != nil {
				s.t.Fatal(err)
			}
			s.append(l)
		},
		"truncate to where a segment begins": func(s *sharing, l *Log) {
			if err := l.TruncateTo(s.bases(l)[1]); err != nil {
				s.t.Fatal(err)
			}
			s.append(l)
		},
		"truncate all": func(s *sharing, l *Log) {
			if err := l.TruncateFullyAndStartAt(7); err != nil {
				s.t.Fatal(err)
			}
			s.append(l)
		},
		"truncate while it is read": func(s *sharing, l *Log) {
			slice, err := l.Read(0, 1<<20, l.LogEndOffset(), true)
			if err != nil {
				s.t.Fatal(err)
			}
			if err := l.TruncateTo(4); err != nil {
				s.t.Fatal(err)
			}
			slice.Release()
			s.append(l)
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSharing(t)
			m, l := s.open()
			change(s, l)
			end := l.LogEndOffset()
			s.close(m)
			s.check()
			m, l = s.open()
			if got := l.LogEndOffset(); got != end {
				t.Errorf("the log ends at %d, want %d", got, end)
			}
			s.close(m)
			s.check()
		})
	}
}

// TestRecoveryLeavesSharedFiles: recovery cuts a file with a second name, or makes it the active segment.
func TestRecoveryLeavesSharedFiles(t *testing.T) {
	for name, damage := range map[string]func(t *testing.T, segments []string){
		"a torn batch": func(t *testing.T, segments []string) {
			f, err := os.OpenFile(segments[0], os.O_RDWR, 0)
			if err != nil {
				t.Fatal(err)
			}
			defer f.Close()
			if _, err := f.WriteAt([]byte("torn"), 5000); err != nil {
				t.Fatal(err)
			}
		},
		"a missing segment": func(t *testing.T, segments []string) {
			if err := os.Remove(segments[1]); err != nil {
				t.Fatal(err)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSharing(t)
			segments, err := filepath.Glob(filepath.Join(s.dir, sharedLog.String(), "*.log"))
			if err != nil {
				t.Fatal(err)
			}
			damage(t, segments)
			for second := range s.want { // the damage is under both names
				if s.want[second], err = os.ReadFile(second); err != nil {
					t.Fatal(err)
				}
			}
			for _, file := range []string{format.CleanShutdownFile, format.RecoveryPointFile} {
				if err := os.Remove(filepath.Join(s.dir, file)); err != nil {
					t.Fatal(err)
				}
			}
			s.cfg.SegmentBytes = 1 << 20 // so that the next append goes where recovery ended
			m, l := s.open()
			s.append(l)
			s.close(m)
			s.check()
		})
	}
}

// The broker purges the log and aborts a transaction after an operator has made a backup of hard links.
func TestBackupOfHardLinksHasNoLaterState(t *testing.T) {
	s := newSite(t, vfs.Volatile{FS: vfs.OS{}})
	defer s.stop()
	l := s.written(siteLog)
	abortAndCommit(t, l)
	want, backup := describeLog(t, l), filepath.Join(t.TempDir(), "backup")
	s.end(false)
	must(t, filepath.WalkDir(s.a, func(name string, e fs.DirEntry, err error) error {
		if to := backup + strings.TrimPrefix(name, s.a); err == nil && e.IsDir() {
			err = os.Mkdir(to, 0o700)
		} else if err == nil {
			err = os.Link(name, to)
		}
		return err
	}))
	s.restart()
	end := s.Log(siteLog).LogEndOffset()
	must(t, s.Log(siteLog).SetLogStartOffset(1))
	s.end(false)
	s.restart()
	abortAndCommit(t, s.Log(siteLog))
	s.end(false)
	must(t, errors.Join(os.RemoveAll(s.a), os.Rename(backup, s.a)))
	s.restart()
	l = s.Log(siteLog)
	if got := describeLog(t, l); got != want {
		t.Errorf("the backup has %s, want %s", got, want)
	}
	for range 5 {
		appendKeyed(t, l, []byte("k"), []byte("v"))
	}
	if aborted, err := l.AbortedTxns(end, end+5); err != nil || len(aborted) > 0 {
		t.Errorf("the new records have the aborted transactions %v: %v", aborted, err)
	}
}

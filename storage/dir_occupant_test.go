package storage

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/logconfig"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// site is a broker's storage, opened as a node opens it: without a configuration for the logs that it finds.
type site struct {
	*Manager
	t    *testing.T
	disk vfs.FS
	a, b string
}

var siteLog = TopicPartition{Topic: "t", Partition: 0}

func newSite(t *testing.T, disk vfs.FS) *site {
	t.Helper()
	root := t.TempDir()
	s := &site{t: t, disk: disk, a: filepath.Join(root, "a"), b: filepath.Join(root, "b")}
	s.restart()
	return s
}

func (s *site) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *site) stop() {
	if s.Manager != nil {
		s.must(s.Close(s.t.Context()))
	}
}

func (s *site) restart() {
	s.stop()
	var err error
	s.Manager, err = openStopped(Options{FS: s.disk, Dirs: []string{s.a, s.b}, NodeID: 1, BrokerEpoch: 7})
	s.must(err)
}

func (s *site) create(tp TopicPartition, id byte) *Log {
	s.t.Helper()
	l, err := s.CreateLogIn(s.a, tp, TopicID{id}, logconfig.Default())
	s.must(err)
	return l
}

// written creates a log with one record.
func (s *site) written(tp TopicPartition) *Log {
	s.t.Helper()
	l := s.create(tp, 1)
	appendKeyed(s.t, l, []byte("k"), []byte("v"))
	return l
}

// A start may wait long for the metadata, which says how long a topic keeps its records.
func TestRetentionWaitsForConfiguration(t *testing.T) {
	s := newSite(t, vfs.OS{})
	defer s.stop()
	s.written(siteLog)
	s.restart()
	later := stoppedClock().Add(30 * 24 * time.Hour)
	s.Tick(later)
	if start := s.Log(siteLog).LogStartOffset(); start != 0 {
		t.Fatalf("without its configuration the log begins at %d", start)
	}
	l := s.create(siteLog, 1)
	s.Tick(later.Add(time.Hour))
	if start := l.LogStartOffset(); start != 1 {
		t.Errorf("with its configuration the log begins at %d", start)
	}
}

func TestRecreatedTopicWritesCheckpointsOnce(t *testing.T) {
	const partitions = 20
	disk := vfs.NewFaulty(vfs.NewMem(), nil)
	s := newSite(t, disk)
	defer s.stop()
	other := s.written(TopicPartition{Topic: "other", Partition: 0}).tp
	for n := range int32(partitions) {
		s.written(TopicPartition{Topic: "t", Partition: n})
	}
	s.restart()
	for n := range int32(partitions) {
		s.must(s.DeleteLog(TopicPartition{Topic: "t", Partition: n}))
	}
	var writes atomic.Int32
	disk.SetRule(func(op vfs.Op) *vfs.Fault {
		if op.Kind == vfs.OpRename && strings.Contains(op.Name, "offset-checkpoint") {
			writes.Add(1)
		}
		return nil
	})
	for n := range int32(partitions) {
		s.create(TopicPartition{Topic: "t", Partition: n}, 2)
	}
	if n := writes.Load(); n != 2 {
		t.Errorf("%d writes of two checkpoints", n)
	}
	for _, file := range []string{format.RecoveryPointFile, format.HighWatermarkFile} {
		offsets, err := format.ReadOffsets(disk, filepath.Join(s.a, file))
		if err != nil || len(offsets) != 1 || offsets[other] != 1 {
			t.Errorf("%s has %v, %v", file, offsets, err)
		}
	}
}

// The directory of a log appears while the broker runs: its disk is mounted late, or an operator copies it there.
func TestNewLogOverwritesNoRecords(t *testing.T) {
	for name, c := range map[string]struct {
		id     byte
		end    int64
		strays int
	}{"same topic": {1, 1, 0}, "another topic of that name": {2, 0, 1}} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t, vfs.OS{})
			defer s.stop()
			home, away := s.written(siteLog).path, filepath.Join(t.TempDir(), "away")
			s.stop()
			s.must(os.Rename(home, away))
			s.restart()
			s.must(os.Rename(away, home))
			l := s.create(siteLog, c.id)
			strays, err := filepath.Glob(home + ".*-stray/*.log")
			if err != nil || l.LogEndOffset() != c.end || len(strays) != c.strays {
				t.Errorf("the log ends at %d; set aside: %v, %v", l.LogEndOffset(), strays, err)
			}
		})
	}
}

// An operator who moves or removes the files of a partition leaves its empty directory behind.
func TestEmptyDirectoryIsNotInTheWay(t *testing.T) {
	t.Run("of a move", func(t *testing.T) {
		s := newSite(t, vfs.OS{})
		defer s.stop()
		s.must(os.Mkdir(filepath.Join(s.b, "t-0"), 0o755))
		mv, err := s.BeginMove(s.written(siteLog), s.b)
		s.must(err)
		s.must(mv.Copy(t.Context()))
		l, err := mv.Switch()
		s.must(err)
		s.must(mv.Finish())
		if l.Dir() != s.b || l.LogEndOffset() != 1 {
			t.Errorf("the log is in %s and ends at %d", l.Dir(), l.LogEndOffset())
		}
	})
	t.Run("of a log that was set aside", func(t *testing.T) {
		s := newSite(t, vfs.OS{})
		defer s.stop()
		home := s.written(siteLog).path
		s.must(s.StrayLog(siteLog))
		s.must(os.Mkdir(home, 0o755))
		s.restart()
		s.must(s.RecallStrays(anyStray))
		if end := s.create(siteLog, 1).LogEndOffset(); end != 1 {
			t.Errorf("the log ends at %d", end)
		}
	})
}

func TestDeletionBeforeACrashIsNoLoss(t *testing.T) {
	s := newSite(t, vfs.NewMem())
	defer s.stop()
	s.written(siteLog)
	stray := s.written(TopicPartition{Topic: "t", Partition: 1}).tp
	s.restart()
	s.must(errors.Join(s.DeleteLog(siteLog), s.StrayLog(stray)))
	s.unlock() // as if the process ended
	s.Manager = nil
	if s.restart(); s.LostRecords() {
		t.Error("the broker reports a loss")
	}
}

func TestAddedLogIsNoLoss(t *testing.T) {
	s := newSite(t, vfs.OS{})
	defer s.stop()
	home := s.written(siteLog).path
	s.stop()
	s.must(copyAll(filepath.Join(s.a, "t-1"), home))
	if s.restart(); s.LostRecords() || s.PreviousBrokerEpoch() != -1 {
		t.Errorf("the broker reports a loss: %v, and proves epoch %d", s.LostRecords(), s.PreviousBrokerEpoch())
	}
}

func TestStrayLogRemovedWhileRunning(t *testing.T) {
	s := newSite(t, vfs.OS{})
	defer s.stop()
	home := s.written(siteLog).path
	s.must(s.StrayLog(siteLog))
	s.restart()
	strays, err := filepath.Glob(home + ".*-stray")
	s.must(errors.Join(err, os.RemoveAll(strays[0]), s.RecallStrays(anyStray)))
	if end := s.create(siteLog, 1).LogEndOffset(); end != 0 {
		t.Errorf("the log ends at %d", end)
	}
}

func TestMoveOntoALinkToItself(t *testing.T) {
	for _, records := range []bool{true, false} {
		s := newSite(t, vfs.OS{})
		l := s.create(siteLog, 1)
		if records {
			s.written(siteLog)
		}
		s.must(os.Symlink(l.path, filepath.Join(s.b, "t-0")))
		if _, err := s.BeginMove(l, s.b); !errors.Is(err, kerr.KafkaStorageError) || s.DirErr(s.b) != nil || !format.IsLog(s.disk, l.path) {
			t.Errorf("the move: %v; its destination: %v", err, s.DirErr(s.b))
		}
		s.stop()
	}
}

func TestEditedFiles(t *testing.T) {
	for name, edit := range map[string]func(string) string{
		"CRLF":            func(s string) string { return strings.ReplaceAll(s, "\n", "\r\n") },
		"BOM":             func(s string) string { return "\ufeff" + s },
		"trailing blanks": func(s string) string { return strings.ReplaceAll(s, "\n", " \n") + "\n" },
	} {
		id, err := format.ParsePartitionMeta(name, []byte(edit(string(format.EncodePartitionMeta(TopicID{7})))))
		if err != nil || id != (TopicID{7}) {
			t.Errorf("%s: topic id %v, %v", name, id, err)
		}
		offsets, err := format.ParseOffsets(name, []byte(edit("0\n1\nt 0 5\n")))
		if err != nil || offsets[siteLog] != 5 {
			t.Errorf("%s: offsets %v, %v", name, offsets, err)
		}
	}
}

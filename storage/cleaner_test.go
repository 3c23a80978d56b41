package storage

import (
	"bytes"
	"fmt"
	"math"
	"path"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/logconfig"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// makeDirty appends a few segments with one key.
func makeDirty(t *testing.T, m *Manager, l *Log) {
	t.Helper()
	for range 6 {
		appendKeyed(t, l, []byte("key"), bytes.Repeat([]byte{'v'}, 200))
	}
	m.AwaitIdle()
}

// openDirty opens a Manager with n logs that are due for a clean, and one empty log.
func openDirty(t *testing.T, fs vfs.FS, n int) (m *Manager, due []*Log, empty *Log) {
	t.Helper()
	cfg := compactConfig(600)
	cfg.MaxCompactionLagMs = 24 * time.Hour.Milliseconds() // so that each look at a dirty log reads from the disk
	m, empty = openCompact(t, fs, "/data", cfg, CleanerConfig{})
	for i := range n {
		l, err := m.CreateLog(TopicPartition{Topic: "t", Partition: int32(i)}, TopicID{1}, cfg)
		if err != nil {
			t.Fatal(err)
		}
		makeDirty(t, m, l)
		due = append(due, l)
	}
	return m, due, empty
}

func writesCheckpoint(op vfs.Op, file string) bool {
	return op.Kind == vfs.OpCreate && path.Base(op.Name) == file+format.TmpSuffix
}

func beginsCleanSegment(op vfs.Op) bool {
	return op.Kind == vfs.OpCreate && strings.HasSuffix(op.Name, format.CleanedSuffix)
}

func cleanerCheckpoint(t *testing.T, fs vfs.FS) map[TopicPartition]int64 {
	t.Helper()
	offsets, err := format.ReadOffsets(fs, "/data/"+format.CleanerFile)
	if err != nil {
		t.Error(err)
	}
	return offsets
}

// TestCostOfACleanerRound: what a round does for each log does not grow with the number of logs.
func TestCostOfACleanerRound(t *testing.T) {
	round := func(n int) (reads int) {
		mem := vfs.NewMem()
		disk := vfs.NewFaulty(mem, nil)
		m, logs, busy := openDirty(t, disk, n)
		for _, l := range logs {
			// Another log's recovery point moves during each clean, so that gathering the checkpoint means writing it.
			l.KeepRemovalsFrom(func() int64 {
				appendKeyed(t, busy, []byte("k"), nil)
				if err := busy.Flush(); err != nil {
					t.Error(err)
				}
				return math.MaxInt64
			})
		}
		busy.SetConfig(logconfig.Default())
		var recoveryWrites, cleanerWrites int
		disk.SetRule(func(op vfs.Op) *vfs.Fault {
			switch {
			case op.Kind == vfs.OpRead && strings.HasPrefix(op.Name, "/data/t-"):
				reads++
			case writesCheckpoint(op, format.RecoveryPointFile):
				recoveryWrites++
			case writesCheckpoint(op, format.CleanerFile):
				cleanerWrites++
			}
			return nil
		})
		if cleaned := m.Clean(stoppedClock()); cleaned != n {
			t.Fatalf("%d of %d logs cleaned", cleaned, n)
		}
		if recoveryWrites != 1 || cleanerWrites != 1 {
			t.Errorf("%d logs: the recovery checkpoint was written %d times, the cleaner's %d times", n, recoveryWrites, cleanerWrites)
		}
		saved := cleanerCheckpoint(t, mem.CrashClone(1))
		for _, l := range logs {
			if saved[l.tp] != l.active.base {
				t.Errorf("%s is clean up to %d, and the checkpoint has %d", l.tp, l.active.base, saved[l.tp])
			}
		}
		return reads
	}
	if few, many := round(5), round(20); few == 0 || many > 4*few {
		t.Errorf("%d reads for 5 logs, %d for 20", few, many)
	}
}

// TestLongCleanerRound: a round that takes long saves its progress, and turns to a log that has become the dirtiest.
func TestLongCleanerRound(t *testing.T) {
	mem := vfs.NewMem()
	m, logs, late := openDirty(t, mem, 3)
	now := stoppedClock()
	m.Clean(now)
	var order []*Log
	for _, l := range logs {
		makeDirty(t, m, l)
	}
	for _, l := range append(logs, late) {
		l.KeepRemovalsFrom(func() int64 {
			if order = append(order, l); len(order) == 1 {
				makeDirty(t, m, late)
			} else if first := order[0]; cleanerCheckpoint(t, mem)[first.tp] != first.active.base {
				t.Error("the first clean is not in the checkpoint")
			}
			now = now.Add(time.Minute)
			return math.MaxInt64
		})
	}
	if n := m.cleaner.Round(t.Context(), func() time.Time { return now }); n != 4 || order[1] != late {
		t.Errorf("%d logs cleaned, and the second was %s", n, order[1].tp)
	}
}

// TestBeforeTheCleanerCheckpoint: things happen to a log after its clean, while the round is busy with the next log.
func TestBeforeTheCleanerCheckpoint(t *testing.T) {
	type scene struct {
		m       *Manager
		mem     *vfs.Mem
		disk    *vfs.Faulty
		cleaned *Log
	}
	for name, happen := range map[string]func(*testing.T, scene){
		"power cut": func(t *testing.T, s scene) {
			if err := s.cleaned.Flush(); err != nil {
				t.Fatal(err)
			}
			want, err := readCommitted(s.cleaned, 1<<20)
			if err != nil {
				t.Fatal(err)
			}
			m, _ := openCompact(t, s.mem.CrashClone(1), "/data", s.cleaned.Config(), CleanerConfig{})
			l := m.Log(s.cleaned.tp)
			l.SetHighWatermark(l.LogEndOffset())
			for _, when := range []string{"after the start", "after the next clean"} {
				if got, err := readCommitted(l, 1<<20); err != nil || fmt.Sprint(got) != fmt.Sprint(want) {
					t.Errorf("%s: %d records, want %d: %v", when, len(got), len(want), err)
				}
				m.Clean(stoppedClock())
			}
		},
		"truncation": func(t *testing.T, s scene) {
			if err := s.cleaned.TruncateFullyAndStartAt(1); err != nil {
				t.Fatal(err)
			}
		},
		"clean by another thread": func(t *testing.T, s scene) {
			end := s.cleaned.cleaned.Load()
			makeDirty(t, s.m, s.cleaned)
			s.disk.SetRule(func(op vfs.Op) *vfs.Fault {
				if beginsCleanSegment(op) && cleanerCheckpoint(t, s.mem)[s.cleaned.tp] != end {
					t.Error("a clean begins before the previous clean is in the checkpoint")
				}
				return nil
			})
			if n := s.m.Clean(stoppedClock()); n != 1 {
				t.Errorf("%d logs cleaned", n)
			}
			s.disk.SetRule(nil)
		},
	} {
		t.Run(name, func(t *testing.T) {
			mem := vfs.NewMem()
			disk := vfs.NewFaulty(mem, nil)
			m, logs, _ := openDirty(t, disk, 2)
			var first *Log
			for _, l := range logs {
				l.KeepRemovalsFrom(func() int64 {
					if first == nil {
						first = l
					} else if l != first {
						happen(t, scene{m, mem, disk, first})
					}
					return math.MaxInt64
				})
			}
			if n := m.Clean(stoppedClock()); n != 2 {
				t.Fatalf("%d logs cleaned", n)
			}
			if got := cleanerCheckpoint(t, mem)[first.tp]; got != first.active.base {
				t.Errorf("the checkpoint has %d, want %d", got, first.active.base)
			}
		})
	}
}

func TestHungDiskStopsCompactionOnlyThere(t *testing.T) {
	for name, hangs := range map[string]func(vfs.Op) bool{
		"a clean":      beginsCleanSegment,
		"a checkpoint": func(op vfs.Op) bool { return writesCheckpoint(op, format.CleanerFile) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fs := vfs.NewFaulty(vfs.NewMem(), nil)
				m, err := openStopped(Options{FS: fs, Dirs: []string{"/a", "/b"}})
				must(t, err)
				defer func() { must(t, m.Close(t.Context())) }()
				hung, err := m.CreateLogIn("/a", TopicPartition{Topic: "hung"}, TopicID{1}, compactConfig(600))
				must(t, err)
				sound, err := m.CreateLogIn("/b", TopicPartition{Topic: "sound"}, TopicID{2}, compactConfig(600))
				must(t, err)
				makeDirty(t, m, hung)
				release := make(chan struct{})
				fs.SetRule(func(op vfs.Op) *vfs.Fault {
					if strings.HasPrefix(op.Name, "/a/") && hangs(op) {
						return &vfs.Fault{Until: release}
					}
					return nil
				})
				for range 2 {
					makeDirty(t, m, sound)
					if m.Clean(stoppedClock()); sound.CleanedBelow() != sound.active.base || len(m.CleanerStats().Uncleanable) != 2 {
						t.Errorf("the log on the sound disk is clean below %d of %d", sound.CleanedBelow(), sound.active.base)
					}
				}
				close(release)
				synctest.Wait()
				makeDirty(t, m, hung)
				if m.Clean(stoppedClock()); hung.CleanedBelow() != hung.active.base {
					t.Errorf("after the disk has responded, its log is clean below %d of %d", hung.CleanedBelow(), hung.active.base)
				}
			})
		})
	}
}

// A short segment.ms leaves thousands of small segments, which one clean replaces together.
func TestReplacingManySegmentsIsNoHang(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := vfs.NewFaulty(vfs.NewMem(), nil)
		m, l := openCompact(t, fs, "/data", compactConfig(600), CleanerConfig{})
		defer func() { must(t, m.Close(t.Context())) }()
		for range 20 {
			makeDirty(t, m, l)
		}
		l.SetConfig(compactConfig(1 << 20))
		fs.SetRule(func(op vfs.Op) *vfs.Fault {
			if op.Kind != vfs.OpRename && op.Kind != vfs.OpRemove {
				return nil
			}
			done := make(chan struct{})
			time.AfterFunc(time.Second, func() { close(done) })
			return &vfs.Fault{Until: done}
		})
		defer fs.SetRule(nil)
		segments, before := len(*l.segs.Load()), m.Progress("/data")

		if cleaned := m.Clean(stoppedClock()); cleaned != 1 {
			t.Errorf("the cleaner gave up on a disk that responds: %d logs were cleaned", cleaned)
		}
		if steps := m.Progress("/data") - before; steps < int64(segments) {
			t.Errorf("a truncation that waits for the clean of %d segments would see only %d steps of progress", segments, steps)
		}
	})
}

package storage

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/vfs"
)

func anyStray(TopicPartition, TopicID) bool { return true }

func TestNewLogDoesNotTakeAStrayBack(t *testing.T) {
	s := newSite(t, vfs.NewMem())
	defer s.stop()
	s.written(siteLog)
	s.must(s.StrayLog(siteLog))
	s.restart()
	if end := s.create(siteLog, 1).LogEndOffset(); end != 0 || s.SetAside(siteLog, TopicID{1}) != s.a {
		t.Errorf("the log ends at %d, and the stray is in %q", end, s.SetAside(siteLog, TopicID{1}))
	}
}

func TestRecallStrays(t *testing.T) {
	s := newSite(t, vfs.NewMem())
	defer s.stop()
	stray := func(tp TopicPartition, id byte, records int) {
		appendValues(t, s.create(tp, id), records, 1)
		s.must(s.StrayLog(tp))
	}
	twice, replaced := TopicPartition{Topic: "twice"}, TopicPartition{Topic: "replaced"}
	recreated, unwanted := TopicPartition{Topic: "recreated", Partition: 1}, TopicPartition{Topic: "unwanted"}
	stray(twice, 1, 5)
	stray(twice, 1, 3)
	stray(replaced, 2, 5)
	s.create(replaced, 2)
	stray(recreated, 3, 5)
	s.create(TopicPartition{Topic: "recreated"}, 4)
	stray(unwanted, 5, 5)
	s.restart()
	s.must(s.RecallStrays(func(tp TopicPartition, _ TopicID) bool { return tp != unwanted }))
	if s.Log(twice).LogEndOffset() != 3 || s.Log(replaced).LogEndOffset() != 0 || s.Log(recreated) != nil || s.Log(unwanted) != nil {
		t.Errorf("%d logs; the ends are %d and %d", len(s.Logs()), s.Log(twice).LogEndOffset(), s.Log(replaced).LogEndOffset())
	}
	// Nobody knows how much of the log was committed.
	s.must(s.Log(twice).TruncateTo(1))
	if n := s.Dirs()[0].Strays.Truncations; n != 1 {
		t.Errorf("%d truncations kept a copy", n)
	}
}

func TestStrayPutBackByHand(t *testing.T) {
	s := newSite(t, vfs.OS{})
	defer s.stop()
	home := s.written(siteLog).path
	s.must(s.StrayLog(siteLog))
	s.stop()
	strays, err := filepath.Glob(home + ".*-stray")
	s.must(errors.Join(err, os.Rename(strays[0], home)))
	s.restart()
	if end := s.Log(siteLog).LogEndOffset(); end != 1 {
		t.Errorf("the log ends at %d", end)
	}
	s.must(s.Log(siteLog).TruncateTo(0))
	if n := s.Dirs()[0].Strays.Truncations; n != 1 {
		t.Errorf("%d truncations kept a copy", n)
	}
}

func TestStraysAreCounted(t *testing.T) {
	s := newSite(t, vfs.OS{})
	defer s.stop()
	l := s.written(siteLog)
	size := l.Size()
	s.must(s.StrayLog(siteLog))
	for range 2 {
		s.Tick(stoppedClock())
		if got := s.Dirs()[0].Strays; got.Strays != 1 || got.Bytes < size {
			t.Errorf("%+v, and the log had %d bytes", got, size)
		}
		s.restart()
	}
	s.Tick(stoppedClock())
	strays, err := filepath.Glob(l.path + ".*-stray")
	s.must(errors.Join(err, os.RemoveAll(strays[0])))
	s.Tick(stoppedClock().Add(recountStraysAfter))
	if got := s.Dirs()[0].Strays; got != (StrayUsage{}) {
		t.Errorf("%+v after the stray was removed", got)
	}
}

func TestKeepObsoleteLogs(t *testing.T) {
	s := newSite(t, vfs.NewMem())
	defer s.stop()
	for i, setAside := range []func(TopicPartition) error{s.StrayObsoleteLog, s.StrayLog, s.StrayObsoleteLog} {
		s.create(siteLog, 1)
		if s.must(setAside(siteLog)); s.IsObsolete(siteLog, TopicID{1}) == (i == 1) {
			t.Errorf("stray %d is not the one that counts", i)
		}
	}
	s.must(s.KeepObsoleteLogs())
	for range 2 {
		if s.ObsoleteLogs() != nil || s.SetAside(siteLog, TopicID{1}) == "" {
			t.Errorf("obsolete: %v", s.ObsoleteLogs())
		}
		s.restart()
	}
}

// A broker that finds only a stray cannot know that the lost log was empty, and keeps the replica offline.
func TestEmptyLogBesideAStrayOutlastsAPowerCut(t *testing.T) {
	for name, then := range map[string]func(*Manager){
		"running": func(m *Manager) { m.Tick(m.opts.Now()) },
		"stopped": func(m *Manager) { must(t, m.Close(t.Context())) },
	} {
		r := committedRig(t)
		must(t, errors.Join(r.l.Flush(), r.m.StrayLog(rigPartition)))
		r.m.takingOut.Wait()
		must(t, r.m.SyncStrays())
		l, err := r.m.CreateLogIn(r.l.Dir(), rigPartition, r.l.ID(), r.cfg)
		must(t, err)
		if l.queued {
			t.Error("thousands of such logs would delay the flushes that reassignments wait for")
		}
		then(r.m)
		for seed := range uint64(20) {
			if id := format.StoredID(r.mem.CrashClone(seed), l.path); id != l.ID() {
				t.Errorf("%s, seed %d: the log has the topic id %s", name, seed, id)
				break
			}
		}
	}
}

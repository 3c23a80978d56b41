package storage

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gregor-broker/gregor/internal/diskwatch"
	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/logconfig"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// A log directory is missing for one run, in which the topic is deleted and created again.
func TestLogOfADeletedTopicDoesNotHarmItsSuccessor(t *testing.T) {
	for _, newRecords := range []int64{1, 2, 3} { // the old log has two
		s, _ := purgedSite(t)
		s.restart()
		must(t, s.StampBrokerEpoch(8))
		s.end(false)
		away := filepath.Join(t.TempDir(), "away")
		must(t, os.Rename(s.a, away))
		s.restart()
		l, err := s.CreateLogIn(s.b, siteLog, TopicID{2}, logconfig.Default())
		must(t, errors.Join(err, s.StampBrokerEpoch(9)))
		for range newRecords {
			appendKeyed(t, l, []byte("k"), []byte("v"))
		}
		s.end(false)
		must(t, errors.Join(os.RemoveAll(s.a), os.Rename(away, s.a)))
		s.restart()
		if l := s.Log(siteLog); l.ID() != (TopicID{2}) || l.LogStartOffset() != 0 || l.LogEndOffset() != newRecords {
			t.Errorf("%d new records: the log of topic %s has %s", newRecords, l.ID(), describeLog(t, l))
		}
		s.stop()
	}
}

// The topic is created again in the other log directory, whose syncs do nothing for the first.
func TestPowerCutBringsNoLogBackBesideItsSuccessor(t *testing.T) {
	for name, takeOut := range map[string]func(*Manager, TopicPartition) error{
		"deleted": (*Manager).DeleteLog, "stray": (*Manager).StrayLog, "obsolete": (*Manager).StrayObsoleteLog,
	} {
		synctest.Test(t, func(t *testing.T) {
			disk := vfs.NewMem()
			s := newSite(t, disk)
			defer s.stop()
			must(t, s.written(siteLog).Flush())
			s.restart()
			must(t, takeOut(s.Manager, siteLog))
			s.takingOut.Wait()
			l, err := s.CreateLogIn(s.b, siteLog, TopicID{2}, logconfig.Default())
			must(t, err)
			appendKeyed(t, l, []byte("k"), []byte("v"))
			must(t, l.Flush())
			for seed := range uint64(20) {
				after := &site{t: t, disk: disk.CrashClone(seed), a: s.a, b: s.b}
				after.restart()
				if id := after.Log(siteLog).ID(); id != (TopicID{2}) {
					t.Errorf("%s, seed %d: the log is of topic %s", name, seed, id)
				}
				after.stop()
			}
		})
	}
}

// The broker applies no other metadata during a deletion, so the deletion of a large topic must not sync once for each partition.
func TestFreedNamesShareOneSync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewFaulty(vfs.NewMem(), nil)
		s := newSite(t, disk)
		defer s.stop()
		create := func(dir, topic string, partition int32) error {
			_, err := s.CreateLogIn(dir, TopicPartition{Topic: topic, Partition: partition}, TopicID{1}, logconfig.Default())
			return err
		}
		var syncs atomic.Int32
		var hang *vfs.Fault
		disk.SetRule(func(op vfs.Op) *vfs.Fault {
			if op.Kind != vfs.OpSyncDir || op.Name != s.a {
				return nil
			}
			syncs.Add(1)
			return hang
		})
		for p := range int32(10) {
			must(t, create(s.a, "t", p))
			must(t, s.DeleteLog(TopicPartition{Topic: "t", Partition: p}))
		}
		if n := syncs.Load(); n != 0 {
			t.Fatalf("the deletions made %d syncs", n)
		}
		responds, began := make(chan struct{}), stoppedClock()
		hang = &vfs.Fault{Until: responds}
		for p := range int32(10) {
			if create(s.b, "t", p) == nil {
				t.Errorf("partition %d was created again before its deletion was durable", p)
			}
		}
		must(t, create(s.b, "other", 0))
		close(responds)
		synctest.Wait()
		for p := range int32(10) {
			must(t, create(s.b, "t", p))
		}
		if n, waited := syncs.Load(), time.Since(began); n != 1 || waited > diskwatch.Patience-diskwatch.LookEvery {
			t.Errorf("%d syncs, and the sound directory waited for %v", n, waited)
		}
	})
}

// An operator removes a stamp to give up a rank, which does not make the directory's logs older.
func TestLogWithoutAStampIsJudgedByItsRecords(t *testing.T) {
	s := newSite(t, vfs.Volatile{FS: vfs.OS{}})
	defer s.stop()
	home, away := s.written(siteLog).path, filepath.Join(t.TempDir(), "away")
	s.end(false)
	must(t, os.Rename(home, away))
	s.restart()
	l, err := s.CreateLogIn(s.b, siteLog, TopicID{2}, logconfig.Default())
	must(t, errors.Join(err, s.StampBrokerEpoch(9)))
	abortAndCommit(t, l)
	s.end(false)
	must(t, errors.Join(os.Rename(away, home), os.Remove(filepath.Join(s.b, format.StampFile))))
	s.restart()
	if id := s.Log(siteLog).ID(); id != (TopicID{2}) {
		t.Errorf("the log is of topic %s", id)
	}
}

// The deleted topic's log is out of reach while the broker runs, so both directories have the same broker epoch.
func TestLogThatWasInServiceLastBeatsThatOfADeletedTopic(t *testing.T) {
	for _, linked := range []bool{false, true} {
		s, home := purgedSite(t)
		back := func() {}
		if linked {
			disk := linkToDisk(t, home, false)
			disk.unmount()
			back = disk.remount
		}
		s.restart()
		if !linked {
			_ = s.dirs[0].fail(syscall.EIO)
			must(t, errors.Join(s.DeleteLog(siteLog), s.dirs[1].stamp.Write(func(s *Stamp) { s.MetadataWrite++ })))
		}
		_, err := s.CreateLogIn(s.b, siteLog, TopicID{2}, logconfig.Default())
		must(t, err)
		_ = s.Close(t.Context()) // reports a directory that has failed
		back()
		s.restart()
		if id := s.Log(siteLog).ID(); id != (TopicID{2}) {
			t.Errorf("linked %v: the log is of topic %s", linked, id)
		}
		s.stop()
	}
}

func TestDeletionDoesNotFollowALinkToALogInService(t *testing.T) {
	for successor, mountedLate := range map[TopicPartition]bool{siteLog: false, {Topic: "other"}: false, {Topic: "late"}: true} {
		s := newSite(t, vfs.Volatile{FS: vfs.OS{}})
		home := s.written(siteLog).path
		s.end(false)
		disk := linkToDisk(t, home, true)
		s.restart()
		must(t, s.DeleteLog(siteLog))
		l := s.create(successor, 2)
		appendKeyed(t, l, []byte("k"), []byte("v"))
		s.end(false)
		must(t, errors.Join(os.RemoveAll(disk.mount), os.Rename(l.path, disk.mount), os.Symlink(disk.mount, l.path)))
		if mountedLate {
			disk.unmount()
		}
		s.restart()
		if mountedLate {
			disk.remount()
		}
		s.Tick(stoppedClock().Add(time.Hour))
		if left, err := filepath.Glob(home + ".*-delete"); len(left) > 0 || err != nil {
			t.Errorf("the links %v are left: %v", left, err)
		}
		s.restart()
		if l := s.Log(successor); l == nil || l.LogEndOffset() != 1 {
			t.Errorf("the log %s was deleted", successor)
		}
		s.stop()
	}
}

func TestLinkedDiskThatCannotBeReadCostsOnlyItsLog(t *testing.T) {
	disk := vfs.NewFaulty(vfs.Volatile{FS: vfs.OS{}}, nil)
	s := newSite(t, disk)
	defer s.stop()
	home := s.written(siteLog).path
	s.end(false)
	linkToDisk(t, home, true)
	disk.SetRule(func(op vfs.Op) *vfs.Fault {
		if strings.HasPrefix(op.Name, home) && (op.Kind != vfs.OpStat || op.Name != home) {
			return &vfs.Fault{Err: syscall.EACCES}
		}
		return nil
	})
	s.restart()
	if _, err := s.CreateLogIn(s.a, siteLog, TopicID{1}, logconfig.Default()); err == nil || s.DirErr(s.a) != nil {
		t.Errorf("a new log behind the link: %v; the log directory: %v", err, s.DirErr(s.a))
	}
}

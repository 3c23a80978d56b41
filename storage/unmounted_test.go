package storage

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/logconfig"
	"github.com/gregor-broker/gregor/storage/vfs"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// kill ends the manager without a shutdown.
func (s *site) kill() {
	s.AwaitIdle()
	for _, l := range s.Logs() {
		l.shut()
	}
	s.unlock()
	s.Manager = nil
}

// end stops or kills the manager, so that the next restart only starts one.
func (s *site) end(killed bool) {
	if killed {
		s.kill()
	}
	s.stop()
	s.Manager = nil
}

// linkedDisk holds a partition that is behind a symbolic link.
type linkedDisk struct {
	t           *testing.T
	mount, away string
}

// linkToDisk moves a directory to a disk of its own, either as the disk's top directory or below that.
func linkToDisk(t *testing.T, dir string, top bool) linkedDisk {
	t.Helper()
	disk := linkedDisk{t, filepath.Join(t.TempDir(), "mount"), filepath.Join(t.TempDir(), "away")}
	target := disk.mount
	if !top {
		must(t, os.Mkdir(disk.mount, 0o700))
		target = filepath.Join(disk.mount, filepath.Base(dir))
	}
	must(t, errors.Join(os.Rename(dir, target), os.Symlink(target, dir)))
	return disk
}

func (d linkedDisk) unmount() {
	must(d.t, errors.Join(os.Rename(d.mount, d.away), os.Mkdir(d.mount, 0o700)))
}

func (d linkedDisk) remount() {
	must(d.t, errors.Join(os.RemoveAll(d.mount), os.Rename(d.away, d.mount)))
}

// abortAndCommit appends an aborted transaction and a plain record, and moves the high watermark to the end.
func abortAndCommit(t *testing.T, l *Log) {
	t.Helper()
	producer := &protocol.Producer{ID: 5}
	_, err := l.AppendAsLeader(protocol.AppendBatch(nil, protocol.BatchParams{Producer: producer, Transactional: true}, three()), AppendOptions{Version: 9})
	must(t, err)
	_, err = l.AppendAsLeader(protocol.AppendControlBatch(nil, protocol.ControlParams{ProducerID: 5, Type: protocol.ControlAbort}), AppendOptions{Origin: Coordinator, Version: 9})
	must(t, err)
	appendKeyed(t, l, []byte("k"), []byte("v"))
	l.SetHighWatermark(l.LogEndOffset())
}

func describeLog(t *testing.T, l *Log) string {
	t.Helper()
	aborted, err := l.AbortedTxns(l.LogStartOffset(), l.LogEndOffset())
	must(t, err)
	return fmt.Sprintf("%d to %d, high watermark %d, last epoch %d, aborted %v",
		l.LogStartOffset(), l.LogEndOffset(), l.HighWatermark(), l.EpochAt(l.LogEndOffset()-1), aborted)
}

// TestRunsWithoutTheLinkedDiskChangeNothing tries all ways in which the run with the disk, and two runs without it, can end.
func TestRunsWithoutTheLinkedDiskChangeNothing(t *testing.T) {
	for n := 0; n < 32; n += testutil.Size(5, 1) {
		bit := func(i int) bool { return n>>i&1 == 1 }
		top, lostEnd, kills := bit(0), bit(1), []bool{bit(2), bit(3), bit(4)}
		if lostEnd && !kills[0] {
			continue // a clean shutdown loses nothing
		}
		t.Run(fmt.Sprintf("top directory %v, lost end %v, kills %v", top, lostEnd, kills), func(t *testing.T) {
			s := newSite(t, vfs.Volatile{FS: vfs.OS{}})
			defer s.stop()
			home := s.written(siteLog).path
			s.end(false)
			disk := linkToDisk(t, home, top)
			s.restart()
			l := s.Log(siteLog)
			abortAndCommit(t, l)
			must(t, s.checkpoint(l.dir, format.HighWatermarkFile))
			if lostEnd {
				must(t, errors.Join(l.SetLogStartOffset(l.LogEndOffset()), s.CheckpointLogStarts()))
			} else {
				must(t, l.SetLogStartOffset(1))
			}
			want, size := describeLog(t, l), l.Size()
			s.end(kills[0])
			if lostEnd {
				must(t, os.Truncate(filepath.Join(home, format.FileName(0, format.LogSuffix)), size-1))
			}

			disk.unmount()
			for _, killed := range kills[1:] {
				s.restart()
				if link := s.UnmountedLink(siteLog); link != home {
					t.Fatalf("the unmounted link is %q", link)
				}
				if _, err := s.CreateLogIn(s.a, siteLog, TopicID{1}, logconfig.Default()); !errors.Is(err, kerr.KafkaStorageError) {
					t.Fatalf("a new log in the place of the unmounted one: %v", err)
				}
				other := s.create(TopicPartition{Topic: "other"}, 2)
				appendKeyed(t, other, []byte("k"), []byte("v"))
				other.SetHighWatermark(other.LogEndOffset())
				must(t, errors.Join(other.SetLogStartOffset(other.LogEndOffset()), s.CheckpointLogStarts(), s.checkpoint(other.dir, format.HighWatermarkFile)))
				s.end(killed)
			}
			disk.remount()
			s.restart()
			if got := describeLog(t, s.Log(siteLog)); got != want {
				t.Errorf("the log has %s, and had %s", got, want)
			}
		})
	}
}

func TestDiskOfAnIdleLogIsUnmountedBeforeTheShutdown(t *testing.T) {
	for _, top := range []bool{false, true} {
		s := newSite(t, vfs.Volatile{FS: vfs.OS{}})
		home := s.written(siteLog).path
		s.end(false)
		disk := linkToDisk(t, home, top)
		must(t, os.Remove(filepath.Join(home, format.SavedOffsetsFile))) // as after an upgrade
		s.restart()
		disk.unmount()
		s.restart()
		if s.Log(siteLog) != nil || !slices.Equal(s.UnmountedLinks(), []string{home}) {
			t.Errorf("top directory %v: the mount point is taken for an empty log", top)
		}
		s.stop()
	}
}

func TestReplacedDiskIsUsedOnceItHasTheTopicID(t *testing.T) {
	s, home := purgedSite(t)
	defer s.stop()
	linkToDisk(t, home, true).unmount()
	must(t, os.WriteFile(filepath.Join(home, format.PartitionMetaFile), format.EncodePartitionMeta(TopicID{1}), 0o600))
	s.restart()
	if l := s.Log(siteLog); l == nil || l.Size() != 0 || !s.LostRecords() {
		t.Error("the replica is not loaded as one that has lost its records")
	}
}

// purgedSite has a stopped manager, and a log of two records whose first one is purged.
func purgedSite(t *testing.T) (s *site, home string) {
	t.Helper()
	s = newSite(t, vfs.Volatile{FS: vfs.OS{}})
	s.written(siteLog)
	l := s.written(siteLog)
	l.SetHighWatermark(2)
	must(t, l.SetLogStartOffset(1))
	s.end(false)
	return s, l.path
}

func TestLinkThatWasLeftBehindHarmsNoLaterLog(t *testing.T) {
	s, home := purgedSite(t)
	defer s.stop()
	must(t, errors.Join(os.Rename(home, filepath.Join(s.b, "t-0")), os.Symlink(filepath.Join(t.TempDir(), "gone"), home)))
	s.restart()
	if _, err := s.BeginMove(s.Log(siteLog), s.a); !errors.Is(err, kerr.KafkaStorageError) || s.DirErr(s.a) != nil {
		t.Fatalf("the move onto the link: %v; its destination: %v", err, s.DirErr(s.a))
	}
	must(t, errors.Join(s.DeleteLog(siteLog), os.Remove(home)))
	appendKeyed(t, s.create(siteLog, 2), []byte("k"), []byte("v"))
	s.restart()
	if start := s.Log(siteLog).LogStartOffset(); start != 0 {
		t.Errorf("the new topic starts at %d", start)
	}
}

func TestCleanShutdownVouchesOnlyForTheLogsThatItClosed(t *testing.T) {
	s := newSite(t, vfs.Volatile{FS: vfs.OS{}})
	defer s.stop()
	home := s.written(siteLog).path
	s.restart() // so that the segment has index files, which become outdated
	abortAndCommit(t, s.Log(siteLog))
	want, err := s.Log(siteLog).AbortedTxns(0, 6)
	must(t, errors.Join(err, s.StrayLog(siteLog)))
	abortAndCommit(t, s.written(siteLog)) // a copy that ends at the same offset
	s.end(false)
	strays, err := filepath.Glob(home + ".*-stray")
	must(t, errors.Join(err, os.RemoveAll(home), os.Rename(strays[0], home)))
	s.restart()
	if got, err := s.Log(siteLog).AbortedTxns(0, 6); err != nil || len(got) != 1 || !slices.Equal(got, want) {
		t.Errorf("the aborted transactions are %v, want %v: %v", got, want, err)
	}
}

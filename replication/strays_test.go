package replication

import (
	"errors"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/storage"
	"github.com/gregor-broker/gregor/storage/logconfig"
	"github.com/gregor-broker/gregor/storage/vfs"
)

func TestOnlyAWatchedEventDeletesALog(t *testing.T) {
	for name, then := range map[string][]testTopic{
		"topic is gone":      nil,
		"topic is another":   {{name: "t", n: 2, partitions: 1, replicas: []int32{1}}},
		"replica moved away": {{name: "t", n: 1, epoch: 1, partitions: 1, replicas: []int32{2}}},
	} {
		for _, relists := range []bool{false, true} {
			d := newDisk(t)
			logs := d.open(t)
			w := newWorld(t, logs)
			w.relists = true // a listing in the past does not matter
			w.set(topicT)
			produce(t, w.find("t", 0), 5)
			w.relists = relists
			w.set(then...)
			if kept := logs.SetAside(storage.TopicPartition{Topic: "t"}, topicT.id()) != ""; kept != relists {
				t.Errorf("%s, in a listing: %v; set aside: %q", name, relists, strays(t, d))
			}
			closeLogs(t, logs)
		}
	}
}

// A power cut takes the topic id of a log that was never synced.
func TestLogWithoutATopicIDIsSetAsideOnlyIfItHasRecords(t *testing.T) {
	for _, records := range []int{0, 1} {
		d := newDisk(t)
		logs := d.open(t)
		w := newWorld(t, logs)
		w.set(topicT)
		if records > 0 {
			produce(t, w.find("t", 0), records)
		}
		killed := d.fs.(*vfs.Mem).KillClone()
		closeLogs(t, logs)
		if err := killed.Remove("/d/t-0/partition.metadata"); err != nil {
			t.Fatal(err)
		}
		d.fs = killed
		logs = d.open(t)
		w = newWorld(t, logs)
		w.set(topicT)
		if s := w.find("t", 0).Snapshot(); s.Err != nil || s.LogEnd != 0 || len(strays(t, d)) != records {
			t.Errorf("%d records: %+v, strays %q", records, s, strays(t, d))
		}
		closeLogs(t, logs)
	}
}

func TestARecordedDeletionDeletesALogAfterANewListing(t *testing.T) {
	d := newDisk(t)
	logs := d.open(t)
	defer closeLogs(t, logs)
	w := newWorld(t, logs)
	w.set(topicT)
	produce(t, w.find("t", 0), 5)
	w.relists, w.deleted = true, []testTopic{topicT}
	w.set()
	if len(logs.Logs()) > 0 || len(strays(t, d)) > 0 {
		t.Errorf("%d logs are left, and the strays %q", len(logs.Logs()), strays(t, d))
	}
}

// The broker was cut off during an unclean election and a move, and its watch then brings both at once.
func TestABypassedLogIsSetAside(t *testing.T) {
	logs := newDisk(t).open(t)
	defer closeLogs(t, logs)
	w := newWorld(t, logs)
	w.set(topicT)
	produce(t, w.find("t", 0), 5)
	w.set(testTopic{name: "t", n: 1, epoch: 1, partitions: 1, replicas: []int32{2}, bypassed: []int32{1}})
	if logs.SetAside(storage.TopicPartition{Topic: "t"}, topicT.id()) == "" || len(logs.ObsoleteLogs()) > 0 {
		t.Error("the log was deleted, or will be")
	}
}

// withStray is a disk on which the five records of topicT are set aside.
func withStray(t *testing.T, d disk) {
	t.Helper()
	logs := d.open(t)
	w := newWorld(t, logs)
	w.set(topicT)
	produce(t, w.find("t", 0), 5)
	w.relists = true
	w.set()
	closeLogs(t, logs)
}

func TestReplicaThatReturnsBeginsEmpty(t *testing.T) {
	back := testTopic{name: "t", n: 1, epoch: 2, partitions: 1, replicas: []int32{2, 1}, isr: []int32{2}}
	for _, running := range []bool{true, false} {
		d := newDisk(t)
		withStray(t, d)
		w := newWorld(t, reopened(t, d))
		if running {
			w.set()
		}
		w.set(back)
		if s := w.find("t", 0).Snapshot(); s.Err != nil || s.LogEnd != 0 || len(strays(t, d)) != 1 {
			t.Errorf("reassigned while running: %v; %+v, strays %q", running, s, strays(t, d))
		}
	}
}

// The partition has no leader at the start, and the stray is from an earlier assignment.
func TestStrayDoesNotKeepANewReplicaOffline(t *testing.T) {
	for _, adding := range [][]int32{{1}, nil} {
		d := newDisk(t)
		withStray(t, d)
		w := newWorld(t, reopened(t, d))
		w.set(testTopic{name: "t", n: 1, epoch: 2, partitions: 1, replicas: []int32{2, 1}, isr: []int32{}, adding: adding, leaderless: true})
		if s := w.find("t", 0).Snapshot(); (s.Err == nil) != (adding != nil) || len(strays(t, d)) != 1 {
			t.Errorf("adding %v: %+v, strays %q", adding, s, strays(t, d))
		}
	}
}

// The broker has a stray on one disk and the only replica on another, and starts once without that disk.
func TestStrayDoesNotStandInForAMissingDisk(t *testing.T) {
	d := newDisk(t)
	d.dirs = []string{"/a", "/b"}
	withStray(t, d)
	logs := d.open(t)
	if _, err := logs.CreateLogIn("/b", storage.TopicPartition{Topic: "t"}, topicT.id(), logconfig.Default()); err != nil {
		t.Fatal(err)
	}
	w := newWorld(t, logs)
	w.set(topicT)
	produce(t, w.find("t", 0), 50)
	closeLogs(t, logs)

	logs = disk{fs: d.fs, dirs: d.dirs[:1]}.open(t)
	w = newWorld(t, logs)
	w.set(topicT)
	if _, err := w.find("t", 0).Append(batchOf(1, "v"), AppendOptions{}); !errors.Is(err, kerr.KafkaStorageError) {
		t.Errorf("a write without the disk: %v", err)
	}
	closeLogs(t, logs)

	w = newWorld(t, reopened(t, d))
	w.set(topicT)
	if end := w.find("t", 0).Snapshot().LogEnd; end != 50 {
		t.Errorf("the log ends at %d", end)
	}
}

// fullDisk has no usable bytes while full is set.
type fullDisk struct {
	vfs.FS
	full bool
}

func (d *fullDisk) Usage(dir string) (total, usable int64, err error) {
	if total, usable, err = d.FS.Usage(dir); d.full {
		usable = 0
	}
	return total, usable, err
}

// A follower that has not truncated gets no further than the leader's "diverging", which does not count as progress.
func TestFollowerWithoutRoomForACopyDoesNotTruncate(t *testing.T) {
	fs := &fullDisk{FS: vfs.NewMem(), full: true}
	d := disk{fs: fs, dirs: []string{"/d"}}
	w := newWorld(t, reopened(t, d))
	w.set(topicT)
	p := w.find("t", 0)
	produce(t, p, 2)
	produce(t, p, 3)
	w.set(testTopic{name: "t", n: 1, epoch: 1, partitions: 1, replicas: []int32{2, 1}, isr: []int32{2}})
	_, err := p.truncate(1, EpochEnd{Epoch: 0, EndOffset: 2})
	if s := p.Snapshot(); !errors.Is(err, storage.ErrNoCopy) || !strings.Contains(err.Error(), "/d needs") || s.Err != nil || s.LogEnd != 5 {
		t.Fatalf("%v, %+v", err, s)
	}
	fs.full = false
	if _, err := p.truncate(1, EpochEnd{Epoch: 0, EndOffset: 2}); err != nil || p.Snapshot().LogEnd != 2 || len(strays(t, d)) != 1 {
		t.Errorf("%v, %+v, strays %q", err, p.Snapshot(), strays(t, d))
	}
}

package storage

import (
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/logconfig"
	"github.com/gregor-broker/gregor/storage/logdir"
	"github.com/gregor-broker/gregor/storage/vfs"
)

func smallSegments() LogConfig {
	cfg := logconfig.Default()
	cfg.SegmentBytes = 2000
	return cfg
}

func openTwoDirs(t *testing.T, disk vfs.FS) *Manager {
	t.Helper()
	m, err := openStopped(Options{FS: disk, Dirs: []string{"a", "b"}, NodeID: 1, BrokerEpoch: 7, Defaults: smallSegments()})
	must(t, err)
	return m
}

// stoppedWithLogs is a disk with three logs of several segments in the first directory, after a clean stop.
func stoppedWithLogs(t *testing.T) *vfs.Mem {
	t.Helper()
	disk := vfs.NewMem()
	m := openTwoDirs(t, disk)
	for i := range int32(3) {
		l, err := m.CreateLogIn("a", TopicPartition{Topic: "t", Partition: i}, TopicID{1}, smallSegments())
		must(t, err)
		appendValues(t, l, 20, 500)
		l.hw.Store(l.LogEndOffset())
	}
	must(t, m.Close(t.Context()))
	return disk
}

// TestDirectoryFailsWhileLogsLoad: a log that was not loaded has no segments, and whoever touched it ended the process.
func TestDirectoryFailsWhileLogsLoad(t *testing.T) {
	m := openTwoDirs(t, vfs.NewFaulty(stoppedWithLogs(t), func(op vfs.Op) *vfs.Fault {
		if op.Kind == vfs.OpRead && strings.HasPrefix(op.Name, "a/t-1/") {
			return &vfs.Fault{Err: syscall.EIO}
		}
		return nil
	}))
	defer m.Close(t.Context())
	if m.DirErr("a") == nil || m.DirErr("b") != nil {
		t.Fatalf("a: %v, b: %v", m.DirErr("a"), m.DirErr("b"))
	}
	if n := len(m.Logs()); n > 0 {
		t.Errorf("%d logs of the failed directory are handed out", n)
	}
	if m.LostRecords() {
		t.Error("logs that cannot be read count as lost")
	}
}

// TestPowerCutAfterALogWasEmptied: the old recovery point must not vouch for what is written below it afterwards.
func TestPowerCutAfterALogWasEmptied(t *testing.T) {
	disk, tp := stoppedWithLogs(t), TopicPartition{Topic: "t", Partition: 0}
	files, err := disk.List("a/t-0")
	must(t, err)
	for _, f := range files {
		if strings.HasPrefix(f.Name, "0") {
			must(t, disk.Remove("a/t-0/"+f.Name))
		}
	}
	m := openTwoDirs(t, disk)
	defer m.Close(t.Context())
	appendValues(t, m.Log(tp), 15, 500)
	for seed := range uint64(30) {
		after := openTwoDirs(t, disk.CrashClone(seed))
		must(t, after.DirErr("a"))
		batches, err := readAll(after.Log(tp), 1<<20)
		must(t, err)
		next := int64(0)
		for _, b := range batches {
			if b.BaseOffset() != next || !b.ValidCRC() {
				t.Fatalf("seed %d: the log is torn behind offset %d", seed, next)
			}
			next = b.LastOffset() + 1
		}
		must(t, after.Close(t.Context()))
	}
}

// TestProducerOfOldRecordsOutlivesARestart: its answer may have been lost in the restart, and it sends its batch again.
func TestProducerOfOldRecordsOutlivesARestart(t *testing.T) {
	const day = 24 * time.Hour
	disk, tp := stoppedWithLogs(t), TopicPartition{Topic: "t"}
	duplicate := func(m *Manager) bool {
		params := protocol.BatchParams{BaseTimestamp: 1, Producer: &protocol.Producer{ID: 7}}
		res, err := m.Log(tp).AppendAsLeader(protocol.AppendBatch(nil, params, three()), AppendOptions{Version: 9})
		must(t, err)
		return res.Duplicate
	}
	m := openTwoDirs(t, disk)
	duplicate(m)
	must(t, m.Close(t.Context()))

	m = openTwoDirs(t, disk)
	defer m.Close(t.Context())
	m.Log(tp).expireProducers(stoppedClock().Add(10*time.Minute), day.Milliseconds())
	if !duplicate(m) {
		t.Fatal("the batch was written twice")
	}
	m.Log(tp).expireProducers(stoppedClock().Add(2*time.Hour), day.Milliseconds())
	if n, _ := m.Log(tp).Producers(); n != 0 {
		t.Errorf("%d producers are known hours after the start", n)
	}
}

// A process that was killed has made the log directories, and has not synced their parent.
func TestLogDirsThatExistedEmptySurviveAPowerCut(t *testing.T) {
	disk := vfs.NewMem()
	must(t, disk.MkdirAll("a"))
	must(t, disk.MkdirAll("b"))
	must(t, openTwoDirs(t, disk).Close(t.Context()))
	for seed := range uint64(20) {
		if _, err := disk.CrashClone(seed).Stat("b/" + format.MetaPropertiesFile); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
	}
}

func TestFormattedLogDirSurvivesAPowerCut(t *testing.T) {
	disk := vfs.NewMem()
	must(t, logdir.Format(disk, "data/logs", logdir.Identity{ClusterID: "cluster", NodeID: 1}))
	for seed := range uint64(20) {
		if _, err := disk.CrashClone(seed).Stat("data/logs/" + format.MetaPropertiesFile); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
	}
}

// The user may write to the parent directory, but not read it.
func TestFormatNeedsNoPermissionToSyncTheParent(t *testing.T) {
	disk := vfs.NewFaulty(vfs.NewMem(), func(op vfs.Op) *vfs.Fault {
		if op.Kind == vfs.OpSyncDir && op.Name == "data" {
			return &vfs.Fault{Err: syscall.EACCES}
		}
		return nil
	})
	must(t, logdir.Format(disk, "data/logs", logdir.Identity{ClusterID: "cluster", NodeID: 1}))
}

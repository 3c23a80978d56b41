package storage

import (
	"context"
	"errors"
	"math"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/logconfig"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// TestASlowDuty: while a checkpoint is being written, which hangs, the same directory's logs are flushed, what is too old is
// deleted, and so is what was deleted before.
func TestASlowDuty(t *testing.T) {
	faulty := vfs.NewFaulty(vfs.NewMem(), nil)
	m, err := Open(Options{
		FS: faulty, Dirs: []string{"a"}, NodeID: 1, Cleaner: CleanerConfig{Disabled: true},
		FlushCheckInterval: time.Millisecond, RetentionCheckInterval: time.Millisecond, RecoveryCheckpointInterval: time.Millisecond,
	})
	if err != nil {
		t.Fatal(err)
	}
	create := func(topic string, change func(*LogConfig)) *Log {
		t.Helper()
		cfg := logconfig.Default()
		change(&cfg)
		l, err := m.CreateLog(TopicPartition{Topic: topic, Partition: 0}, TopicID{1}, cfg)
		if err != nil {
			t.Fatal(err)
		}
		return l
	}
	flushed := create("flushed", func(c *LogConfig) { c.FlushMs, c.RetentionMs = 1, -1 })
	expired := create("expired", func(c *LogConfig) { c.RetentionMs = 1 })
	deleted := create("deleted", func(c *LogConfig) { c.FileDeleteDelayMs = 1 })
	hanging, release, removed := make(chan struct{}), make(chan struct{}), make(chan struct{})
	var hang, remove sync.Once
	faulty.SetRule(func(op vfs.Op) *vfs.Fault {
		switch {
		case op.Kind == vfs.OpSync && strings.Contains(op.Name, format.RecoveryPointFile):
			hang.Do(func() { close(hanging) })
			return &vfs.Fault{Until: release}
		case op.Kind == vfs.OpRemove && strings.HasSuffix(op.Name, format.DeleteDirSuffix):
			remove.Do(func() { close(removed) })
		}
		return nil
	})
	m.Start()
	await := func(what string, ch <-chan struct{}) {
		t.Helper()
		select {
		case <-ch:
		case <-time.After(time.Minute):
			t.Fatalf("%s did not happen", what)
		}
	}
	await("a checkpoint", hanging)
	for _, l := range []*Log{flushed, expired} {
		b := protocol.AppendBatch(nil, protocol.BatchParams{BaseTimestamp: 1}, three())
		if _, err := l.AppendAsLeader(b, AppendOptions{Version: 9}); err != nil {
			t.Fatal(err)
		}
		l.SetHighWatermark(3)
	}
	if err := m.DeleteLog(deleted.TopicPartition()); err != nil {
		t.Fatal(err)
	}
	await("the deletion", removed)
	done := make(chan struct{})
	go func() {
		for flushed.recoveryPoint.Load() < 3 || expired.LogStartOffset() < 3 {
			time.Sleep(time.Millisecond)
		}
		close(done)
	}()
	await("flush.ms or retention.ms", done)
	close(release)
	if err := m.Close(t.Context()); err != nil {
		t.Error(err)
	}
}

// TestStopInterruptsDuties: what is done to all logs in turn ends with the one that it is at. What has to be done before the
// end the stop does itself, faster, and to its deadline.
func TestStopInterruptsDuties(t *testing.T) {
	faulty := vfs.NewFaulty(vfs.NewMem(), nil)
	m, err := Open(Options{FS: faulty, Dirs: []string{"a"}, NodeID: 1, FlushCheckInterval: time.Millisecond, RecoveryCheckpointInterval: time.Millisecond})
	if err != nil {
		t.Fatal(err)
	}
	for i := range int32(50) {
		l, err := m.CreateLog(TopicPartition{Topic: "t", Partition: i}, TopicID{1}, logconfig.Default())
		if err != nil {
			t.Fatal(err)
		}
		b := protocol.AppendBatch(nil, protocol.BatchParams{BaseTimestamp: 1}, three())
		if _, err := l.AppendAsLeader(b, AppendOptions{Version: 9}); err != nil {
			t.Fatal(err)
		}
	}
	reached, release := make(chan struct{}), make(chan struct{})
	var written atomic.Int64
	faulty.SetRule(func(op vfs.Op) *vfs.Fault {
		if op.Kind != vfs.OpSync || !strings.Contains(op.Name, format.EpochFile) {
			return nil
		}
		if written.Add(1) == 1 {
			close(reached)
		}
		return &vfs.Fault{Until: release}
	})
	m.Start()
	<-reached
	late, cancel := context.WithCancel(t.Context())
	cancel() // so that the stop writes nothing itself
	closed := make(chan error, 1)
	go func() { closed <- m.Close(late) }()
	for !m.background.stopped.Load() {
		time.Sleep(time.Millisecond)
	}
	close(release)
	if err := <-closed; !errors.Is(err, context.Canceled) {
		t.Errorf("the stop beyond its deadline says %v", err)
	}
	if n := written.Load(); n != 1 {
		t.Errorf("the epochs of %d logs were written, want those of one", n)
	}
}

// TestUnusedEpochs: a start begins an epoch in every log. While nothing is written in it, neither the checkpoint of the
// epochs nor a stop has anything to sync; with the first record the file is as it should be.
func TestUnusedEpochs(t *testing.T) {
	faulty := vfs.NewFaulty(vfs.NewMem(), nil)
	open := func() (*Manager, *Log) {
		t.Helper()
		m, err := openStopped(Options{FS: faulty, Dirs: []string{"a"}, NodeID: 1})
		if err != nil {
			t.Fatal(err)
		}
		l, err := m.CreateLog(TopicPartition{Topic: "t", Partition: 0}, TopicID{1}, logconfig.Default())
		if err != nil {
			t.Fatal(err)
		}
		return m, l
	}
	add := func(l *Log, epoch int32) {
		t.Helper()
		b := protocol.AppendBatch(nil, protocol.BatchParams{BaseTimestamp: stoppedClock().UnixMilli()}, three())
		if _, err := l.AppendAsLeader(b, AppendOptions{Version: 9, LeaderEpoch: epoch}); err != nil {
			t.Fatal(err)
		}
	}
	for epoch := range int32(6) {
		m, l := open()
		if err := l.AssignEpoch(epoch, l.LogEndOffset()); err != nil {
			t.Fatal(err)
		}
		if epoch%2 == 0 {
			add(l, epoch)
		} else {
			faulty.SetRule(func(op vfs.Op) *vfs.Fault {
				if op.Kind == vfs.OpSync && len(op.Name) > len("a/t-0") && op.Name[:len("a/t-0")] == "a/t-0" {
					t.Errorf("epoch %d, of which there is no record: %s is synced", epoch, op.Name)
				}
				return nil
			})
		}
		m.Tick(stoppedClock().Add(2 * time.Minute))
		if err := m.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
		faulty.SetRule(nil)
		m, l = open()
		var want []EpochStart
		for e := int32(0); e <= epoch; e += 2 {
			want = append(want, EpochStart{Epoch: e, StartOffset: int64(e) / 2 * 3})
		}
		if got := l.EpochEntries(); len(got) != len(want) || got[len(got)-1] != want[len(want)-1] {
			t.Errorf("after epoch %d: %v, want %v", epoch, got, want)
		}
		if got, end := l.EndOffsetForEpoch(math.MaxInt32); got != -1 || end != -1 {
			t.Errorf("an epoch to come ended at %d, %d", got, end)
		}
		if err := m.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
}

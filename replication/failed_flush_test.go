package replication

import (
	"errors"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage"
	"github.com/gregor-broker/gregor/storage/logconfig"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// unflushable is a log with flush.messages=1 on a disk that takes batches, but has no room for the topic id, which the first sync writes again.
type unflushable struct {
	log   *storage.Log
	logs  *storage.Manager
	files *vfs.Faulty
}

func newUnflushable(t *testing.T) unflushable {
	files := vfs.NewFaulty(vfs.NewMem(), nil)
	logs := disk{fs: files, dirs: []string{"/d"}}.open(t)
	t.Cleanup(func() { closeLogs(t, logs) })
	cfg := logconfig.Default()
	cfg.FlushMessages = 1
	log, err := logs.CreateLogIn("/d", storage.TopicPartition{Topic: "t"}, storage.TopicID{1}, cfg)
	if err != nil {
		t.Fatal(err)
	}
	files.SetRule(func(op vfs.Op) *vfs.Fault {
		if op.Kind == vfs.OpWrite && strings.HasSuffix(op.Name, "partition.metadata") {
			return &vfs.Fault{Err: syscall.ENOSPC}
		}
		return nil
	})
	return unflushable{log, logs, files}
}

func TestRetryAfterAFailedFlushIsCommitted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		u := newUnflushable(t)
		p := newPartition(ledBy1(t, 1).env, "t", storage.TopicID{1}, 0, false, u.log, nil)
		mustAssign(t, p, 1, 1, 1)
		send := func() (storage.AppendResult, error) {
			res, err := p.Append(producerBatch(protocol.BatchParams{Producer: &protocol.Producer{ID: 5}}, 2, "v"), AppendOptions{Acks: -1, Version: 13})
			if err != nil {
				t.Fatal(err)
			}
			var wait ProduceWait
			wait.Add(p, res.LastOffset+1)
			wait.Wait(t.Context(), time.Minute)
			return res, wait.Err(0)
		}
		for range 2 {
			if _, err := send(); !errors.Is(err, kerr.KafkaStorageError) || u.log.LogEndOffset() != 2 || p.highWatermark() != 0 {
				t.Fatalf("without room: %v, log end %d, high watermark %d", err, u.log.LogEndOffset(), p.highWatermark())
			}
		}
		u.files.SetRule(nil)
		if res, err := send(); err != nil || !res.Duplicate || p.highWatermark() != 2 {
			t.Errorf("with room: %+v, %v, high watermark %d", res, err, p.highWatermark())
		}
	})
}

// A fetch from the end of the log would confirm records that are not synced, and would bring no records whose append reports that end.
func TestCopyContinuesAfterAFailedFlush(t *testing.T) {
	for role, start := range map[string]func(*testing.T, *storage.Log) *Partition{
		"follower": func(t *testing.T, log *storage.Log) *Partition {
			p := newPartition(ledBy1(t, 1).env, "t", storage.TopicID{1}, 0, false, log, nil)
			mustAssign(t, p, 2, 2, 1, 2)
			return p
		},
		"leader of a shadow": func(t *testing.T, log *storage.Log) *Partition {
			s := &testShadow{Partition: newPartition(newShadow(t, 1).env, "t", storage.TopicID{1}, 0, false, log, nil), t: t, replicas: []int32{1}}
			s.become(metadata.LinkShadow, 1000)
			return s.Partition
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			u := newUnflushable(t)
			p := start(t, u.log)
			epoch := p.LeaderEpoch()
			if err := p.take(epoch, 0, &Fetched{Records: leadersBatch(t, 0, 2), HighWatermark: 2}); err != nil || u.log.LogEndOffset() != 2 {
				t.Fatalf("%s without room: %v, log end %d", role, err, u.log.LogEndOffset())
			}
			syncCopies([]*Partition{p})
			synctest.Wait()
			if at, err := p.position(epoch); err == nil {
				t.Errorf("the %s fetches from %d before its sync", role, at.Offset)
			}
			u.files.SetRule(nil)
			u.logs.AwaitIdle()
			time.Sleep(syncRetryPause) // in simulated time
			synctest.Wait()
			if at, err := p.position(epoch); err != nil || at.Offset != 2 {
				t.Fatalf("%s with room: position %d, %v", role, at.Offset, err)
			}
			if err := p.take(epoch, 2, &Fetched{HighWatermark: 2}); err != nil || p.highWatermark() != 2 {
				t.Errorf("%s with room: %v, high watermark %d", role, err, p.highWatermark())
			}
		})
	}
}

package storage

import (
	"errors"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/logconfig"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// The clock is real, because a goroutine waits for a mutex behind the fsync.
func TestTakingALogOutDoesNotWaitForAnFsync(t *testing.T) {
	for suffix, takeOut := range map[string]func(*Manager, TopicPartition) error{
		format.DeleteDirSuffix: (*Manager).DeleteLog, format.StrayDirSuffix: (*Manager).StrayLog,
	} {
		t.Run(suffix, func(t *testing.T) {
			t.Parallel()
			v := newSmallVolume(t, 0)
			must(t, v.append(Client))
			syncing, until := make(chan struct{}), make(chan struct{})
			began, release := sync.OnceFunc(func() { close(syncing) }), sync.OnceFunc(func() { close(until) })
			defer release()
			v.disk.SetRule(func(op vfs.Op) *vfs.Fault {
				if op.Kind != vfs.OpSync || !strings.HasSuffix(op.Name, format.LogSuffix) {
					return nil
				}
				began()
				return &vfs.Fault{Until: until}
			})
			v.l.FlushSoon()
			go v.m.AwaitIdle()
			<-syncing

			must(t, takeOut(v.m, smallLog))
			_, err := v.m.CreateLog(smallLog, TopicID{2}, logconfig.Default())
			if v.m.Log(smallLog) != nil || !errors.Is(err, kerr.KafkaStorageError) || !errors.Is(err, ErrBeingDeleted) {
				t.Fatalf("a log of the same name during the fsync: %v", err)
			}
			_, err = v.m.CreateLog(TopicPartition{Topic: "other"}, TopicID{3}, logconfig.Default())
			must(t, err)

			release()
			v.m.takingOut.Wait()
			l, err := v.m.CreateLog(smallLog, TopicID{2}, logconfig.Default())
			must(t, err)
			files, err := v.mem.List("/d")
			must(t, err)
			renamed := 0
			for _, f := range files {
				if strings.HasSuffix(f.Name, suffix) {
					renamed++
				}
			}
			if l.LogEndOffset() != 0 || renamed != 1 {
				t.Errorf("the new log ends at %d: %v", l.LogEndOffset(), files)
			}
		})
	}
}

package storage

import (
	"strings"
	"testing"
	"time"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/logconfig"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// oneRecord is a batch of one record.
func oneRecord(key, value string, ts int64) []byte {
	return protocol.AppendBatch(nil, protocol.BatchParams{BaseTimestamp: ts}, []protocol.Record{{Key: []byte(key), Value: []byte(value)}})
}

// holdOps has the operations that match wait until release is called. reached tells of the first of them.
func holdOps(disk *vfs.Faulty, match func(vfs.Op) bool) (reached <-chan struct{}, release func()) {
	at, until := make(chan struct{}, 1), make(chan struct{})
	disk.SetRule(func(op vfs.Op) *vfs.Fault {
		if !match(op) {
			return nil
		}
		select {
		case at <- struct{}{}:
		default:
		}
		return &vfs.Fault{Until: until}
	})
	return at, func() { close(until) }
}

// TestRetentionKeepsWhatCameSince: all records are due, and one more comes while retention makes the file that is to follow
// the last segment.
func TestRetentionKeepsWhatCameSince(t *testing.T) {
	const hour = 3600_000
	for name, change := range map[string]func(*LogConfig){
		"retention.ms":    func(c *LogConfig) { c.RetentionMs = hour },
		"retention.bytes": func(c *LogConfig) { c.RetentionBytes = 0 },
	} {
		t.Run(name, func(t *testing.T) {
			now := stoppedClock().Add(24 * time.Hour) // the files are as old as that
			disk := vfs.NewFaulty(vfs.NewMem(), nil)
			cfg := logconfig.Default()
			cfg.RetentionMs = -1
			change(&cfg)
			_, l := openCompact(t, disk, "/d", cfg, CleanerConfig{})
			for _, ago := range []int64{3 * hour, 2 * hour} {
				if _, err := l.AppendAsLeader(oneRecord("k", "old", now.UnixMilli()-ago), AppendOptions{Version: 9, Now: now.Add(-time.Duration(ago) * time.Millisecond)}); err != nil {
					t.Fatal(err)
				}
			}
			l.SetHighWatermark(2)
			reached, release := holdOps(disk, func(op vfs.Op) bool {
				return op.Kind == vfs.OpCreate && strings.HasSuffix(op.Name, format.NextSuffix)
			})
			done := make(chan struct{})
			go func() {
				defer close(done)
				retain(t, l, now)
			}()
			<-reached
			if _, err := l.AppendAsLeader(oneRecord("k", "new", now.UnixMilli()), AppendOptions{Version: 9, Now: now}); err != nil {
				t.Fatal(err)
			}
			l.SetHighWatermark(3)
			release()
			<-done
			if start := l.LogStartOffset(); start > 2 {
				t.Errorf("the record at 2 was acknowledged a moment ago, and the log starts at %d", start)
			}
			later := now
			if cfg.RetentionMs > 0 {
				later = now.Add(2 * time.Hour)
			}
			retain(t, l, later)
			if start := l.LogStartOffset(); start != 3 {
				t.Errorf("the next retention finds all records due, and the log starts at %d", start)
			}
		})
	}
}

func TestFirstRetentionCheckComesAfterTheInitialDelay(t *testing.T) {
	began := stoppedClock()
	m, err := openStopped(Options{FS: vfs.NewMem(), Dirs: []string{"d"}, Now: func() time.Time { return began }, InitialTaskDelay: 30 * time.Second})
	must(t, err)
	defer m.Close(t.Context())
	cfg := smallSegments()
	cfg.RetentionBytes = 0
	l, err := m.CreateLogIn("d", TopicPartition{Topic: "t"}, TopicID{1}, cfg)
	must(t, err)
	for _, step := range []struct {
		after   time.Duration
		deletes bool
	}{{29 * time.Second, false}, {30 * time.Second, true}, {5 * time.Minute, false}, {330 * time.Second, true}} {
		appendValues(t, l, 10, 500)
		l.SetHighWatermark(l.LogEndOffset())
		before := l.LogStartOffset()
		m.Tick(began.Add(step.after))
		if deleted := l.LogStartOffset() > before; deleted != step.deletes {
			t.Errorf("%v after the start: deleted %v", step.after, deleted)
		}
	}
}

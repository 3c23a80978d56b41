package storage

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/gregor-broker/gregor/storage/logconfig"
	"github.com/gregor-broker/gregor/storage/vfs"
)

func TestEmptyLogKeepsTheEpochOfItsLastRecord(t *testing.T) {
	for name, empty := range map[string]func(*testing.T, *Log) error{
		"expired": func(t *testing.T, l *Log) error {
			retain(t, l, stoppedClock().Add(365*24*time.Hour))
			return nil
		},
		"begun at the leader's start": func(_ *testing.T, l *Log) error {
			if err := l.TruncateFullyAndStartAt(2); err != nil {
				return err
			}
			return l.SetPreviousEpoch(4)
		},
	} {
		t.Run(name, func(t *testing.T) {
			disk := vfs.NewMem()
			m, l := openCompact(t, disk, "/d", logconfig.Default(), CleanerConfig{})
			for _, epoch := range []int32{3, 4} {
				if _, err := l.AppendAsLeader(oneRecord("k", "v", stoppedClock().UnixMilli()), AppendOptions{Version: 9, LeaderEpoch: epoch}); err != nil {
					t.Fatal(err)
				}
			}
			l.SetHighWatermark(2)
			if err := empty(t, l); err != nil {
				t.Fatal(err)
			}
			for start := range int32(3) {
				if err := l.AssignEpoch(5+start, 2); err != nil { // a leader that writes nothing
					t.Fatal(err)
				}
				if end, epochs := l.RecordEpochs(10); l.LogStartOffset() != 2 || end != 2 || !slices.Equal(epochs, []EpochStart{{Epoch: 4, StartOffset: 1}}) {
					t.Fatalf("after %d starts the log is [%d, %d) with the epochs %v", start, l.LogStartOffset(), end, epochs)
				}
				if err := m.Close(context.Background()); err != nil {
					t.Fatal(err)
				}
				m, l = openCompact(t, disk, "/d", logconfig.Default(), CleanerConfig{})
			}
		})
	}
}

func TestEpochsAreNotCopiedForEachNewOne(t *testing.T) {
	const epochs = 100_000
	allocations := testing.AllocsPerRun(1, func() {
		var c epochCache
		for n := range int32(epochs) {
			c.assign(n, int64(n))
		}
	})
	if allocations > 100 {
		t.Errorf("%v allocations for %d epochs", allocations, epochs)
	}
}

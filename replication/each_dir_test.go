package replication

import (
	"testing"
	"time"

	"github.com/gregor-broker/gregor/storage/vfs"
)

// The stall watch sees nothing here: no client waits, and the lock is held as by a worker whose disk hangs.
// The clock is the real one, because a goroutine that waits for a mutex stops the simulated clock.
func TestWalksOverAllPartitionsPassALogDirectoryThatHangs(t *testing.T) {
	t.Parallel()
	logs := disk{fs: vfs.NewMem(), dirs: []string{"/a", "/b"}}.open(t)
	t.Cleanup(func() { closeLogs(t, logs) })
	w := newWorld(t, logs)
	w.set(testTopic{name: "t", n: 1, partitions: 2, replicas: []int32{1}})
	hung, healthy := w.find("t", 0), w.find("t", 1)
	hold := w.m.Hold(time.Minute)
	hung.role.Lock()
	defer hung.role.Unlock()
	done := make(chan struct{})
	go func() {
		defer close(done)
		if st := w.m.Stats(); st.Partitions != 2 || st.Leaders != 1 {
			t.Errorf("stats: %+v", st)
		}
		var seen []*Partition
		for p := range w.m.Snapshots {
			seen = append(seen, p)
		}
		if len(seen) != 1 || seen[0] != healthy {
			t.Errorf("%d snapshots", len(seen))
		}
		if st, open := w.m.ProducerStats(time.Now(), time.Hour), w.m.WithOpenTransactions(); st.Producers+len(open)+len(w.m.DegradedReplicas()) > 0 {
			t.Errorf("producers: %+v, %d partitions with open transactions", st, len(open))
		}
		copier := w.m.NewCopier(nil)
		copier.Route(func(PartitionID) int32 { return 0 })
		copier.Shadows()
		copier.Close()
		if cuts, _ := hold.Cuts(); len(cuts) != 1 || cuts[0].Partition != healthy {
			t.Errorf("%d cuts", len(cuts))
		}
	}()
	select {
	case <-done:
	case <-time.After(time.Minute):
		t.Fatal("a walk waits for the log directory")
	}
	Inspect([]*Partition{hung}, func(*Partition) (int, error) {
		t.Error("another goroutine would wait for the log directory")
		return 0, nil
	})
}

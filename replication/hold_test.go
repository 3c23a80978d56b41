package replication

import (
	"testing"
	"testing/synctest"
	"time"
)

// heldWorld has a topic whose partitions broker 1 leads alone.
func heldWorld(tb testing.TB, partitions int) (*world, testTopic) {
	w := newWorld(tb, openLogs(tb))
	topic := topicT
	topic.partitions = partitions
	w.set(topic)
	return w, topic
}

func (w *world) replica(n int32) *Partition {
	w.tb.Helper()
	p, err := w.m.Partition(topicT.name, n)
	if err != nil {
		w.tb.Fatal(err)
	}
	return p
}

func cutOffsets(tb testing.TB, h *Hold) map[int32]int64 {
	tb.Helper()
	cuts, ok := h.Cuts()
	if !ok {
		tb.Fatal("the hold was replaced")
	}
	offsets := map[int32]int64{}
	for _, c := range cuts {
		offsets[c.Partition.Index()] = c.Offset
	}
	return offsets
}

func TestHoldStopsCommitsAndKeepsTheirOffsets(t *testing.T) {
	w, _ := heldWorld(t, 3)
	during, after, idle := w.replica(0), w.replica(1), w.replica(2)
	for _, p := range []*Partition{during, after, idle} {
		produce(t, p, 2)
	}
	h := w.m.Hold(time.Hour)
	produce(t, during, 3)
	if got := during.highWatermark(); got != 2 {
		t.Errorf("the high watermark moved to %d during the hold", got)
	}
	if !h.Release() {
		t.Error("the hold ended early")
	}
	produce(t, after, 3)
	if a, b := during.highWatermark(), after.highWatermark(); a != 5 || b != 5 {
		t.Errorf("after the release the high watermarks are %d and %d", a, b)
	}
	if got := cutOffsets(t, h); len(got) != 3 || got[0] != 2 || got[1] != 2 || got[2] != 2 {
		t.Errorf("the cuts are %v", got)
	}
	if got := cutOffsets(t, w.m.Hold(time.Hour)); got[0] != 5 || got[1] != 5 || got[2] != 2 {
		t.Errorf("the cuts of the next hold are %v", got)
	}
}

func TestHoldEndsByItself(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, _ := heldWorld(t, 1)
		p := w.replica(0)
		h := w.m.Hold(25 * time.Millisecond)
		var wait ProduceWait
		wait.Add(p, produce(t, p, 1).LastOffset+1)
		wait.Wait(t.Context(), time.Second)
		if err := wait.Err(0); err != nil || h.Release() {
			t.Errorf("the hold did not end, and the producer got %v", err)
		}
		time.Sleep(time.Second)
		if h.Release(); w.m.LastHold() != 25*time.Millisecond {
			t.Errorf("the hold is reported to have lasted %v", w.m.LastHold())
		}
	})
}

func TestLeaderElectedAfterTheHoldHasNoCut(t *testing.T) {
	w, topic := heldWorld(t, 1)
	produce(t, w.replica(0), 1)
	before := w.m.Hold(time.Hour)
	cuts, _ := before.Cuts()
	h := w.m.Hold(time.Hour)
	h.Release()
	topic.epoch++
	w.set(topic)
	if got := cutOffsets(t, h); len(got) != 0 {
		t.Errorf("the cuts are %v", got)
	}
	if _, err := cuts[0].Log(); err == nil {
		t.Error("the log of a cut can be read in a later leader epoch")
	}
}

func TestLeaderThatDoesNotKnowWhatIsCommittedHasAnUnknownCut(t *testing.T) {
	w := newWorld(t, openLogs(t))
	topic := topicT
	topic.replicas = []int32{1, 2}
	w.set(topic)
	produce(t, w.replica(0), 4)
	topic.epoch++
	w.set(topic)
	if got := cutOffsets(t, w.m.Hold(time.Hour)); got[0] != Unknown {
		t.Errorf("the cuts are %v", got)
	}
}

// BenchmarkHold measures the parts of a restore point with 10,000 partitions. Only "hold" delays commits, and "wake" is what the
// release adds for each partition that wanted to advance.
func BenchmarkHold(b *testing.B) {
	w, _ := heldWorld(b, 10_000)
	b.Run("hold", func(b *testing.B) {
		for b.Loop() {
			w.m.Hold(time.Hour).Release()
		}
	})
	b.Run("wake 10000", func(b *testing.B) {
		all := w.m.all()
		for b.Loop() {
			b.StopTimer()
			h := w.m.Hold(time.Hour)
			for _, p := range all {
				grow(p, 1, 1)
			}
			b.StartTimer()
			h.Release()
		}
	})
	b.Run("cuts", func(b *testing.B) {
		for b.Loop() {
			w.m.Hold(time.Hour).Cuts()
		}
	})
}

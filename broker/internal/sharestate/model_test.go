package sharestate

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// TestModel lets members, administrators and failures act at once, over a network that delays and
// loses messages. It checks that
//
//   - no state epoch is used twice, and no state is deleted that the group uses (world.judgeRecord);
//   - a reset that is rejected has changed nothing (world.reset);
//   - afterwards every partition delivers, and no record is skipped, without an operator;
//   - a change of leader repeats nothing;
//   - a reset or a deletion takes effect at once, although the leader had a copy of the state.
func TestModel(t *testing.T) {
	for seed := range uint64(testutil.Cases(15, 2000)) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				time.Sleep(time.Until(time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)))
				w, r := newWorld(t, seed), rand.New(rand.NewPCG(seed, 0))
				for range 3 {
					w.storm(r)
					w.checkRecovery()
					w.checkLeaderChange()
					w.checkAdministration(r)
				}
			})
		})
	}
}

var members = []string{"a", "b"}

func (w *world) storm(r *rand.Rand) {
	w.stormy, w.lossy = true, r.IntN(2) == 0
	var actors sync.WaitGroup
	act := func(step func(*rand.Rand)) {
		r := rand.New(rand.NewPCG(r.Uint64(), 0))
		actors.Go(func() {
			for range 8 {
				time.Sleep(time.Duration(r.Int64N(int64(3 * time.Second))))
				step(r)
			}
		})
	}
	for _, member := range members {
		act(func(r *rand.Rand) {
			for _, p := range w.heartbeat(member, 0) {
				for range r.IntN(3) {
					_, _ = w.consume(p, r.Int64N(3))
				}
			}
			w.heartbeat(member, -1)
		})
		act(w.administer)
	}
	act(w.fail)
	actors.Wait()
	w.late.Wait()
	w.stormy = false
	for _, member := range members {
		w.heartbeat(member, -1)
	}
	time.Sleep(10 * time.Second)
}

// administer ignores errors: a request may fail at any step.
func (w *world) administer(r *rand.Rand) {
	switch r.IntN(4) {
	case 0:
		_ = w.delete(r.IntN(2) == 0)
	case 1:
		index, end := r.Int32N(2), 0
		w.locked(func() { end = len(w.partitions[index].log) })
		_ = w.reset(index, int64(r.IntN(end+1)))
	}
}

func (w *world) fail(r *rand.Rand) {
	w.mu.Lock()
	defer w.mu.Unlock()
	p, lost := w.partitions[r.IntN(len(w.partitions))], 0
	if w.lossy {
		lost = r.IntN(12)
	}
	switch r.IntN(6) {
	case 0, 1:
		w.elect(p, r.IntN(5))
	case 2:
		w.groups.failOver(w.t, lost)
	case 3:
		w.states.failOver(w.t, lost)
		w.stateLead++
		w.publish()
		// The clock must pass the lost epochs, as it does during a restart or an unclean election.
		w.states.skew += 30 * time.Second
		w.states.shard.Loaded(time.Now().Add(w.states.skew))
	case 4:
		if len(w.partitions) < maxPartitions {
			w.partitions = append(w.partitions, &partition{})
			w.publish()
		}
	}
	p.produce(r.IntN(5))
}

// drain joins, consumes everything, leaves, and returns the offsets by partition. The leaders keep
// their copies, as they do while a consumer's connection stays open.
func (w *world) drain(fencings int) [][]int64 {
	w.t.Helper()
	if assigned := w.heartbeat("a", 0); len(assigned) != len(w.partitions) {
		w.t.Fatalf("the member has %v of %d partitions", assigned, len(w.partitions))
	}
	defer w.heartbeat("a", -1)
	got := make([][]int64, len(w.partitions))
	for index := range got {
		for failures := 0; ; {
			offset, err := w.consume(int32(index), 0)
			if err != nil {
				if failures++; failures > fencings {
					w.t.Fatalf("partition %d: %v", index, err)
				}
				continue
			}
			if offset < 0 {
				break
			}
			got[index] = append(got[index], offset)
		}
	}
	return got
}

func (w *world) checkRecovery() {
	for _, p := range w.partitions {
		// Beyond every reset, so that a leader with an outdated copy has to write.
		p.produce(1 + int(max(0, p.skipBelow-int64(len(p.log)))))
	}
	w.drain(1)
	for index, p := range w.partitions {
		if offset := slices.IndexFunc(p.log, func(r record) bool { return !r.settled }); offset >= 0 {
			w.t.Fatalf("partition %d never delivers offset %d", index, offset)
		}
	}
}

func (w *world) checkLeaderChange() {
	for _, p := range w.partitions {
		p.produce(1)
	}
	w.drain(1)
	for _, p := range w.partitions {
		w.elect(p, 0)
	}
	if got := w.drain(0); len(slices.Concat(got...)) > 0 {
		w.t.Fatalf("after a change of leader, %v are delivered again", got)
	}
}

func (w *world) checkAdministration(r *rand.Rand) {
	p, start := w.partitions[0], 0
	var err error
	if r.IntN(2) == 0 {
		err = w.delete(r.IntN(2) == 0)
	} else {
		// The offset is in a leader epoch in which no leader has read the state.
		w.elect(p, 0)
		p.produce(3)
		if r.IntN(2) == 0 {
			w.drain(0)
		}
		start = len(p.log) - 1 - r.IntN(2)
		if err = w.reset(0, int64(start)); r.IntN(2) == 0 {
			w.elect(p, 0)
		}
	}
	if got := w.drain(0)[0]; err != nil || len(got) != len(p.log)-start || got[0] != int64(start) {
		w.t.Fatalf("got %v, want the offsets from %d up to %d: %v", got, start, len(p.log), err)
	}
}

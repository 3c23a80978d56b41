package diskwatch

import (
	"testing"
	"testing/synctest"
	"time"
)

func stallingAfter(timeout time.Duration) *Watch {
	w := New()
	w.OnStall(func() time.Duration { return timeout }, func(bool) {})
	return w
}

func pass(d time.Duration) {
	time.Sleep(d) // in simulated time
	synctest.Wait()
}

func (w *Watch) callFor(d time.Duration) {
	defer w.Begin(Request).End()
	pass(d)
}

func TestOldestCallDecidesOnAStall(t *testing.T) {
	for _, timeout := range []time.Duration{time.Second, 5 * time.Second, time.Minute} { // the last is more looks than there are groups
		synctest.Test(t, func(t *testing.T) {
			w := stallingAfter(timeout)
			stalls := w.WhenStalled()
			last := w.Begin(Request)
			for range 20 { // the directory is never idle, but each call returns in time
				pass(timeout / 3)
				next := w.Begin(Request)
				last.End()
				last = next
			}
			pass(timeout - LookEvery)
			if w.Stalled() || w.WhenStalled() != stalls {
				t.Fatalf("stalled before %v", timeout)
			}
			w.callFor(2 * LookEvery) // other calls that return prove nothing
			if !w.Stalled() {
				t.Fatalf("not stalled after %v", timeout)
			}
			last.End()
		})
	}
}

func TestCallsAgeWhileTheReportOfAStallHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, reports, responds := New(), make(chan bool), make(chan struct{})
		w.OnStall(func() time.Duration { return time.Second }, func(stalled bool) { reports <- stalled })
		w.callFor(2 * time.Second)
		if w.Try(Usage, func(*Call) { <-responds }) || w.Stalled() {
			t.Error("the watch has stood still")
		}
		close(responds)
		if first, second := <-reports, <-reports; !first || second {
			t.Errorf("stalled: %v, and then %v", first, second)
		}
	})
}

func TestStallWatchCanBeDisabled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := stallingAfter(0)
		if w.callFor(time.Minute); w.Stalled() {
			t.Error("stalled")
		}
		if pass(2 * LookEvery); w.watching.Load() {
			t.Error("an idle directory has a timer")
		}
	})
}

func TestCountingACallAllocatesNothing(t *testing.T) {
	w := stallingAfter(0)
	if n := testing.AllocsPerRun(100, func() { w.Begin(Request).End() }); n != 0 {
		t.Errorf("%v allocations", n)
	}
}

func TestTryWaitsOnlyForWorkThatMakesProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, responds, began := stallingAfter(Patience), make(chan struct{}), time.Now()
		if w.Try(Usage, func(*Call) { <-responds }) || w.Try(Usage, func(*Call) { t.Error("more work began") }) || time.Since(began) != Patience+LookEvery {
			t.Errorf("work that hangs was awaited for %v", time.Since(began))
		}
		ended := w.Try(Inspection, func(call *Call) {
			for range 10 {
				pass(Patience - LookEvery)
				call.Step()
			}
			call.Pause(func() { pass(time.Minute) })
		})
		if !ended || w.Stalled() {
			t.Errorf("other work ended: %v, stalled: %v", ended, w.Stalled())
		}
		close(responds)
		if synctest.Wait(); !w.Try(Usage, func(*Call) {}) {
			t.Error("still slow after the disk has responded")
		}
	})
}

func TestDelaysOfRequestsAreRememberedForAWhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := New()
		expect := func(total, longest time.Duration) {
			t.Helper()
			if got := w.Delays(); got != (Delays{total, longest}) {
				t.Errorf("%+v, want %v and %v", got, total, longest)
			}
		}
		cleaning := w.Begin(Cleaning)
		for range 100 { // a busy directory is not a slow one
			w.callFor(LookEvery / 2)
		}
		cleaning.End()
		expect(0, 0)
		w.callFor(3*time.Second + LookEvery)
		pass(5 * time.Minute)
		w.callFor(time.Second + LookEvery)
		expect(4*time.Second, 3*time.Second)
		pass(6 * time.Minute)
		expect(time.Second, time.Second)
	})
}

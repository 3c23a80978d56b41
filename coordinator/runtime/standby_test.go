package runtime

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
)

// copiedLog is a memLog that the test writes as a source would.
type copiedLog struct {
	*memLog
	own atomic.Bool
}

func (c *copiedLog) OfSource() bool { return !c.own.Load() }

func (c *copiedLog) copy(t *testing.T, key, value string) {
	t.Helper()
	if _, err := c.Append(Batch{Records: []Record{{[]byte(key), []byte(value)}}}); err != nil {
		t.Fatal(err)
	}
	synctest.Wait()
}

func goRead(r *Runtime[*register], h Handler[*register]) <-chan outcome {
	c := make(chan outcome, 1)
	go func() {
		v, err := Read(context.Background(), r, 0, h)
		c <- outcome{v, err}
	}()
	return c
}

// sleeping starts a shard on a copied log, and counts its loads and its calls of Loaded.
func sleeping(t *testing.T) (r *Runtime[*register], log *copiedLog, loads, wakes *atomic.Int32) {
	log, loads, wakes = &copiedLog{memLog: newMemLog(true)}, new(atomic.Int32), new(atomic.Int32)
	r = newRuntime(t, func(p int32) *register {
		loads.Add(1)
		s := newRegister(p)
		s.onLoaded = func(time.Time) Result {
			wakes.Add(1)
			return Result{}
		}
		return s
	})
	r.Elected(0, 1, log)
	synctest.Wait()
	return r, log, loads, wakes
}

func TestSleeperReplaysAndWakesWithoutALoad(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, log, loads, wakes := sleeping(t)
		defer r.Close()
		log.copy(t, "a", "1")
		if got := r.Sleepers()[0]; got.Replayed != 1 || wakes.Load() != 0 {
			t.Fatalf("%+v, woken %d times", got, wakes.Load())
		}
		wantAnswer(t, goRead(r, get("a")), "1")
		wantError(t, goCall(r, 0, get("a")), kerr.CoordinatorLoadInProgress)
		wantError(t, goRead(r, put("a", "ours")), kerr.CoordinatorLoadInProgress)

		log.autoHW = false
		log.copy(t, "a", "2")
		log.own.Store(true)
		first := goCall(r, 0, get("a")) // before any listener has told of the switch
		wantParked(t, first)
		log.raise(2)
		wantAnswer(t, first, "2")
		if loads.Load() != 1 || wakes.Load() != 1 || len(r.Sleepers()) != 0 || log.appends != 2 {
			t.Errorf("%d loads, woken %d times, sleepers %v, %d appends", loads.Load(), wakes.Load(), r.Sleepers(), log.appends)
		}
	})
}

// The switch may come before the leader epoch that a truncation asks for.
func TestSleeperForgetsWhatWasCutOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, log, _, wakes := sleeping(t)
		defer r.Close()
		log.copy(t, "a", "kept")
		size := len(log.bytes)
		log.copy(t, "a", "taken back")
		log.bytes, log.end, log.autoHW = log.bytes[:size], 1, false
		log.own.Store(true)
		log.raise(1)
		synctest.Wait()
		wantAnswer(t, goCall(r, 0, get("a")), "kept")
		written := goCall(r, 0, put("b", "new"))
		wantParked(t, written) // the high watermark of before counts no more
		log.raise(2)
		wantAnswer(t, written, "new")
		if wakes.Load() != 1 {
			t.Errorf("woken %d times", wakes.Load())
		}
	})
}

func TestSleeperTellsOfARecordThatItCannotRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, log, _, _ := sleeping(t)
		defer r.Close()
		log.copy(t, "corrupt", "")
		if got := r.Sleepers()[0]; got.Err == nil || got.Replayed != 0 {
			t.Errorf("%+v", got)
		}
	})
}

package leader

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/coordinator/share/sharepartition"
	"github.com/gregor-broker/gregor/coordinator/share/sharepartition/failures"
	"github.com/gregor-broker/gregor/tests/kit/tiertest"
)

const testBackoff, testLock = 2 * time.Second, 30 * time.Second

// worker is the only member of a group that has a backoff.
type worker struct {
	t       *testing.T
	m       *Manager
	session *Session
	parts   []PartitionID
}

func newWorker(t *testing.T, b *tiertest.Broker) *worker {
	w := &worker{t: t, m: New(Options{
		Partitions: b.Partitions, Persister: startsAt(0), Patience: time.Minute, Log: zerolog.Nop(), Now: time.Now, MaxSessions: 1,
		Failures: failures.New(time.Now, zerolog.Nop()),
		Settings: func(string) Settings {
			backoff := func(int16) time.Duration { return testBackoff }
			return Settings{Limits: sharepartition.Limits{Locks: 100, Deliveries: 5, Lock: testLock, Backoff: backoff}}
		},
	})}
	t.Cleanup(w.m.Close)
	return w
}

func (w *worker) connect(partitions ...int32) {
	c := Change{Group: "group", Member: "member"}
	for _, p := range partitions {
		c.Add = append(c.Add, PartitionID{Topic: tiertest.TopicID, Partition: p})
	}
	var err error
	if w.session, w.parts, err = w.m.Open(c); err != nil {
		w.t.Fatal(err)
	}
}

// fetch returns the number of records from each partition that has some, and how long the fetch has waited.
func (w *worker) fetch() (records []int64, waited time.Duration) {
	began := time.Now()
	for _, got := range w.m.Fetch(w.t.Context(), w.session, w.parts, Fetch{
		Demand: sharepartition.Demand{Member: "member", Most: 100}, MaxBytes: 1 << 20, MaxWait: time.Hour, Draining: w.t.Context(),
	}) {
		if got.Err != nil {
			w.t.Fatal(got.Err)
		}
		got.Records.Release()
		records = append(records, got.Deliveries[len(got.Deliveries)-1].Last-got.Deliveries[0].First+1)
	}
	return records, time.Since(began)
}

func (w *worker) release(closes bool) {
	acks := []sharepartition.Acknowledgement{{Verdicts: []int8{int8(sharepartition.Release)}}}
	if err := w.m.Acknowledge(w.session.Key(w.parts[0]), "member", acks, closes).Wait(w.t.Context()); err != nil {
		w.t.Fatal(err)
	}
}

func TestWhichRecordsWait(t *testing.T) {
	reconnect := func(w *worker) {
		w.m.End(w.session)
		synctest.Wait()
		w.connect(0)
	}
	for name, c := range map[string]struct {
		giveBack func(*worker)
		wait     time.Duration
	}{
		"released":                 {func(w *worker) { w.release(false) }, testBackoff},
		"released and reconnected": {func(w *worker) { w.release(false); reconnect(w) }, testBackoff},
		"released while closing":   {func(w *worker) { w.release(true); reconnect(w) }, 0},
		"the connection is lost":   {reconnect, 0},
		"the lock expires":         {func(*worker) {}, testLock},
	} {
		synctest.Test(t, func(t *testing.T) {
			b := tiertest.New(t, tiertest.Options{})
			b.Partition(0).Fill(1, 10)
			w := newWorker(t, b)
			w.connect(0)
			w.fetch()
			c.giveBack(w)
			if records, waited := w.fetch(); len(records) != 1 || waited != c.wait {
				t.Errorf("%s: got %v records after %v", name, records, waited)
			}
		})
	}
}

func TestPartitionWithoutSessionsIsDroppedAfterTheBackoff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := tiertest.New(t, tiertest.Options{})
		b.Partition(0).Fill(1, 10)
		w := newWorker(t, b)
		w.connect(0)
		w.fetch()
		w.release(false)
		w.m.End(w.session)
		if got := w.m.Stats(); got.Waiting != 1 {
			t.Errorf("during the backoff: %+v", got)
		}
		time.Sleep(testBackoff)
		synctest.Wait()
		if got := w.m.Stats(); got.Partitions != 0 {
			t.Errorf("after the backoff: %+v", got)
		}
	})
}

// The records of another partition would take as long as those of its own.
func TestRecordWithAnExpiredLockHasItsResponseToItself(t *testing.T) {
	for _, c := range []struct {
		order []int32
		want  int64
	}{{[]int32{0, 1}, 1}, {[]int32{1, 0}, 5}} {
		synctest.Test(t, func(t *testing.T) {
			b := tiertest.New(t, tiertest.Options{Partitions: 2})
			b.Partition(0).Fill(3, 10)
			w := newWorker(t, b)
			w.connect(0, 1)
			w.fetch()
			time.Sleep(testLock)
			b.Partition(1).Fill(5, 10)
			synctest.Wait()
			w.connect(c.order...)
			if got, _ := w.fetch(); !slices.Equal(got, []int64{c.want}) || w.m.Failures().Count(failures.LockExpired) != 3 {
				t.Errorf("%v: got %v records, and %d locks have expired", c.order, got, w.m.Failures().Count(failures.LockExpired))
			}
		})
	}
}

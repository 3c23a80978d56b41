package deadletter

import (
	"bytes"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/coordinator/share"
	"github.com/gregor-broker/gregor/coordinator/share/sharepartition"
	"github.com/gregor-broker/gregor/coordinator/share/sharepartition/failures"
	"github.com/gregor-broker/gregor/storage/remote"
	"github.com/gregor-broker/gregor/tests/kit/tiertest"
)

// coldQueue has a partition with ten records, of which the first six are only in the bucket.
type coldQueue struct {
	*Writer
	t      *testing.T
	broker *tiertest.Broker
}

func newColdQueue(t *testing.T, fault remote.Fault, outage time.Duration, recordLocks int) *coldQueue {
	b := tiertest.New(t, tiertest.Options{})
	p := b.Partition(0)
	p.Fill(10, 10)
	p.Copy(3)
	p.Offload(6)
	began := time.Now()
	b.Bucket.SetLatency(100 * time.Millisecond)
	b.Bucket.SetRule(func(remote.Call) remote.Fault {
		if time.Since(began) < outage {
			return fault
		}
		return remote.NoFault
	})
	return &coldQueue{t: t, broker: b, Writer: New(Options{
		NodeID: 1, Image: b.Image, Partitions: b.Partitions, Now: time.Now, Log: zerolog.Nop(), Failures: failures.New(time.Now, zerolog.Nop()),
		Settings: func(string) Settings {
			return Settings{Topic: tiertest.DeadLetters, Copy: true, MaxBytes: 1 << 20, RecordLocks: recordLocks}
		},
	})}
}

func (q *coldQueue) bury(first, last int64) {
	key := share.Key{Group: "group", Topic: tiertest.TopicID}
	q.Bury(q.t.Context(), key, q.broker.Partition(0).Partition, sharepartition.Letter{First: first, Last: last})
}

// expect checks that the queue has the letters of the offsets from first to last, and that those below complete say why they lack
// their records.
func (q *coldQueue) expect(first, complete, last int64, reason string) {
	q.t.Helper()
	queue, err := q.broker.Partitions.Partition(tiertest.DeadLetters, 0)
	if err != nil || queue.Snapshot().LogEnd != last-first+1 {
		q.t.Fatalf("%d letters, %v", queue.Snapshot().LogEnd, err)
	}
	letters := copiesOf(q.t.Context(), queue, 0, 0)
	for offset := first; offset <= last; offset++ {
		if got := letters.at(offset - first).value; bytes.Equal(got, tiertest.Value(offset, 10)) != (offset >= complete) {
			q.t.Errorf("the letter of offset %d has the value %q", offset, got)
		}
	}
	batches, _, err := queue.ReadBytes(nil, 0, 1<<20)
	headers, reasons := bytes.Count(batches, []byte("__dlq.errors.content.missing")), bytes.Count(batches, []byte(reason))
	if want := int(complete - first); err != nil || headers != want || reasons != want || q.Incomplete.Load() != int64(want) {
		q.t.Errorf("%d headers, %d reasons and %d counted, not %d: %v", headers, reasons, q.Incomplete.Load(), want, err)
	}
}

func TestLettersOfColdRecords(t *testing.T) {
	for name, c := range map[string]struct {
		outage      time.Duration
		recordLocks int
		complete    int64
	}{
		"a slow bucket":  {0, 8, 1},
		"a short outage": {3 * time.Second, 8, 1},
		"a long outage that holds back no record":       {time.Hour, 9, 1},
		"a long outage that stops the group anyway":     {time.Hour, 4, 1},
		"a long outage that holds back a disk's record": {time.Hour, 8, 6},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				q := newColdQueue(t, remote.Unavailable, c.outage, c.recordLocks)
				q.bury(1, 8)
				q.expect(1, c.complete, 8, missingUnavailable)
			})
		})
	}
}

func TestLetterThatWaitsDelaysNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newColdQueue(t, remote.NoAnswer, time.Hour, 100)
		for offset := range int64(atOnce + 1) {
			go q.bury(offset, offset)
		}
		synctest.Wait()
		began := time.Now()
		if q.bury(7, 7); time.Since(began) > 0 {
			t.Errorf("a record on disk waited for %v", time.Since(began))
		}
		q.expect(7, 7, 7, missingUnavailable)
	})
}

// A group whose members come and go has its state loaded again and again, and each load sends the letters that are still unwritten.
func TestLetterThatIsSentAgainWaitsOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newColdQueue(t, remote.Unavailable, time.Hour, 100)
		var calls sync.WaitGroup
		for range 3 {
			calls.Go(func() { q.bury(1, 2) })
			time.Sleep(time.Minute)
		}
		calls.Wait()
		q.expect(1, 1, 2, missingUnavailable)
	})
}

func TestLetterStopsWaiting(t *testing.T) {
	for name, c := range map[string]struct {
		event func(*tiertest.Partition)
		last  int64
	}{
		"when the record is deleted":     {func(p *tiertest.Partition) { p.SetStart(2) }, 1},
		"when another leader takes over": {func(p *tiertest.Partition) { p.Elect(5) }, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				q := newColdQueue(t, remote.Unavailable, 24*time.Hour, 100)
				done := make(chan struct{})
				go func() {
					defer close(done)
					q.bury(1, 1)
				}()
				time.Sleep(time.Hour)
				c.event(q.broker.Partition(0))
				<-done
				q.expect(1, c.last+1, c.last, missingUnreadable)
			})
		})
	}
}

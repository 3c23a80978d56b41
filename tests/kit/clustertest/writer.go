package clustertest

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Writer writes one record after the other to topic "t" and notes what was
// acknowledged.
type Writer struct {
	t     testing.TB
	stopC context.CancelFunc
	done  chan struct{}

	mu    sync.Mutex
	acked []string
	last  time.Time
	gap   time.Duration
	more  chan struct{} // closed and replaced with each
}

// StartWriter starts a Writer with acks=all, which ends with the test at the latest.
func StartWriter(t *testing.T, c *Cluster) *Writer {
	cl := c.Client(kgo.ProducerLinger(0), kgo.RequiredAcks(kgo.AllISRAcks()), kgo.DefaultProduceTopic("t"), kgo.MetadataMinAge(10*time.Millisecond))
	ctx, cancel := context.WithCancel(context.Background())
	w := &Writer{t: t, stopC: cancel, done: make(chan struct{}), more: make(chan struct{}), last: time.Now()}
	go func() {
		defer close(w.done)
		for i := 0; ctx.Err() == nil; i++ {
			value := fmt.Sprintf("record %d", i)
			if err := cl.ProduceSync(ctx, &kgo.Record{Value: []byte(value)}).FirstErr(); err != nil {
				if ctx.Err() == nil {
					w.t.Error(err)
				}
				return
			}
			w.note(value)
		}
	}()
	t.Cleanup(func() { cancel(); <-w.done })
	return w
}

func (w *Writer) note(value string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := time.Now()
	if len(w.acked) > 0 {
		w.gap = max(w.gap, now.Sub(w.last))
	}
	w.last, w.acked = now, append(w.acked, value)
	close(w.more)
	w.more = make(chan struct{})
}

// Count returns how many records were acknowledged.
func (w *Writer) Count() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.acked)
}

// Await waits until n records are acknowledged. It fails if the writer stalls, however slow the writer is otherwise.
func (w *Writer) Await(n int) {
	w.t.Helper()
	for {
		w.mu.Lock()
		got, more := len(w.acked), w.more
		w.mu.Unlock()
		if got >= n {
			return
		}
		select {
		case <-more:
		case <-w.done:
			w.t.Fatal("the writer stopped")
		case <-time.After(time.Minute):
			w.t.Fatalf("no acknowledgement for a minute after %d of %d records", got, n)
		}
	}
}

// Stop ends the writing and returns what was acknowledged, and the longest time
// between two.
func (w *Writer) Stop() ([]string, time.Duration) {
	w.stopC()
	<-w.done
	return w.acked, w.gap
}

// MissingValues returns which of the values cannot be read from a topic.
func MissingValues(c *Cluster, topic string, values []string) []string {
	left := map[string]bool{}
	for _, v := range values {
		left[v] = true
	}
	cl := c.Client(kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	for len(left) > 0 && ctx.Err() == nil {
		cl.PollFetches(ctx).EachRecord(func(r *kgo.Record) { delete(left, string(r.Value)) })
	}
	return slices.Sorted(maps.Keys(left))
}

// SlowDetection has settings with which only the closed connections of a dead process can explain a failover within 30 seconds.
var SlowDetection = []string{"broker.session.timeout.ms=60000", "failure.detector.timeout.ms=60000"}

// FailOver kills and restarts node 3, which leads a partition, and checks that no acknowledged record is lost.
func FailOver(t *testing.T, c *Cluster, kill, restart func()) {
	c.AwaitBrokers(3)
	c.CreateTopicOn("t", [][]int32{{3, 1, 2}}, "min.insync.replicas=2")
	w := StartWriter(t, c)
	w.Await(200)
	kill()
	killed := w.Count()
	w.Await(killed + 500)
	acked, gap := w.Stop()
	t.Logf("%d records acknowledged, the longest gap %v", len(acked), gap)
	if gap > 30*time.Second {
		t.Errorf("no record was acknowledged for %v", gap)
	}
	missing := MissingValues(c, "t", acked)
	if len(missing) > 0 {
		t.Errorf("%d of %d acknowledged records are lost, the first of them %q", len(missing), len(acked), missing[0])
	}
	restart()
	c.AwaitISR("t", 3)
}

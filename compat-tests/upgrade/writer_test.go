package upgrade

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/compat-tests/harness"
)

// writer writes consecutive numbers to a topic with one partition.
type writer struct {
	topic        string
	acknowledged atomic.Int64
	stop         context.CancelFunc
	result       chan error
}

// padded is large enough to fill segments within seconds.
func padded(n int64) []byte { return fmt.Appendf(nil, "%10000d", n) }

func startWriter(t *testing.T, c harness.Cluster, topic string) *writer {
	t.Helper()
	client := c.Client(t, kgo.MetadataMinAge(50*time.Millisecond), kgo.AlwaysRetryEOF(), kgo.ProducerBatchCompression(kgo.NoCompression()))
	running, stop := context.WithCancel(t.Context())
	w := &writer{topic: topic, stop: stop, result: make(chan error, 1)}
	go func() {
		defer close(w.result)
		rate := time.NewTicker(20 * time.Millisecond)
		defer rate.Stop()
		for ; running.Err() == nil; <-rate.C {
			if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Value: padded(w.acknowledged.Load())}).FirstErr(); err != nil {
				w.result <- err
				return
			}
			w.acknowledged.Add(1)
		}
	}()
	return w
}

// awaitMore waits until the writer has made progress.
func (w *writer) awaitMore(t *testing.T) {
	t.Helper()
	before := w.acknowledged.Load()
	poll.AwaitTrue(t, "more records in "+w.topic, func() bool { return w.acknowledged.Load() > before+10 || len(w.result) > 0 })
}

// check stops the writer, and wants a cluster to have each acknowledged record once, in order.
func (w *writer) check(t *testing.T, c harness.Cluster) {
	t.Helper()
	w.stop()
	must(t, <-w.result)
	var records []*kgo.Record
	want := w.acknowledged.Load()
	await(t, "the records of "+w.topic, func(ctx context.Context) (err error) {
		records, err = c.Read(ctx, harness.ReadOptions{}, w.topic)
		return errors.Join(err, unless(int64(len(records)) == want, "%d records, want %d", len(records), want))
	})
	for n, r := range records {
		if string(r.Value) != string(padded(int64(n))) {
			t.Fatalf("%s has another record at offset %d than number %d", w.topic, r.Offset, n)
		}
	}
	t.Logf("%s has all %d records", w.topic, want)
}

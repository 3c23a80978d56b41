package backup

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/internal/backoff"
	"github.com/gregor-broker/gregor/internal/overlap"
	"github.com/gregor-broker/gregor/internal/timeleft"
)

// progressInterval is the time between two log lines about the progress of a restore.
const progressInterval = 5 * time.Second

// logProgress logs how far the downloads of some readings have come, until stop is called. Call it before the readings begin.
func (p *Point) logProgress(ctx context.Context, bucket *retryingStore, readings []*reading, objectBytes int64, fields func(*zerolog.Event)) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	bundles, wanted, loadedBefore := p.bundlesOf(readings), wantedBy(afterObjects(readings)), bucket.loaded.Load()
	var running sync.WaitGroup
	running.Go(func() {
		if backoff.Sleep(ctx, time.Second) == nil { // a short download needs no estimate
			bucket.expected.Store(loadedBefore + objectBytes + p.downloadBytes(ctx, bucket, bundles, wanted))
		}
	})
	running.Go(func() {
		var meter timeleft.Meter
		for ok := true; ok; ok = backoff.Sleep(ctx, progressInterval) == nil {
			loaded := bucket.loaded.Load()
			meter.Note(time.Now(), loaded)
			line := bucket.log.Info().Func(fields).Int64("bytes_at_least", max(objectBytes, loaded))
			if expected := bucket.expected.Load(); expected > 0 {
				line.Int64("bytes_expected", max(expected, loaded)).Int64("seconds_left", meter.SecondsFor(expected-loaded))
			}
			line.Msg("building logs from the bucket")
		}
	})
	return func() {
		cancel()
		running.Wait()
		bucket.expected.Store(0)
	}
}

// afterObjects returns copies of readings, at the positions where their objects end.
func afterObjects(readings []*reading) (copies []*reading) {
	for _, r := range readings {
		c := *r
		if r.key != nil {
			c.position = max(r.position, r.key.End)
		}
		copies = append(copies, &c)
	}
	return copies
}

// downloadBytes reads the indexes of bundles, because the bundles also have the records of other partitions. A bundle whose index cannot
// be read counts whole.
func (p *Point) downloadBytes(ctx context.Context, bucket *retryingStore, bundles []Bundle, wanted func(Bundle, run) bool) int64 {
	var sum atomic.Int64
	_ = overlap.UntilError(ctx, readers, bundles, func(ctx context.Context, b Bundle) error { // it fails only when the estimate is no longer needed
		if l := selectRuns(ctx, bucket.Store, p.image.ClusterID, b, wanted); l.err == nil {
			sum.Add(b.indexBytes() + l.downloadBytes())
		} else {
			sum.Add(b.Bytes)
		}
		return nil
	})
	return sum.Load()
}

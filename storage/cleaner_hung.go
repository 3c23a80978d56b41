package storage

import (
	"sync/atomic"
	"time"
)

// The cleaner's threads serve all log directories, so a thread must not stay with a disk that hangs.

// cleanerPatiencePerStep is how long a thread waits for work that makes no progress.
const cleanerPatiencePerStep = 30 * time.Second

// cleanerProgress counts the steps of some work. The count is odd while the work waits for the throttle.
type cleanerProgress = atomic.Int64

// onDisk runs work that may wait for the disk of a log directory, and reports whether the work has ended. If it has not, the work goes
// on by itself, and the caller must not touch what the work writes. No other work begins in that directory meanwhile.
func (c *cleaner) onDisk(d *logDir, work func(*cleanerProgress)) (ended bool) {
	if d.cleanersStuck.Load() > 0 {
		return false
	}
	var progress cleanerProgress
	done := make(chan struct{})
	c.threads.Go(func() {
		defer close(done)
		work(&progress)
	})
	look := time.NewTicker(cleanerPatiencePerStep)
	defer look.Stop()
	for seen := int64(0); ; {
		select {
		case <-done:
			return true
		case <-look.C:
		}
		now := progress.Load()
		if now == seen && now%2 == 0 {
			break
		}
		seen = now
	}
	d.cleanersStuck.Add(1)
	c.threads.Go(func() {
		<-done
		d.cleanersStuck.Add(-1)
	})
	return false
}

package storage

import "time"

var startOfTests = time.Now()

// stoppedClock keeps a slow machine from rolling a segment or expiring a record. Under synctest, whose clock begins in the past and moves
// only when a test waits, it is that clock.
func stoppedClock() time.Time {
	if now := time.Now(); now.Before(startOfTests) {
		return now
	}
	return startOfTests
}

// openStopped is Open with stoppedClock, unless the options have a clock.
func openStopped(opts Options) (*Manager, error) {
	if opts.Now == nil {
		opts.Now = stoppedClock
	}
	return Open(opts)
}

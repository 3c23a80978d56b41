package storage

import (
	"context"
	"sync"
	"time"
)

// slowValueTimeout is how long a report on all log directories waits for one of them.
const slowValueTimeout = time.Second

// slowValue is a value whose source may wait for a disk that hangs. Readers then get the last value that was read.
type slowValue[T any] struct {
	mu    sync.Mutex
	last  T
	known bool
	// reading is nil unless read runs. It ends when read returns, or after slowValueTimeout.
	reading context.Context
}

// get calls read, or shares a call that is under way. known is false if no call has returned yet.
func (v *slowValue[T]) get(read func() T) (_ T, known bool) {
	v.mu.Lock()
	reading := v.reading
	if reading == nil {
		var done context.CancelFunc
		reading, done = context.WithTimeout(context.Background(), slowValueTimeout)
		v.reading = reading
		go func() {
			defer done()
			value := read()
			v.mu.Lock()
			defer v.mu.Unlock()
			v.last, v.known, v.reading = value, true, nil
		}()
	}
	v.mu.Unlock()
	<-reading.Done()
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.last, v.known
}

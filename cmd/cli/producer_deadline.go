package cli

import (
	"context"
	"sync"
	"time"
)

// deadlines gives records their delivery.timeout.ms. The client's own timeout counts from a record's timestamp, so it would
// fail a replayed record without trying to send it.
type deadlines struct {
	timeout time.Duration

	mu sync.Mutex
	// current is shared by the records that are sent until renewAt, which saves a timer for each record.
	current context.Context
	renewAt time.Time
}

// next returns a context that is canceled when a record that is sent now has timed out.
func (d *deadlines) next() context.Context {
	const shared = 100 * time.Millisecond
	d.mu.Lock()
	defer d.mu.Unlock()
	if now := time.Now(); now.After(d.renewAt) {
		ctx, cancel := context.WithCancel(context.Background())
		time.AfterFunc(d.timeout+shared, cancel)
		d.current, d.renewAt = ctx, now.Add(shared)
	}
	return d.current
}

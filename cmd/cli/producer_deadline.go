package cli

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// deadlines enforces delivery.timeout.ms while a request is in flight. franz-go checks its own timeout only between requests, so a broker
// that hangs would hold a record for 20 s.
type deadlines struct {
	timeout time.Duration

	mu sync.Mutex
	// current is shared by the records that are sent until renewAt, which saves a timer for each record.
	current context.Context
	renewAt time.Time
}

// next returns a context that is canceled when a record that is sent now has timed out.
func (d *deadlines) next() context.Context {
	const (
		shared = 100 * time.Millisecond
		// grace lets franz-go's timeout come first, because its error can name the cause.
		grace = 100 * time.Millisecond
	)
	d.mu.Lock()
	defer d.mu.Unlock()
	if now := time.Now(); now.After(d.renewAt) {
		ctx, cancel := context.WithCancel(context.Background())
		time.AfterFunc(d.timeout+shared+grace, cancel)
		d.current, d.renewAt = ctx, now.Add(shared)
	}
	return d.current
}

// asTimeout names the error of a record whose deadline, or that of an earlier record of its partition, has passed.
func asTimeout(err error) error {
	if errors.Is(err, context.Canceled) {
		return kgo.ErrRecordTimeout
	}
	return err
}

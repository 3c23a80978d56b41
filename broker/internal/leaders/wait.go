package leaders

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/replication"
)

// maxWait limits how long one request waits. Brokers learn of a change within milliseconds of each other.
const maxWait = 50 * time.Millisecond

// Wait lets a request wait until this broker has the metadata that the client got from
// another one. All partitions of the request share one deadline. The zero value is ready
// to use, and is so again after End.
type Wait struct {
	ctx    context.Context
	cancel context.CancelFunc
}

// deadline starts with the first wait.
func (w *Wait) deadline(ctx context.Context) context.Context {
	if w.ctx == nil {
		w.ctx, w.cancel = context.WithTimeout(ctx, maxWait)
	}
	return w.ctx
}

// ForEpoch waits for a leader epoch that a partition rejected as unknown, and reports whether
// the epoch is known now. Followers do not wait, because they retry by themselves.
func (w *Wait) ForEpoch(ctx context.Context, p *replication.Partition, replica, epoch int32, rejection error) bool {
	return errors.Is(rejection, kerr.UnknownLeaderEpoch) && replica < 0 && p != nil && p.AwaitEpoch(w.deadline(ctx), epoch)
}

// ForLeadership waits if a partition rejected a write because this broker is not its leader, and
// reports whether this broker is the leader now.
func (w *Wait) ForLeadership(ctx context.Context, p *replication.Partition, rejection error) bool {
	return errors.Is(rejection, kerr.NotLeaderForPartition) && p != nil && p.AwaitLeadership(w.deadline(ctx))
}

// Expired reports whether the request has used up its time.
func (w *Wait) Expired() bool { return w.ctx != nil && w.ctx.Err() != nil }

// End frees the deadline's timer.
func (w *Wait) End() {
	if w.cancel != nil {
		w.cancel()
	}
	*w = Wait{}
}

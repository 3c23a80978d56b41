package replication

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kerr"
)

// laggingLeader learns of its leadership at a given time, and counts the fetches before it.
type laggingLeader struct {
	scriptedLeader
	learns   time.Time
	rejected int
	served   chan time.Time
}

func (l *laggingLeader) Fetch(ctx context.Context, req *FetchRequest, resp *FetchResponse) error {
	*resp = FetchResponse{SessionID: 9}
	switch {
	case len(req.Partitions) == 0:
		select {
		case <-time.After(req.MaxWait):
		case <-ctx.Done():
		}
	case time.Now().Before(l.learns):
		l.rejected++
		resp.Partitions = []Fetched{{PartitionID: req.Partitions[0].PartitionID, Err: kerr.UnknownLeaderEpoch}}
	default:
		l.served <- time.Now()
		<-ctx.Done()
	}
	return ctx.Err()
}

// Producers with acks=all wait for the follower, so its backoff must add little to a usual lag of the new leader.
func TestFollowerReturnsSoonToALaggingLeader(t *testing.T) {
	for lag, want := range map[time.Duration]struct {
		delay    time.Duration
		rejected int
	}{
		5 * time.Millisecond:   {10 * time.Millisecond, 1},
		320 * time.Millisecond: {40 * time.Millisecond, 10},
		650 * time.Millisecond: {40 * time.Millisecond, 20},
		time.Minute:            {time.Second, 90},
	} {
		synctest.Test(t, func(t *testing.T) {
			l := &laggingLeader{learns: time.Now().Add(lag), served: make(chan time.Time, 1)}
			f := newFetcher(l, fetchConfig{maxWait: time.Second, backoff: time.Second}, func() int64 { return 7 }, zerolog.Nop())
			f.follow(follower(t, 0), 2)
			go f.run(t.Context())
			if delay := (<-l.served).Sub(l.learns); delay > want.delay || l.rejected > want.rejected {
				t.Errorf("a lag of %s: the follower came %s later, after %d rejections; want at most %+v", lag, delay, l.rejected, want)
			}
		})
	}
}

package replication

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/internal/backoff"
)

// joining brings partitions into a fetcher's session during a long poll. The request
// that names them has the session's next epoch and goes over a connection of its own:
// the leader ends the poll for it, and answers both. So they cost what they are, and not
// what else is followed.
type joining struct {
	// connect makes the connection. Without it a new partition ends the session.
	connect func() Leader
	link    Leader
	used    time.Time // when link was used last

	req     FetchRequest
	resp    FetchResponse
	request uint64 // its number, of fetcher.requests
	err     error
	cancel  context.CancelFunc
	// done is closed when the exchange is over, and nil when there is none. It is
	// under fetcher.mu.
	done chan struct{}
}

const (
	// joiningRests is how long the connection is used again: leaders close idle ones.
	joiningRests = time.Minute
	// joinAgainFor is about how long the long poll may need to the leader, which refuses
	// the next epoch until then.
	joinAgainFor = 50 * time.Millisecond
)

// close closes the connection.
func (j *joining) close() {
	if j.link != nil {
		j.link.Close()
	}
}

// join begins an exchange that sends the changed partitions. It reports false if that is impossible beside the current
// exchange. The caller holds fetcher.mu.
func (f *fetcher) join() bool {
	j := &f.joining
	if j.connect == nil {
		return false
	}
	f.compose(&j.req)
	if f.inSession == 0 {
		return false // a session ends with its last partition
	}
	switch {
	case j.link == nil:
		j.link = j.connect()
	case time.Since(j.used) > joiningRests:
		j.link.Close()
	}
	j.req.ReplicaID, j.req.SessionID = f.req.ReplicaID, f.req.SessionID
	j.req.SessionEpoch = nextSession(f.req.SessionID, f.req.SessionEpoch)
	j.request, j.done = f.requests, make(chan struct{})
	var ctx context.Context
	ctx, j.cancel = context.WithCancel(context.Background())
	go f.runJoining(ctx, j.done)
	return true
}

// runJoining is the exchange. If it fails the long poll ends as well.
func (f *fetcher) runJoining(ctx context.Context, done chan struct{}) {
	defer close(done)
	j := &f.joining
	for failures := 0; ; failures++ {
		if j.err = j.link.Fetch(ctx, &j.req, &j.resp); j.err == nil {
			j.err = j.resp.Err
		}
		pause := backoff.Doubled(time.Millisecond, joinAgainFor, failures)
		if !errors.Is(j.err, kerr.InvalidFetchSessionEpoch) || pause == joinAgainFor {
			break
		}
		_ = backoff.Sleep(ctx, pause)
	}
	if j.err != nil {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.interruptExchange()
	}
}

// joined waits for the exchange that was begun beside another one, whose error is polled,
// and goes through its answer. It returns what is wrong with the session now.
func (f *fetcher) joined(ctx context.Context, polled error) error {
	j := &f.joining
	if errors.Is(polled, kerr.InvalidFetchSessionEpoch) {
		polled = nil // the leader ended it for the other
		f.epoch = nextSession(f.session, f.epoch)
	}
	lost := polled != nil || f.epoch == 0
	if lost {
		j.cancel()
	}
	stop := context.AfterFunc(ctx, j.cancel)
	<-j.done
	stop()
	j.cancel()
	j.used = time.Now()
	f.mu.Lock()
	j.done = nil
	f.mu.Unlock()
	switch {
	case lost:
		return polled
	case j.err != nil:
		return j.err
	}
	f.processResponse(ctx, &j.resp, j.request)
	return nil
}

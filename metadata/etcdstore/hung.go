package etcdstore

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	grpcmetadata "google.golang.org/grpc/metadata"

	"github.com/gregor-broker/gregor/internal/backoff"
	"github.com/gregor-broker/gregor/metadata"
)

// A server that hangs, of its disk or because its machine stands still, does not close its
// connections, and gRPC gives one up after 13 s at the earliest: later than a session ends.
// The other servers are well meanwhile. So whatever has no answer for a moment is asked of
// another one; the client takes them in turn.

const (
	// openPause is how long a server has to open a watch before another one is asked as well,
	// and pagePause how long it has for a page of a listing.
	openPause = time.Second
	pagePause = 3 * time.Second
	// hurriedPause replaces openPause when a server is known to hang: the client may choose that one again.
	hurriedPause = 100 * time.Millisecond
	// wordTime is how long a watch is silent before the server is asked for a word, and how
	// long that may take.
	wordTime = 2 * time.Second
	// firstRenewal is what the first renewal of a lease may take, which tells how long the
	// lease lasts.
	firstRenewal = 5 * time.Second
)

// soonest calls ask until a call succeeds, and returns its result, and what ends its context.
// It calls again after each pause, beside the calls that have not returned: on a machine that
// is busy, all servers are slow. An error is returned unless hope says that another call may
// do better.
func soonest[T any](ctx context.Context, pause time.Duration, ask func(context.Context) (T, error), hope func(error) bool) (T, context.CancelFunc, error) {
	type response struct {
		result T
		err    error
		call   int
	}
	var none T
	var calls []context.CancelFunc
	responses, over := make(chan response), make(chan struct{})
	defer close(over)
	end := func(but int) {
		for n, cancel := range calls {
			if n != but {
				cancel()
			}
		}
	}
	again := time.NewTicker(pause)
	defer again.Stop()
	for {
		calling, cancel := context.WithCancel(ctx)
		call := len(calls)
		calls = append(calls, cancel)
		go func() {
			result, err := ask(calling)
			select {
			case responses <- response{result, err, call}:
			case <-over:
			}
		}()
		for waiting := true; waiting; {
			select {
			case a := <-responses:
				if a.err == nil {
					end(a.call)
					return a.result, calls[a.call], nil
				}
				if !hope(a.err) {
					end(-1)
					return none, nil, a.err
				}
			case <-again.C:
				waiting = false
			case <-ctx.Done():
				end(-1)
				return none, nil, ctx.Err()
			}
		}
	}
}

// ask reads a page of keys.
func (s *Store) ask(ctx context.Context, key string, opts []clientv3.OpOption) (*clientv3.GetResponse, error) {
	resp, done, err := soonest(ctx, pagePause, func(ctx context.Context) (*clientv3.GetResponse, error) {
		return s.client.Get(ctx, key, opts...)
	}, func(error) bool { return false })
	if err == nil {
		done()
	}
	return resp, err
}

// KeepBy keeps a lease alive with a function that renews the lease once and returns its remaining
// time to live. When a response is slow, the function is called again, concurrently with the calls
// that have not returned. The channel closes when the lease is lost or ctx has ended.
func (s *Store) KeepBy(ctx context.Context, renew func(context.Context) (time.Duration, error)) <-chan struct{} {
	return s.keepThen(ctx, renew, func() {})
}

// keepThen is KeepBy with a function to call at the end.
func (s *Store) keepThen(ctx context.Context, renew func(context.Context) (time.Duration, error), end func()) <-chan struct{} {
	lost := make(chan struct{})
	go func() {
		defer close(lost)
		defer end()
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		defer context.AfterFunc(s.client.Ctx(), cancel)()
		keep(ctx, renew)
	}()
	return lost
}

// keep renews a lease each time a third of it has passed, and returns when it is lost, or
// when ctx ends.
func keep(ctx context.Context, renew func(context.Context) (time.Duration, error)) {
	for left := firstRenewal; ; {
		lasting, cancel := context.WithTimeout(ctx, left)
		lasts, done, err := soonest(lasting, left/6, renew, func(err error) bool { return !errors.Is(err, metadata.ErrLeaseNotFound) })
		cancel()
		if err != nil {
			return
		}
		done()
		left = lasts - lasts/3
		if backoff.Sleep(ctx, lasts/3) != nil {
			return
		}
	}
}

// watchStreams counts the streams of watches.
var watchStreams atomic.Int64

// stream is a watch at one server.
type stream struct {
	ctx context.Context //nolint:containedctx // what is said to this stream must carry it
	ch  clientv3.WatchChan
}

// open opens a watch; end ends it.
func (s *Store) open(ctx context.Context, prefix string, from int64, pause time.Duration) (w stream, end context.CancelFunc, err error) {
	return soonest(ctx, pause, func(ctx context.Context) (stream, error) {
		// The client puts watches on the stream that it has, which may hang, unless they say
		// something that the others do not.
		ctx = grpcmetadata.AppendToOutgoingContext(ctx, "gregor-watch", strconv.FormatInt(watchStreams.Add(1), 10))
		return stream{ctx, s.client.Watch(ctx, prefix, clientv3.WithPrefix(), clientv3.WithRev(from), clientv3.WithFragment())}, nil
	}, nil)
}

var errSilent = errors.New("the server does not respond")

// silence tells a server that has nothing to say in a watch from one that hangs.
type silence struct {
	store *Store
	since *time.Timer
	// asked says that the server owes a word.
	asked bool
}

// listen begins a silence. due has a value when it has lasted; see lasted.
func (s *Store) listen() (q *silence, due <-chan time.Time) {
	q = &silence{store: s, since: time.NewTimer(wordTime)}
	if s.tellsProgress {
		due = q.since.C
	}
	return q, due
}

// heard takes note of a word of the server.
func (q *silence) heard() {
	q.asked = false
	q.since.Reset(wordTime)
}

// lasted asks the server for a word; an error says that it owed one.
func (q *silence) lasted(ctx context.Context) error {
	if q.asked {
		return errSilent
	}
	q.asked = true
	q.since.Reset(wordTime)
	ctx, cancel := context.WithTimeout(ctx, wordTime)
	defer cancel()
	if err := q.store.client.RequestProgress(ctx); err != nil {
		return fmt.Errorf("%w: %w", errSilent, err)
	}
	return nil
}

package reconcile

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/coordinator/runtime"
	"github.com/gregor-broker/gregor/internal/backoff"
	"github.com/gregor-broker/gregor/internal/rpc"
	"github.com/gregor-broker/gregor/metadata"
)

// ShardTimeout bounds how long one shard or partition holds up the others.
const ShardTimeout = 10 * time.Second

// Scope says on whose behalf a broker sends a request, and which metadata the broker has.
//
// A link changes groups and transactions only while their own broker holds back the clients. The broker that
// requests a change may have stale metadata, and must not undo what clients did after the cutover. Without a Link
// the request concerns the running cluster, whose transactions are left alone while a link copies the
// coordinators' logs.
type Scope struct {
	Link     string `json:"Link"`
	Revision int64  `json:"Revision"`
}

// OfLink is the scope of the image's link.
func OfLink(img *metadata.Image) Scope { return Scope{img.Link().ID, img.ChangedAt()} }

// ofCluster is the scope of the running cluster.
func ofCluster(img *metadata.Image) Scope { return Scope{Revision: img.ChangedAt()} }

func (s Scope) running() bool { return s.Link == "" }

func (s Scope) holds(img *metadata.Image) bool {
	l := img.Link()
	if s.running() {
		return !l.HoldsLogs()
	}
	return l != nil && l.ID == s.Link && l.State != metadata.LinkOwn
}

// ErrNotHeld says that a link's scope has ended.
var ErrNotHeld = rpc.Errorf(rpc.ErrObsolete, "the link has switched, or is gone")

var errFollowing = errors.New("the coordinators' logs are copies of another cluster's")

func (s Scope) check(img *metadata.Image) error {
	switch {
	case s.holds(img):
		return nil
	case s.running():
		return errFollowing
	}
	return ErrNotHeld
}

// ShardsByLeader lists the partitions of a topic, which may be nil, by the broker that leads them.
func ShardsByLeader(t *metadata.Topic) map[int32][]int32 {
	out := map[int32][]int32{}
	if t != nil {
		for shard, p := range t.Partitions {
			out[p.Leader] = append(out[p.Leader], int32(shard))
		}
	}
	return out
}

// Await returns the metadata once it is as new as the asking broker's.
func (r *Reconciler) Await(ctx context.Context, s Scope) (*metadata.Image, error) {
	ctx, cancel := context.WithTimeout(ctx, ShardTimeout)
	defer cancel()
	err := r.o.Await(ctx, func(img *metadata.Image) bool { return img.Revision >= s.Revision })
	img := r.o.Image()
	return img, cmp.Or(err, s.check(img))
}

// Within checks the scope on the shard's goroutine, so that no client's request comes between.
func Within[S runtime.Shard](r *Reconciler, scope Scope, h runtime.Handler[S]) runtime.Handler[S] {
	return func(s S, now time.Time, t runtime.Ticket) runtime.Result {
		if err := scope.check(r.o.Image()); err != nil {
			return runtime.Result{Refused: err}
		}
		return h(s, now, t)
	}
}

// ChangeShards runs a handler on each of some shards, and returns their responses.
func ChangeShards[S runtime.Shard](ctx context.Context, r *Reconciler, scope Scope, c runtime.Caller[S], shards []int32, handler func(shard int32) runtime.Handler[S]) ([]any, error) {
	ctx, cancel := context.WithTimeout(ctx, ShardTimeout)
	defer cancel()
	responses := make([]any, len(shards))
	return responses, SideBySide(len(shards), func(i int) error {
		return whenLoaded(ctx, func() (err error) {
			responses[i], err = c.Call(ctx, shards[i], Within(r, scope, handler(shards[i])))
			return err
		})
	})
}

// Look runs a function on a shard, which may be a standby.
func Look[S runtime.Shard, A any](ctx context.Context, c runtime.Caller[S], shard int32, at func(S) A) (A, error) {
	v, err := runtime.Read(ctx, c, shard, func(s S, _ time.Time, t runtime.Ticket) runtime.Result {
		return runtime.Result{Replies: []runtime.Reply{{Ticket: t, Response: at(s)}}}
	})
	a, _ := v.(A)
	return a, err
}

// tryShards asks all shards side by side, and tells whether each has answered in time. One shard that
// is unavailable must not hold up the producers of the others.
func tryShards(ctx context.Context, shards []int32, timeout time.Duration, ask func(ctx context.Context, shard int32) error) (complete bool) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var failed atomic.Bool
	var calls sync.WaitGroup
	for _, shard := range shards {
		calls.Go(func() {
			if ask(ctx, shard) != nil {
				failed.Store(true)
			}
		})
	}
	calls.Wait()
	return !failed.Load()
}

// whenLoaded asks a shard again while it loads, but not for long.
func whenLoaded(ctx context.Context, ask func() error) error {
	for failures := 0; ; failures++ {
		err := ask()
		pause := backoff.Doubled(time.Millisecond, time.Second, failures)
		if !errors.Is(err, kerr.CoordinatorLoadInProgress) || pause == time.Second {
			return err
		}
		if backoff.Sleep(ctx, pause) != nil {
			return err
		}
	}
}

// SideBySide does n things, some at a time, and returns the first error. After an error it begins no more.
func SideBySide(n int, do func(i int) error) error {
	const atOnce = 32
	var next atomic.Int64
	var work sync.WaitGroup
	errs := make([]error, min(n, atOnce))
	for w := range errs {
		work.Go(func() {
			for i := next.Add(1) - 1; i < int64(n); i = next.Add(1) - 1 {
				if errs[w] = do(int(i)); errs[w] != nil {
					next.Store(int64(n))
				}
			}
		})
	}
	work.Wait()
	return cmp.Or(errs...)
}

package cutover

import (
	"context"

	"github.com/gregor-broker/gregor/coordinator/runtime"
	"github.com/gregor-broker/gregor/coordinator/txn/reconcile"
	"github.com/gregor-broker/gregor/metadata"
)

// A link changes groups only while their own broker holds the clients; see [reconcile.Scope].

// linkAt names a link, and the metadata that the asking broker has.
type linkAt = reconcile.Scope

var errNotHeld = reconcile.ErrNotHeld

func linkIn(img *metadata.Image) linkAt { return reconcile.OfLink(img) }

// awaitLink returns the metadata once it is as new as the asking broker's.
func (c *Coordinators) awaitLink(ctx context.Context, at linkAt) (*metadata.Image, error) {
	return c.Reconciler.Await(ctx, at)
}

func whileHeld[S runtime.Shard](c *Coordinators, at linkAt, h runtime.Handler[S]) runtime.Handler[S] {
	return reconcile.Within(c.Reconciler, at, h)
}

func changeShards[S runtime.Shard](ctx context.Context, c *Coordinators, at linkAt, r runtime.Caller[S], shards []int32, handler func(shard int32) runtime.Handler[S]) ([]any, error) {
	return reconcile.ChangeShards(ctx, c.Reconciler, at, r, shards, handler)
}

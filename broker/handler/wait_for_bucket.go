package handler

import (
	"context"
	"slices"
	"time"

	"github.com/gregor-broker/gregor/broker/fetching"
	"github.com/gregor-broker/gregor/replication"
)

// awaitBucket repeats the lookups of a request that were replication.Pending, until each has its result. A lookup writes its result
// or error into the response, so one that is still pending at the end says REQUEST_TIMED_OUT. A timeout of 0 or less stands for
// remote.list.offsets.request.timeout.ms.
func (b *Broker) awaitBucket(r *Request, timeout time.Duration, lookups []func() error) {
	if len(lookups) == 0 {
		return
	}
	if timeout <= 0 {
		timeout = b.Config.Duration("remote.list.offsets.request.timeout.ms")
	}
	ctx, cancel := context.WithTimeout(r.Draining, min(timeout, fetching.LongestWait))
	defer cancel()
	r.Pause()
	defer r.Resume()
	// The broker keeps a result only for a while, so the lookups that have ended are collected while others still run.
	for len(lookups) > 0 {
		round, endRound := context.WithTimeout(ctx, time.Second)
		lookups = slices.DeleteFunc(lookups, func(look func() error) bool { return !replication.IsPending(replication.Await(round, look)) })
		if endRound(); ctx.Err() != nil {
			return
		}
	}
}

package controller

import (
	"context"
	"errors"
	"time"

	"github.com/gregor-broker/gregor/internal/backoff"
	"github.com/gregor-broker/gregor/metadata"
)

// This file has what the failure detector needs. Its writes bypass the decision loop, so that no
// request delays them, and so that a standby can make them.

// DeclareFailed takes a process out of service until ClearFailed; see metadata.DeclareFailed. The controller may
// declare any broker failed, and any other node only the controller. The result is the revision of the change,
// or 0 if this node changed nothing. Nothing depends on the declaration being true.
func (c *Controller) DeclareFailed(ctx context.Context, id int32, incarnation metadata.ID) (int64, error) {
	return c.writeAside(ctx, func(img *metadata.Image) metadata.Plan {
		if !c.isElected(img) && img.ControllerID() != id {
			return metadata.Plan{}
		}
		return metadata.DeclareFailed(img, id, incarnation)
	})
}

// ClearFailed lets a broker be unfenced again, if this node is the controller. The result is as of DeclareFailed.
func (c *Controller) ClearFailed(ctx context.Context, id int32, incarnation metadata.ID) (int64, error) {
	return c.writeAside(ctx, func(img *metadata.Image) metadata.Plan {
		if !c.isElected(img) {
			return metadata.Plan{}
		}
		return metadata.ClearFailed(img, id, incarnation)
	})
}

// Resign ends this node's term as controller, if it has one. The result is as of DeclareFailed.
func (c *Controller) Resign(ctx context.Context) (int64, error) {
	return c.writeAside(ctx, func(img *metadata.Image) metadata.Plan {
		c.resignedFence.Store(img.ControllerFence())
		return metadata.Resign(img, c.opts.NodeID, c.opts.Incarnation)
	})
}

func (c *Controller) isElected(img *metadata.Image) bool {
	return img.ControllerID() == c.opts.NodeID && img.ControllerIncarnation() == c.opts.Incarnation
}

// firstAsideTimeout bounds the first attempt of writeAside.
const firstAsideTimeout = 100 * time.Millisecond

// writeAside commits the plan for the newest image, until that succeeds or the plan is empty. It returns a
// revision that shows the change, or 0 if no attempt can have made it.
func (c *Controller) writeAside(ctx context.Context, plan func(*metadata.Image) metadata.Plan) (int64, error) {
	noResponse := false
	for attempt := 0; ; attempt++ {
		img := c.newest.load()
		p := plan(img)
		if p.Empty() {
			if noResponse {
				return img.ChangedAt(), nil
			}
			return 0, nil
		}
		// The failed process may have led the store's members: what they were
		// asked in that moment is lost, and nobody says so.
		short, cancel := context.WithTimeout(ctx, backoff.Doubled(firstAsideTimeout, minTxnTimeout, attempt))
		result, err := c.opts.Store.Txn(short, metadata.TxnOf(p.Guard, p.Commit))
		timedOut := short.Err() != nil // the embedded etcd reports that as ErrUnavailable
		cancel()
		noResponse = noResponse || err != nil
		switch {
		case err == nil && result.Succeeded:
			return result.Revision, nil
		case ctx.Err() != nil || c.ctx.Err() != nil:
			return 0, errors.Join(err, ctx.Err(), c.ctx.Err())
		case err != nil && timedOut, errors.Is(err, metadata.ErrLeaderChanged):
			continue
		}
		// Somebody was faster, and this node's watch may hang at the failed process.
		if _ = c.awaitNewerImage(img.Revision); err == nil && c.newest.load() == img {
			c.ReopenWatch()
		}
	}
}

// standAsideTime is how long a node that was declared failed or unreachable lets the other candidates stand for election first.
const standAsideTime = 2 * time.Second

// standsAside says whether this node should leave a vacant election to others for now. Otherwise a controller that
// no node can reach, but that reaches the store, would win the election again and again.
func (c *Controller) standsAside(img *metadata.Image) bool {
	s := &c.session
	if img.ControllerFence() != 0 {
		s.asideUntil = time.Time{}
		return false
	}
	b := img.Broker(c.opts.NodeID)
	failed := b != nil && b.Incarnation == c.opts.Incarnation && (b.Failed || b.Marked == metadata.Unreachable)
	deposed := s.fence != 0 && (c.opts.ControllerOnly && len(img.Controllers()) > 1 || s.fence == c.resignedFence.Load())
	if s.asideUntil.IsZero() && (failed || deposed) {
		s.asideUntil = time.Now().Add(standAsideTime)
		time.AfterFunc(standAsideTime, c.signal)
	}
	return time.Now().Before(s.asideUntil)
}

// WriteStalls says whether the store has not responded to the writes of the decision loop for limit; 0 is no limit.
// A broker with a stalled log directory does not wait that long again: the store's member is probably on the same disk.
func (c *Controller) WriteStalls(limit time.Duration) bool {
	since := c.writePendingSince.Load()
	if since == nil || limit == 0 {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.degraded.Worst() == metadata.Stalled {
		limit = min(limit, minTxnTimeout)
	}
	return time.Since(*since) >= limit
}

// NewestRevision is the revision that the watch has reached. Image may be behind it.
func (c *Controller) NewestRevision() int64 { return c.newest.load().Revision }

// ReopenWatch makes the watch continue at another member of the store, from the revision that it has reached. It
// does not list the metadata again, because the logs of topics that were deleted meanwhile would become stray
// logs. It does not block, and does nothing with a store that has no such choice.
func (c *Controller) ReopenWatch() { token(c.reopen) }

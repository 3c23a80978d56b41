package controller

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/metadata"
)

const (
	// livenessTimeout is how long a broker whose session has ended gets to show that it is alive. A new controller first has
	// to connect and authenticate, which takes several round trips.
	livenessTimeout = 500 * time.Millisecond
	// returnTime is what one that said so has to begin another session, counted from the
	// end of the former.
	returnTime = time.Second
)

// absence is that of a broker which should be up and gives no sign of life.
//
// Not every session that ends is that of a broker which is gone. A leader of the store that
// stood still for a while takes all sessions for run out when it goes on. Embedded members of
// this version prevent that only if another one led meanwhile. A broker learns of it when the
// controller does. So the controller asks the broker, and does not fence it while it answers
// and may be about to begin another session. A broker that hangs or is cut off does not answer.
type absence struct {
	incarnation metadata.ID
	// over says that there is nothing more to wait for.
	over atomic.Bool
}

// awaitsReturn says whether a broker that gives no sign of life may yet give another one.
func (c *Controller) awaitsReturn(img *metadata.Image, id int32) bool {
	b := img.Broker(id)
	if b == nil || !b.Active() || id == c.opts.NodeID || c.opts.Call == nil || c.isDeclaredDead(id, b.Incarnation) {
		return false
	}
	a := c.absent[id]
	if a == nil || a.incarnation != b.Incarnation {
		a = &absence{incarnation: b.Incarnation}
		c.absent[id] = a
		c.wg.Go(func() {
			c.awaitReturn(id)
			a.over.Store(true)
			c.signal()
		})
	}
	return !a.over.Load()
}

// awaitReturn lasts as long as there is hope for a broker.
func (c *Controller) awaitReturn(id int32) {
	began := time.Now()
	ctx, cancel := context.WithTimeout(c.ctx, livenessTimeout)
	defer cancel()
	// Every node has applied revision 0. One that refuses to say so is there, too.
	var rejection *kerr.Error
	if _, err := appliedCall.Ask(ctx, c.calls, id, appliedArgs{}); err != nil && !errors.As(err, &rejection) {
		return
	}
	c.log.Info().Int32("broker", id).Msg("a broker lost its session but still responds; waiting for it to start a new session")
	c.pause(returnTime - time.Since(began))
}

// forgetReturned forgets the absence of brokers that gave a sign of life, or were fenced.
func (c *Controller) forgetReturned(img *metadata.Image) {
	for id, a := range c.absent {
		b := img.Broker(id)
		if now, alive := img.Alive(id); b == nil || b.Fenced || b.Incarnation != a.incarnation || alive && now == a.incarnation {
			delete(c.absent, id)
		}
	}
}

// noteDead remembers that the process of a node is known to be gone.
func (c *Controller) noteDead(id int32, incarnation metadata.ID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.dead[id] = incarnation
}

func (c *Controller) isDeclaredDead(id int32, incarnation metadata.ID) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.dead[id] == incarnation
}

package service

import (
	"context"

	"github.com/gregor-broker/gregor/internal/rpc"
	"github.com/gregor-broker/gregor/metadata"
)

// Metadata is what this package needs of a controller.Controller.
type Metadata interface {
	// Await returns once the metadata meets a condition. It fails when ctx ends or the metadata has stopped.
	Await(ctx context.Context, done func(*metadata.Image) bool) error
}

// RunWhile calls work whenever the metadata begins to meet a condition, and ends the context of work when the condition no longer
// holds. Calls of work never overlap. RunWhile returns when ctx has ended and work has returned.
//
// Each broker decides by its own copy of the metadata, so two brokers can run work at the same time for a moment. The writes
// of work must be safe against that.
func RunWhile(ctx context.Context, m Metadata, holds func(*metadata.Image) bool, work func(context.Context)) {
	for m.Await(ctx, holds) == nil && ctx.Err() == nil {
		during, stop := While(ctx, m, holds)
		work(during)
		<-during.Done()
		stop()
	}
}

// While returns a context that ends when the metadata no longer meets a condition. The caller must call stop.
func While(ctx context.Context, m Metadata, holds func(*metadata.Image) bool) (_ context.Context, stop func()) {
	return rpc.While(ctx, m.Await, holds)
}

// Choose returns the broker that runs a service for the whole cluster: the active broker with the lowest id, and if possible one
// that is preferred. It returns -1 if no broker is active.
//
// During an upgrade, brokers of both releases must choose the same broker. So a released service cannot change its preference.
func Choose(img *metadata.Image, preferred func(*metadata.Broker) bool) int32 {
	chosen := int32(-1)
	for _, b := range img.Brokers() {
		if b.Active() && preferred(b) {
			return b.ID
		}
		if b.Active() && chosen < 0 {
			chosen = b.ID
		}
	}
	return chosen
}

// Healthy prefers a broker that is not degraded. New services should use it.
func Healthy(b *metadata.Broker) bool { return b.Degradation() == metadata.Healthy }

// Any prefers no broker over another.
func Any(*metadata.Broker) bool { return true }

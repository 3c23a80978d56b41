package relay

import (
	"context"
	"fmt"
	"time"

	"github.com/gregor-broker/gregor/internal/overlap"
	"github.com/gregor-broker/gregor/storage/remote"
)

const (
	cleanEvery = 30 * time.Second
	// abandonedMinutes is the age at which any broker deletes an object, because its own broker is gone.
	abandonedMinutes = 60
)

// clean deletes expired objects. Their names say all that it needs, so it also finds the objects of an earlier process, and those
// of uploads that seemed to fail.
func (r *Relay) clean(ctx context.Context) {
	for after := ""; ; {
		page, err := r.list(ctx, r.cleanup, after, remote.MaxList)
		var expired []string
		for _, object := range page {
			var isExpired bool
			if isExpired, after = r.judge(object.Name); isExpired {
				expired = append(expired, object.Name)
			}
		}
		overlap.Each(expired, func(name string) { _ = r.delete(ctx, name) }) // the next pass finds what is left
		if err != nil || len(page) < remote.MaxList {
			return
		}
	}
}

// judge says whether this broker deletes an object now, and after which name a listing can continue. Listings skip the objects of
// other brokers, or their cost would grow with the cube of the cluster's size.
func (r *Relay) judge(name string) (expired bool, after string) {
	var minute, broker int64
	if _, err := fmt.Sscanf(name[len(r.prefix):], ownerFormat, &minute, &broker); err != nil {
		return false, name
	}
	// An age below -1 means that the clock was set back.
	if age := int64(currentMinute()) - minute; age > abandonedMinutes || broker == int64(r.o.Broker) && max(age, -age) > 1 {
		return true, name
	}
	if after = r.prefix + fmt.Sprintf(ownerFormat, minute, r.o.Broker); after <= name {
		after = r.prefix + fmt.Sprintf(ownerFormat, minute+1, r.o.Broker)
	}
	return false, max(name, after)
}

func (r *Relay) list(ctx context.Context, store remote.Store, after string, limit int) (page []remote.Object, err error) {
	err = r.call(ctx, remote.OpList, listingTime, func(ctx context.Context) (err error) {
		page, err = store.List(ctx, r.prefix, after, limit)
		return err
	})
	return page, err
}

func (r *Relay) delete(ctx context.Context, name string) error {
	return r.call(ctx, remote.OpDelete, backgroundTime, func(ctx context.Context) error { return r.cleanup.Delete(ctx, name) })
}

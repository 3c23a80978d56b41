package tier

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/replication"
	"github.com/gregor-broker/gregor/replication/tier/object"
)

// A key with ReadBack has the leader download the records that its disk has too. That can take hours, so it happens in short steps, between
// which other partitions get their turn. It ends at the first damage, because the repair replaces all objects from there on.

const (
	// readBackStep is how long one step begins further downloads.
	readBackStep = 2 * time.Second
	// lastingFailure is how long the reads of an object must keep failing before the disk is copied again for that reason alone.
	lastingFailure = 30 * time.Second
)

// damage is a range of offsets that cannot be read. The end is exclusive. The zero value is no damage.
type damage struct {
	from, to int64
	why      error
}

// readBack is the progress of a read-back, which holds for one leader epoch and one newest object.
type readBack struct {
	epoch int32
	head  metadata.TierObject
	// next is the first offset that has yet to be verified.
	next  int64
	found damage
}

// readsBack says whether a read-back has steps left.
func (part *partition) readsBack(led replication.Led) bool {
	if b := part.readBack; b == nil || b.epoch != led.Epoch || b.head != led.Key.Object {
		if part.readBack = nil; !led.Key.ReadBack {
			return false
		}
		part.readBack = &readBack{epoch: led.Epoch, head: led.Key.Object}
	}
	b := part.readBack
	if b.next = max(b.next, led.Start, led.Key.Start); b.found.to <= b.next {
		b.found = damage{} // the log start has passed it
	}
	return b.found.why == nil && b.next < led.Key.End
}

// damageIn returns what the read-back has found among the offsets of an item. b may be nil.
func (b *readBack) damageIn(item object.Item) damage {
	if b == nil || b.next < item.Start || b.next >= item.End {
		return damage{}
	}
	return b.found
}

// continueReadBack verifies some chunks of one object.
func (c *Copier) continueReadBack(ctx context.Context, part *partition, led replication.Led) error {
	c.markUnverified(part)
	b, chain := part.readBack, c.chainOf(part.p, led.Key)
	item, err := itemAt(ctx, chain, b.next)
	if err != nil {
		return err
	}
	began, found := b.next, damage{item.Start, item.End, item.Lost}
	if found.why == nil {
		found = b.verify(ctx, chain, item)
	}
	if found.why == nil || b.next > began { // the next step begins with the chunk that has failed
		return nil
	}
	if err := c.confirmDamage(ctx, part, found.why); err != nil {
		return err
	}
	b.found, part.repair = found, nil
	return nil
}

// verify advances through the intact chunks of an item, for one step.
func (b *readBack) verify(ctx context.Context, chain object.Chain, item object.Item) damage {
	f, err := chain.Footers(ctx, item.Ref)
	if err != nil {
		return damage{item.Start, item.End, err}
	}
	began := time.Now()
	for _, chunk := range f.ChunksOf(item, b.next) {
		end := min(chunk.End, item.End)
		if _, err := object.ReadChunk(ctx, chain.Store, chain.Folder, item.Name, chunk); err != nil {
			return damage{chunk.Offset, end, err}
		}
		if b.next = end; time.Since(began) >= readBackStep {
			return damage{}
		}
	}
	b.next = item.End
	return damage{}
}

var errMayPass = errors.New("an object cannot be read at present")

// confirmDamage returns nil if the failure of a read is a reason to copy the disk again. A store may throttle one prefix for a while.
func (c *Copier) confirmDamage(ctx context.Context, part *partition, why error) error {
	if err := c.o.Bucket.provesLoss(ctx); err != nil || object.IsLost(why) {
		return err
	}
	if part.failingSince.IsZero() {
		part.failingSince = time.Now()
	}
	if time.Since(part.failingSince) < lastingFailure {
		return fmt.Errorf("%w: %w", errMayPass, why)
	}
	return nil
}

// itemAt returns the item of a chain that has an offset.
func itemAt(ctx context.Context, chain object.Chain, offset int64) (object.Item, error) {
	for item, err := range chain.Walk(ctx, object.Above(offset)) {
		if err != nil || item.End > offset {
			return item, err
		}
	}
	return object.Item{}, fmt.Errorf("%w: the list in %s has no object for offset %d", object.ErrDamaged, chain.Key.Object.Name, offset)
}

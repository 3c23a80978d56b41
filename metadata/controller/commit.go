package controller

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/gregor-broker/gregor/metadata"
)

// minTxnTimeout bounds a transaction, with opTimeout for each of its operations. Its
// outcome is then unknown, and the same compares are tried again, with twice the time
// up to maxTxnTimeout. It is short because members of the store that lose their leader
// forget what they were asked, without a word; on a machine that is busy a large one
// takes its time.
const (
	minTxnTimeout = 400 * time.Millisecond
	opTimeout     = time.Millisecond
	maxTxnTimeout = 5 * time.Second
)

// carryOut commits plans and returns the image that shows them.
// Plans that fit share a transaction; one that is too large is staged first.
// Between two transactions it stops with errConflict if interrupted, which may be nil, says so.
func (c *Controller) carryOut(img *metadata.Image, plans []metadata.Plan, interrupted func() bool) (*metadata.Image, error) {
	limits := c.opts.Store.Limits()
	var revision int64
	var pack packer
	write := func(guards []metadata.Compare, changes []metadata.Change) (err error) {
		if revision != 0 && interrupted != nil && interrupted() {
			return errConflict
		}
		revision, err = c.fencedWrite(img, guards, changes)
		return err
	}
	flush := func() (err error) {
		if len(pack.changes) > 0 {
			err = write(pack.guards, pack.changes)
			pack = packer{}
		}
		return err
	}
	for _, p := range plans {
		if p.Empty() {
			continue
		}
		if !pack.fitsPlan(limits, p.Guard, p.Stage, p.Commit) {
			if err := flush(); err != nil {
				return img, err
			}
		}
		if pack.fitsPlan(limits, p.Guard, p.Stage, p.Commit) {
			pack.add(p.Stage)
			pack.add(p.Commit)
			pack.guard(p.Guard)
			continue
		}
		for _, batch := range split(limits, p.Stage) {
			if err := write(nil, batch); err != nil {
				return img, err
			}
		}
		pack.add(p.Commit)
		pack.guard(p.Guard)
		if err := flush(); err != nil {
			return img, err
		}
	}
	if err := flush(); err != nil {
		return img, err
	}
	if revision == 0 {
		return img, nil // nothing to write
	}
	return c.awaitRevision(revision)
}

// packer gathers changes of one transaction, and what is compared besides them.
type packer struct {
	changes []metadata.Change
	guards  []metadata.Compare
	bytes   int
}

func (p *packer) fitsPlan(limits metadata.Limits, guards []metadata.Compare, parts ...[]metadata.Change) bool {
	limits.Ops -= len(p.newGuards(guards))
	return p.fits(limits, parts...)
}

func (p *packer) newGuards(guards []metadata.Compare) []metadata.Compare {
	var fresh []metadata.Compare
	for _, g := range guards {
		if !slices.Contains(p.guards, g) && !slices.Contains(fresh, g) {
			fresh = append(fresh, g)
		}
	}
	return fresh
}

func (p *packer) guard(guards []metadata.Compare) {
	p.guards = append(p.guards, p.newGuards(guards)...)
}

func (p *packer) fits(limits metadata.Limits, parts ...[]metadata.Change) bool {
	n, bytes := len(p.changes)+len(p.guards)+metadata.DecreeCompares, p.bytes+metadata.DecreeBytes
	for _, part := range parts {
		n += len(part)
		bytes += sizeOf(part)
	}
	return n <= limits.Ops && bytes <= limits.Bytes
}

func (p *packer) add(changes []metadata.Change) {
	p.changes = append(p.changes, changes...)
	p.bytes += sizeOf(changes)
}

func sizeOf(changes []metadata.Change) int {
	n := 0
	for _, ch := range changes {
		n += len(ch.Key) + len(ch.Value)
	}
	return n
}

// split cuts changes that are independent of each other into transactions.
func split(limits metadata.Limits, changes []metadata.Change) [][]metadata.Change {
	var batches [][]metadata.Change
	var pack packer
	for i := range changes {
		one := changes[i : i+1]
		if len(pack.changes) > 0 && !pack.fits(limits, one) {
			batches = append(batches, pack.changes)
			pack = packer{}
		}
		pack.changes, pack.bytes = changes[i-len(pack.changes):i+1:i+1], pack.bytes+sizeOf(one) // no copy
	}
	if len(pack.changes) > 0 {
		batches = append(batches, pack.changes)
	}
	return batches
}

// commitAll writes independent changes of partitions, which were decided on img, and returns the
// image that shows them all. It modifies changes.
func (c *Controller) commitAll(img *metadata.Image, changes []metadata.Change) (*metadata.Image, error) {
	if len(changes) == 0 {
		return img, nil
	}
	if img.Revision >= c.lastFencedWrite {
		// Only fenced writes change partitions, and the first write here succeeds only if img shows all
		// of them (metadata.Decree). Comparing each partition too would make etcd read all of them.
		for i := range changes {
			changes[i].Expect = metadata.Unchecked
		}
	}
	var revision int64
	for _, batch := range split(c.opts.Store.Limits(), changes) {
		var err error
		if revision, err = c.fencedWrite(img, nil, batch); err != nil {
			return img, err
		}
	}
	return c.awaitRevision(revision)
}

// commit writes changes of this node in one transaction and returns the image that
// shows them.
func (c *Controller) commit(img *metadata.Image, changes []metadata.Change) (*metadata.Image, error) {
	revision, err := c.write(img, metadata.TxnOf(nil, changes))
	if err != nil {
		return img, err
	}
	return c.awaitRevision(revision)
}

// fencedWrite writes changes as the active controller, in one transaction, and returns the transaction's revision.
func (c *Controller) fencedWrite(img *metadata.Image, guards []metadata.Compare, changes []metadata.Change) (int64, error) {
	number := max(img.DecreeCount(), c.lastNumber) + 1
	revision, err := c.write(img, metadata.NumberedDecree(img, c.session.fence, c.lastFencedWrite, number, guards, changes))
	if err == nil {
		c.lastFencedWrite, c.lastNumber = revision, number
	}
	return revision, err
}

// write commits what was decided on img and returns its revision. After a conflict
// it returns once there is a newer image to decide on.
func (c *Controller) write(img *metadata.Image, txn metadata.Txn) (int64, error) {
	base := max(img.Revision, c.lastWrite)
	timeout := max(c.txnTimeout, minTxnTimeout+time.Duration(len(txn.Then))*opTimeout)
	ctx, cancel := context.WithTimeout(c.ctx, timeout)
	defer cancel()
	c.writePendingSince.CompareAndSwap(nil, new(time.Now()))
	result, err := c.opts.Store.Txn(ctx, txn)
	if err == nil {
		c.txnTimeout = 0
	}
	if err == nil || ctx.Err() == nil && !errors.Is(err, metadata.ErrUnavailable) && !errors.Is(err, metadata.ErrLeaderChanged) {
		c.writePendingSince.Store(nil)
	}
	switch {
	case err != nil:
		if ctx.Err() != nil && !errors.Is(err, metadata.ErrLeaderChanged) {
			c.txnTimeout = min(2*timeout, maxTxnTimeout)
		}
		return 0, fmt.Errorf("write metadata: %w", err)
	case !result.Succeeded:
		c.log.Debug().Str("key", txn.Then[0].Key).Int64("revision", base).Msg("metadata changed meanwhile")
		return 0, c.awaitNewerImage(base)
	}
	c.noteWritable()
	c.lastWrite = result.Revision
	return result.Revision, nil
}

// awaitRevision returns the newest image once it is of at least that revision. The wait ends with the session, because the watch
// delivers nothing during an outage of the store, and the decision loop has to log the loss.
func (c *Controller) awaitRevision(revision int64) (*metadata.Image, error) {
	err := c.newest.awaitInSession(c.ctx, c.session.lost, func(img *metadata.Image) bool { return img.Revision >= revision })
	return c.newest.load(), err
}

// awaitNewerImage returns errConflict when the image is newer than revision base, because the write that caused a conflict
// must arrive first. The wait is limited, because the conflict may be with a write of this controller whose response was
// lost, and which is already in the image.
func (c *Controller) awaitNewerImage(base int64) error {
	ctx, cancel := context.WithTimeout(c.ctx, c.retryDelay)
	defer cancel()
	err := c.newest.awaitRevision(ctx, base+1)
	if err != nil && c.ctx.Err() != nil {
		return err
	}
	return errConflict
}

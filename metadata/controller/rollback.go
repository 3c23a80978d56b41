package controller

import (
	"context"
	"errors"
	"fmt"

	"github.com/gregor-broker/gregor/internal/diskwatch"
	"github.com/gregor-broker/gregor/metadata"
)

// A node must not work with metadata that has gone back in time. It would take newer topics for
// deleted, follow former leaders, and give out producer ids twice. So it stops, and the operator
// restores the metadata in a way that accounts for the logs.
//
// Only a linearizable read stops a node. A watch may be served by an etcd member that lags.

// Stamp keeps on disk the highest metadata.Image.WriteNumber that a node has seen.
type Stamp interface {
	// MetadataWrite is the number that is on disk.
	MetadataWrite() int64
	// RaiseMetadataWrite stores a number in the background. It must not block.
	RaiseMetadataWrite(number int64)
	// AwaitMetadataWrite returns when the number is on disk.
	AwaitMetadataWrite(ctx context.Context, number int64) error
}

// ErrWentBack says that the store has lost metadata that this node has seen.
var ErrWentBack = errors.New("the metadata has gone back in time, as when etcd is restored from a snapshot or emptied")

func wentBack(format string, args ...any) error {
	return fmt.Errorf("%w (%s): stop all nodes and run `gregor metadata restore`; docs/recovery.md has the steps", ErrWentBack, fmt.Sprintf(format, args...))
}

// errRestored ends a node that ran during `gregor metadata restore`. It has not reported its logs.
var errRestored = errors.New("the metadata was restored from a backup while this node ran: start it again")

// checkSuccessor returns ErrWentBack unless next can be a later state of the cluster than known.
func checkSuccessor(known, next *metadata.Image) error {
	switch {
	case next.ClusterID == "":
		return wentBack("the store no longer holds cluster %s", known.ClusterID)
	case next.ClusterID != known.ClusterID:
		return wentBack("the store holds cluster %s instead of cluster %s", next.ClusterID, known.ClusterID)
	case next.WriteNumber() < known.WriteNumber():
		return wentBack("the store is at write %d, and this node has seen write %d", next.WriteNumber(), known.WriteNumber())
	case next.Revision < known.Revision:
		return wentBack("the store is at revision %d, and this node has seen revision %d", next.Revision, known.Revision)
	}
	return nil
}

// checkStamp refuses to start on a store that is behind this node's log directories.
func (c *Controller) checkStamp(img *metadata.Image) error {
	if c.opts.Stamp == nil {
		return nil
	}
	if stamped := c.opts.Stamp.MetadataWrite(); img.WriteNumber() < stamped {
		return wentBack("the store is at write %d, and this node's log directories have seen write %d", img.WriteNumber(), stamped)
	}
	return nil
}

// ContinueAboveStamp makes a pending restore continue the write numbers above a node's stamp. The
// restore has done so already, unless it ran with a wrong clock.
func ContinueAboveStamp(ctx context.Context, store metadata.Store, pending metadata.Restore, stamped int64) error {
	for {
		kvs, revision, err := load(ctx, store, metadata.DecreeCountKey)
		if err != nil {
			return err
		}
		img, err := metadata.FromKVs(kvs, revision)
		if err != nil || img.DecreeCount() > stamped {
			return err
		}
		// Whether the write happened or another node's came first, the next read tells.
		if _, err := store.Txn(ctx, pending.RaiseWriteNumber(img, stamped)); err != nil && !errors.Is(err, metadata.ErrUnavailable) {
			return fmt.Errorf("controller: continue the write numbers: %w", err)
		}
		if kvs, _, err = load(ctx, store, metadata.RestoreKey); err != nil {
			return err
		}
		if now, err := metadata.ReadRestore(kvs); err != nil || now.Guard() != pending.Guard() {
			return err // the restore has ended without this node
		}
	}
}

// relist lists all metadata. It ends the node if the listing does not continue the newest image.
func (c *Controller) relist() (*metadata.Image, error) {
	known := c.newest.load() // before the read: the watch may overtake the listing
	kvs, revision, err := c.opts.Store.Get(c.ctx, "")
	if err != nil {
		return nil, err
	}
	restore, err := metadata.ReadRestore(kvs)
	if err != nil {
		return nil, err
	}
	next, err := metadata.FromKVs(kvs, revision)
	if err != nil {
		return nil, err
	}
	if restore.Happened() && restore.FirstRevision != c.restore.FirstRevision && next.WriteNumber() >= known.WriteNumber() {
		return nil, c.stop(errRestored)
	}
	if err := checkSuccessor(known, next); err != nil {
		return nil, c.stop(err)
	}
	return next, nil
}

// stop ends the controller, and with it the node. It returns why.
func (c *Controller) stop(why error) error {
	c.opts.Fail(why)
	c.cancel()
	return why
}

// probeForRollback finds a store that was restored without a compaction. The watch does not: it
// waits for a revision that the store has yet to reach, and then continues with another history.
func (c *Controller) probeForRollback(ctx context.Context) error {
	known := c.newest.load()
	kvs, revision, err := c.opts.Store.Get(ctx, metadata.DecreeCountKey)
	if err != nil {
		return err
	}
	read, err := metadata.FromKVs(kvs, revision)
	if err == nil && (read.DecreeCount() < known.DecreeCount() || read.Revision < known.Revision) {
		_, err = c.relist()
	}
	return err
}

// awaitStamp waits until this node's disks know of the write at a revision. It comes before new
// partitions or producer ids are handed to a client. Otherwise a kill and a restore of etcd could
// leave acknowledged records that depend on a write of which nobody knows.
func (c *Controller) awaitStamp(ctx context.Context, revision int64) {
	if c.opts.Stamp == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, diskwatch.Patience) // disks that hang must not keep all producers from starting
	defer cancel()
	err := c.newest.awaitRevision(ctx, revision)
	if err == nil {
		err = c.opts.Stamp.AwaitMetadataWrite(ctx, c.newest.load().WriteNumber())
	}
	if err != nil {
		c.log.Debug().Err(err).Int64("revision", revision).Msg("responding before the number of the metadata write is stored in the log directories")
	}
}

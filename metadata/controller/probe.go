package controller

import (
	"context"
	"errors"
	"time"

	"github.com/gregor-broker/gregor/metadata"
)

func (c *Controller) probeInterval() time.Duration {
	return max(c.opts.SessionTimeout/3, time.Millisecond)
}

// probe finds the changes of the store that its watch does not report: that it was restored, and
// that it has room again.
func (c *Controller) probe() {
	defer c.probing.Store(false)
	ctx, cancel := context.WithTimeout(c.ctx, c.probeInterval())
	defer cancel()
	var rollbackErr, spaceErr error
	if !c.opts.Exclusive { // nobody can replace a store that lives in this process
		rollbackErr = c.probeForRollback(ctx)
	}
	if c.full.Load() {
		spaceErr = c.probeForSpace(ctx)
	}
	if err := errors.Join(rollbackErr, spaceErr); err != nil {
		c.log.Debug().Err(err).Msg("probe the metadata store") // the session reports an outage
	}
}

// probeForSpace sends a full store a write whose comparison always fails. etcd checks its quota before the comparisons.
func (c *Controller) probeForSpace(ctx context.Context) error {
	_, err := c.opts.Store.Txn(ctx, metadata.Txn{
		If:   []metadata.Compare{{Key: metadata.ClusterKey, Revision: -1}},
		Then: []metadata.Op{{Kind: metadata.OpPut, Key: "probe"}},
	})
	if err == nil {
		c.noteWritable()
	}
	return err
}

// noteFull records that the store rejected a write for lack of space.
func (c *Controller) noteFull(err error) {
	if !c.full.Swap(true) {
		c.log.Error().Err(err).Msg("the metadata cannot be changed")
	}
}

func (c *Controller) noteWritable() {
	if c.full.Swap(false) {
		c.log.Info().Msg("the metadata store accepts writes again")
	}
}

package controller

import (
	"context"
	"fmt"
	"slices"

	"github.com/gregor-broker/gregor/metadata"
)

func changesNothing(plans []metadata.Plan) bool {
	return !slices.ContainsFunc(plans, func(p metadata.Plan) bool { return !p.Empty() })
}

// confirm makes sure that no controller has written since img, or returns errConflict. A write
// checks that by its compares. An answer without a write needs this instead: a node that is
// behind would call a topic deleted of which it has not heard yet.
func (c *Controller) confirm(img *metadata.Image) error {
	ctx, cancel := context.WithTimeout(c.ctx, c.opts.SessionTimeout/3)
	defer cancel()
	kvs, _, err := c.opts.Store.Get(ctx, metadata.DecreeKey)
	if err != nil {
		return fmt.Errorf("confirm metadata: %w", err)
	}
	if len(kvs) > 0 && kvs[0].ModRevision > img.Revision {
		return c.awaitNewerImage(img.Revision)
	}
	return nil
}

// CatchUp waits until Image has all that the controller has written so far.
func (c *Controller) CatchUp(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, c.opts.SessionTimeout/3)
	defer cancel()
	kvs, _, err := c.opts.Store.Get(ctx, metadata.DecreeKey)
	if err != nil || len(kvs) == 0 {
		return err
	}
	return c.published.awaitRevision(ctx, kvs[0].ModRevision)
}

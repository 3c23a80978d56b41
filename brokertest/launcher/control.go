package launcher

import (
	"context"
	"fmt"
)

func (c *Cluster) stopBroker(ctx context.Context, id int32) error {
	return c.change(ctx, id, (*Broker).Stop)
}

func (c *Cluster) startBroker(ctx context.Context, id int32) error {
	return c.change(ctx, id, (*Broker).Start)
}

// change stops or starts a broker, and returns when the cluster has adapted, so that a test can take its next step at once.
func (c *Cluster) change(ctx context.Context, id int32, action func(*Broker, context.Context) error) error {
	if err := c.takeTurn(ctx); err != nil {
		return err
	}
	defer c.endTurn()
	brokers := c.Brokers()
	var ids []int32
	for _, b := range brokers {
		if b.Node().ID() != id {
			ids = append(ids, b.Node().ID())
			continue
		}
		if err := action(b, ctx); err != nil {
			return fmt.Errorf("broker %d: %w", id, err)
		}
		return c.awaitStable(ctx)
	}
	return fmt.Errorf("there is no broker %d; the brokers are %v", id, ids)
}

// reset also starts the stopped brokers, because the next test expects the whole cluster.
func (c *Cluster) reset(ctx context.Context) error {
	if err := c.takeTurn(ctx); err != nil {
		return err
	}
	defer c.endTurn()
	brokers := c.Brokers()
	for _, b := range brokers {
		if err := b.Start(ctx); err != nil {
			return fmt.Errorf("broker %d: %w", b.Node().ID(), err)
		}
	}
	return brokers[0].Node().Reset(ctx)
}

func (c *Cluster) awaitStable(ctx context.Context) error {
	running := c.running()
	if len(running) == 0 {
		return nil
	}
	var ids []int32
	for _, b := range running {
		ids = append(ids, b.Node().ID())
	}
	return running[0].http.node.Load().Settle(ctx, ids)
}

func (c *Cluster) takeTurn(ctx context.Context) error {
	select {
	case <-c.turn:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("a broker is still starting or stopping: %w", ctx.Err())
	}
}

func (c *Cluster) endTurn() { c.turn <- struct{}{} }

package controller

import (
	"cmp"
	"context"

	"github.com/gregor-broker/gregor/internal/rpc"
	"github.com/gregor-broker/gregor/metadata"
)

// Settings are those of a node's file that decide for a whole cluster. Where the node that
// decides has none, as a controller that stores no records, those of the node that was
// asked count.
type Settings struct {
	// DefaultPartitions and DefaultReplicationFactor serve topics created with -1.
	DefaultPartitions        int32 `json:",omitempty"`
	DefaultReplicationFactor int16 `json:",omitempty"`
	// MinInsyncReplicas is the static default of the topic config of that name.
	MinInsyncReplicas int `json:",omitempty"`
}

// envOf is what a decision for another node needs to know.
func (c *Controller) envOf(asking Settings) *metadata.Env {
	env, own := c.env, c.opts.Settings
	env.DefaultPartitions = cmp.Or(own.DefaultPartitions, asking.DefaultPartitions, 1)
	env.DefaultReplicationFactor = cmp.Or(own.DefaultReplicationFactor, asking.DefaultReplicationFactor)
	env.MinInsyncReplicas = cmp.Or(own.MinInsyncReplicas, asking.MinInsyncReplicas, 1)
	return &env
}

// Deciding are the settings by which the controller decides.
type Deciding struct {
	Settings
	UncleanLeaderElection bool
}

var decidingCall = rpc.Define[Settings, Deciding]("Deciding")

// Deciding asks the node that is the controller for what it decides by.
func (c *Controller) Deciding(ctx context.Context) (Deciding, error) {
	if err := c.Await(ctx, func(img *metadata.Image) bool { return img.ControllerID() >= 0 }); err != nil {
		return Deciding{}, err
	}
	if id := c.Image().ControllerID(); id != c.opts.NodeID && c.opts.Call != nil {
		ctx, stop := rpc.While(ctx, c.Await, func(img *metadata.Image) bool { return img.ControllerID() == id })
		defer stop()
		return decidingCall.Ask(ctx, c.calls, id, c.opts.Settings)
	}
	return c.handleDeciding(ctx, c.opts.Settings)
}

func (c *Controller) handleDeciding(_ context.Context, asking Settings) (Deciding, error) {
	env := c.envOf(asking)
	return Deciding{Settings{env.DefaultPartitions, env.DefaultReplicationFactor, env.MinInsyncReplicas}, env.UncleanLeaderElection}, nil
}

package node

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"slices"

	"github.com/gregor-broker/gregor/broker/adminhttp"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/node/hooks"
)

// attachToLauncher leaves the connections of http.address to gregor dev.
func (n *Node) attachToLauncher(serve func(*http.Server, net.Listener) error) {
	n.admin = adminhttp.New(n.launcher.HTTPAddr)
	n.onShutdown(closeHTTP, "http", n.admin.Close)
	n.launcher.Attach(hooks.Node{Routes: n.admin, Serve: serve, Settle: n.awaitStable})
}

func (n *Node) awaitStable(ctx context.Context, running []int32) error {
	if err := n.controller.CatchUp(ctx); err != nil {
		return err
	}
	if err := n.controller.Await(ctx, func(img *metadata.Image) bool { return isStableOn(img, running) }); err != nil {
		return fmt.Errorf("waiting for new leaders, and for the replicas of the brokers %v to be in sync: %w", running, err)
	}
	return n.testAPI().AwaitBrokers(ctx)
}

func isStableOn(img *metadata.Image, running []int32) bool {
	for _, b := range img.Brokers() {
		runs := slices.Contains(running, b.ID)
		switch {
		case b.Active() != runs:
			return false
		case !runs && ledBy(img, b.ID) > 0:
			return false
		case runs && countPartitions(img, func(p *metadata.Partition) bool { return catchingUp(p, b.ID, false) }) > 0:
			return false
		}
	}
	return true
}

package node

import (
	"context"

	"github.com/gregor-broker/gregor/balancer"
	"github.com/gregor-broker/gregor/metadata/balance"
)

// newBalancer makes this node's part in balancing. It comes before other nodes can call.
func (n *Node) newBalancer(o Options) {
	options := balancer.Options{NodeID: n.id, Config: o.Config, Cluster: n.controller, Calls: n.calls, Log: n.log}
	if n.quorum.broker {
		n.ownDirs = &balancer.Local{
			NodeID: n.id, Config: o.Config, Image: n.image, Logs: n.logs, MoveReplica: n.partitions.MoveReplicaAutomatically,
			DirDegradation: n.partitions.DirDegradation, Now: o.Now, Log: n.log,
		}
		options.Report, options.Throttles = n.ownDirs.Report, n.partitions.MoveThrottles
	}
	n.balancer = balancer.New(options)
}

// balance starts what can have work on this node. That is nothing on a single node with one log directory.
func (n *Node) balance(o Options) {
	inCluster := !n.quorum.alone() || o.Shared
	if inCluster && n.quorum.controller {
		n.background.Go(func() { n.balancer.Run(n.ctx) })
	}
	if n.quorum.broker && (inCluster || len(n.logs.DirPaths()) > 1) {
		n.background.Go(func() { n.ownDirs.Run(n.ctx) })
	}
}

// BalanceStatus asks the controller what the balancer is doing, as GET /balance does.
func (n *Node) BalanceStatus(ctx context.Context) (*balance.Status, error) {
	return n.balancer.Status(ctx)
}

// balanceAPI serves the balancer over HTTP and to the console.
func (n *Node) balanceAPI() balancer.API {
	return balancer.API{Service: n.balancer, MayWatch: n.handler.MayWatch, Seen: n.handler.Seen}
}

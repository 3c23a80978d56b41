package node

import (
	"context"
	"strconv"
	"time"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/internal/rpc"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/node/internal/liveness"
)

// watchedAddress is where the failure detector reaches a node. A broker is no use without its own listener, so that comes first.
func watchedAddress(img *metadata.Image, id int32, listener string) (string, bool) {
	if address, ok := brokerAddress(img, id, listener); ok {
		return address, true
	}
	return controllerAddress(img, id, listener)
}

// newMonitor lets this node respond to heartbeats, unless it is a cluster by itself.
func (n *Node) newMonitor(o Options) {
	if n.quorum.alone() && !o.Shared {
		return
	}
	v := o.Config
	// A second observer tries to reach a node for up to a session timeout before it responds.
	requestTimeout := max(v.Duration("controller.socket.timeout.ms"), v.Duration("broker.session.timeout.ms"))
	nodes := newNodes(v, n.id, n.image, n.orOffered(watchedAddress), n.spares.Dial, requestTimeout)
	n.onClose(closeHeartbeats, nodes.Close)
	silentLeaders := func(time.Duration) []int32 { return nil }
	if n.peers != nil {
		silentLeaders = n.peers.SilentLeaders
	}
	n.monitor = liveness.NewMonitor(liveness.Options{
		Controller: n.controller, NodeID: n.id, Candidate: n.quorum.controller, Log: n.log,
		MinISR: func(t *metadata.Topic) int { return int(v.Topic(t.Configs).MinInsyncReplicas) },
		Calls: rpc.New(n.id, func(ctx context.Context, id int32, message []byte) ([]byte, error) {
			return callOver(ctx, nodes, id, message)
		}),
		Timeout:        func() time.Duration { return v.Duration("failure.detector.timeout.ms") },
		SessionTimeout: v.Duration("broker.session.timeout.ms"),
		Stalled:        func() bool { return n.controller.WriteStalls(v.Duration("log.dir.stall.timeout.ms")) },
		DiskStalled:    func() bool { return n.partitions != nil && n.partitions.Stalled() },
		SilentLeaders:  silentLeaders, Commits: n.commits, Gone: n.memberGone, Changed: n.isolationPolicyChanged,
	})
	n.monitor.Register(n.calls)
}

func (n *Node) commits() (committed int64, waiting bool) {
	if n.partitions == nil {
		return 0, false
	}
	return n.partitions.Commits()
}

// guard starts both parts of the failure detector, and the prompts that follow a failure.
func (n *Node) guard(v *config.Values) {
	listener, address := v.InterBrokerListener(), n.orOffered(watchedAddress)
	ports := &liveness.PortWatch{
		Controller: n.controller, NodeID: n.id, Candidate: n.quorum.controller, Log: n.log,
		// A limit may be sized for the connections that replication needs, and the brokers usually share it.
		Observes: func() bool { return n.quorum.broker && !limitsAddresses(v) },
		Address:  func(img *metadata.Image, id int32) (string, bool) { return address(img, id, listener) },
		Gone:     n.memberGone, Dial: n.spares.DialBriefly, Probe: n.spares.Probe,
	}
	n.background.Go(func() { ports.Run(n.ctx, func(f func()) { n.background.Go(f) }) })
	n.background.Go(func() { n.monitor.Run(n.ctx) })
	if n.quorum.broker {
		n.background.Go(func() { n.promptClients(v, ports) })
	}
}

func (n *Node) isolationPolicy() liveness.Conduct {
	if n.monitor == nil {
		return liveness.Conduct{}
	}
	return n.monitor.Conduct()
}

// writesAt and clientsAt adapt the broker's conduct to the callbacks of replication.Options and broker.Options.
func (n *Node) writesAt(level liveness.Writes) func() bool {
	return func() bool { return n.isolationPolicy().Writes >= level }
}

func (n *Node) clientsAt(level liveness.Clients) func() bool {
	return func() bool { return n.isolationPolicy().Clients >= level }
}

// isolationPolicyChanged must not block.
func (n *Node) isolationPolicyChanged(c liveness.Conduct) {
	closeAll := c.Clients == liveness.CloseAll
	n.turnsAway.Store(closeAll)
	if n.serverMade.Load() {
		n.server.TurnAway(closeAll)
	}
}

// memberGone lets the store elect another leader, if it keeps members in nodes and
// the one of a dead process was it.
func (n *Node) memberGone(ctx context.Context, id int32) {
	store, ok := n.store.(interface {
		MemberGone(ctx context.Context, name string) error
	})
	if !ok {
		return
	}
	if err := store.MemberGone(ctx, strconv.Itoa(int(id))); err != nil && ctx.Err() == nil {
		n.log.Warn().Err(err).Int32("node", id).Msg("cannot trigger an etcd leader election; etcd elects a leader after its timeout")
	}
}

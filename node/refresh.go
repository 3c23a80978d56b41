package node

import (
	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/node/internal/liveness"
	"github.com/gregor-broker/gregor/node/internal/refresh"
)

// promptClients has this broker's clients refresh their metadata whenever another broker is lost.
func (n *Node) promptClients(v *config.Values, ports *liveness.PortWatch) {
	listener := v.InterBrokerListener()
	p := &refresh.Prompter{
		Metadata: n.controller, NodeID: n.id, Dial: n.network.DialContext, Log: n.log,
		Refresh: n.server.RefreshMetadata, RefreshFetchSessions: n.server.RefreshFetchSessions, Repeat: n.server.RepeatRefresh,
		Address:              func(img *metadata.Image, id int32) (string, bool) { return brokerAddress(img, id, listener) },
		Enabled:              func() bool { return v.Bool("failure.detector.metadata.refresh.enable") },
		HasClosedConnections: ports.HasClosedConnections,
	}
	p.Run(n.ctx)
}

// closeHanging frees the clients whose requests wait for a stalled disk.
func (n *Node) closeHanging() {
	if n.serverMade.Load() {
		n.server.CloseHanging()
	}
}

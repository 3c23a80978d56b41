package handler

import (
	"slices"
	"strings"

	"github.com/gregor-broker/gregor/broker/access"
)

// ForNodes reports whether a listener is the one between the nodes. It is the value of
// ConnInfo.FromNodes for that listener's connections.
func (b *Broker) ForNodes(listener string) bool { return strings.EqualFold(listener, b.interBroker) }

// FromNode reports whether a request seems to come from another node of the cluster: it came in
// where nodes do, calls itself a node, and may act as one. It decides about precedence, not about rights.
func (b *Broker) FromNode(c *ConnInfo, clientID string) bool {
	if !isNodeClientID(clientID) || !c.FromNodes && !b.ForNodes(c.Listener) {
		return false
	}
	return b.Access == nil || b.Access.Foresee(c.client(), access.ClusterAction).Allowed
}

func (c *ConnInfo) client() access.Client {
	return access.Client{Principal: c.Principal, Host: c.Address.WithZone("")}
}

// isNodeClientID reports whether a client calls itself as nodes do: "broker-1", "node-1".
// The digit tells them from clients like "node-rdkafka".
func isNodeClientID(clientID string) bool {
	role, id, _ := strings.Cut(clientID, "-")
	return (role == "broker" || role == "node") && id != "" && '0' <= id[0] && id[0] <= '9'
}

// mayActAsNode reports whether a client may fetch as a replica or send an Envelope
// (CVE-2018-1288). On the listener between brokers the request's gate decides alone.
//
// Nodes come over other listeners, too, while a rolling restart changes
// inter.broker.listener.name. There a client needs CLUSTER_ACTION from an entry or super.users, or
// this node's own login. Where nodes have neither to show, the listener is open for as long as a node
// uses it: at that node its clients pass anyway. The client id counts nowhere.
func (b *Broker) mayActAsNode(r *Request) bool {
	c := r.Conn
	if c.FromNodes {
		return true
	}
	logins, withSASL := b.NodeLogins[c.Listener]
	ownLogin := slices.Contains(logins, c.Principal)
	if b.Access != nil {
		if d := b.Access.Decide(c.client(), access.ClusterAction); !d.Allowed || !d.ByDefault() {
			return d.Allowed
		}
	} else if withSASL {
		return ownLogin || b.Cluster.Image().BrokersUse(c.Listener, b.NodeID)
	}
	return ownLogin || b.Cluster.Image().NodesUse(c.Listener, b.NodeID)
}

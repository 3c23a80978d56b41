package handler

import (
	"strings"

	"github.com/gregor-broker/gregor/broker/access"
	"github.com/gregor-broker/gregor/broker/internal/nodeauth"
)

// ForNodes reports whether a listener is the one between the nodes. It is the value of
// ConnInfo.FromNodes for that listener's connections.
func (b *Broker) ForNodes(listener string) bool { return strings.EqualFold(listener, b.interBroker) }

// FromNode reports whether a request appears to come from another node of the cluster: the request
// arrived on the listener for nodes, and its sender claims to be a node and is allowed to act as one.
// The result determines priority, not permissions.
func (b *Broker) FromNode(c *ConnInfo, clientID string) bool {
	if !isNodeClientID(clientID) || !c.FromNodes && !b.ForNodes(c.Listener) {
		return false
	}
	return b.Access == nil || b.Access.Foresee(c.client(), access.ClusterAction).Allowed
}

func (c *ConnInfo) client() access.Client {
	return access.Client{Principal: c.Principal, Host: c.Address.WithZone(""), Groups: c.Groups}
}

// isNodeClientID reports whether a client calls itself as nodes do: "broker-1", "node-1".
// The digit tells them from clients like "node-rdkafka".
func isNodeClientID(clientID string) bool {
	role, id, _ := strings.Cut(clientID, "-")
	return (role == "broker" || role == "node") && id != "" && '0' <= id[0] && id[0] <= '9'
}

// mayActAsNode reports whether a client may fetch as a replica or send an Envelope
// (CVE-2018-1288). On the listener between brokers the request's gate decides alone.
// The client id counts nowhere.
func (b *Broker) mayActAsNode(r *Request) bool {
	c := r.Conn
	return c.FromNodes || nodeauth.Broker{ID: b.NodeID, Authorizer: b.Access, OwnLogins: b.NodeLogins, Image: b.Cluster.Image()}.IsNode(c.Listener, c.client())
}

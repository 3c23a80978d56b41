// Package nodeauth decides which clients of a broker's listeners count as nodes of the cluster. A node may fetch as a
// replica and call the broker. Package node/internal/nodeauth states the rule, and applies it at a controller's port.
package nodeauth

import (
	"slices"

	"github.com/gregor-broker/gregor/broker/access"
	"github.com/gregor-broker/gregor/metadata"
)

// Broker decides at a broker's listeners, other than the one between brokers.
type Broker struct {
	ID int32
	// Authorizer is nil if the node has none.
	Authorizer *access.Authorizer
	// OwnLogins has, for each listener with SASL, the principals as which this node would authenticate there.
	OwnLogins map[string][]string
	Image     *metadata.Image
}

// IsNode reports whether a client on a listener is a node. Nodes use other listeners while a rolling
// restart changes inter.broker.listener.name.
func (b Broker) IsNode(listener string, client access.Client) bool {
	if b.Authorizer != nil {
		if d := b.Authorizer.Decide(client, access.ClusterAction); !d.Allowed || !d.ByDefault() {
			return d.Allowed
		}
	}
	return b.passesWithoutACL(listener, client)
}

// passesWithoutACL decides at a broker without an authorizer, or where CLUSTER_ACTION comes only from
// allow.everyone.if.no.acl.found. It accepts this node's own login, and any client of a listener that
// another node uses between brokers: at that node the listener's clients pass anyway.
// These ways exist so that clusters which depend on them keep working. Do not add to them.
func (b Broker) passesWithoutACL(listener string, client access.Client) bool {
	return slices.Contains(b.OwnLogins[listener], client.Principal) || b.Image.BrokersUse(listener, b.ID)
}

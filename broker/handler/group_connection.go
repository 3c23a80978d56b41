package handler

import "github.com/gregor-broker/gregor/coordinator/group"

// groupConnection returns the request's connection as the group coordinator knows it.
func (b *Broker) groupConnection(r *Request) *group.Connection {
	if r.Conn.ofMembers == nil {
		// Tests have a fast network, and may rely on fast rebalances.
		isTestBroker := b.Faults != nil
		r.Conn.ofMembers = &group.Connection{NeedsConfiguredInterval: r.Conn.IsLibrdkafka() && !isTestBroker}
	}
	return r.Conn.ofMembers
}

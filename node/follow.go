package node

import (
	"context"

	"github.com/gregor-broker/gregor/coordinator/adopt"
	"github.com/gregor-broker/gregor/coordinator/group"
	"github.com/gregor-broker/gregor/coordinator/runtime"
	"github.com/gregor-broker/gregor/coordinator/share"
	"github.com/gregor-broker/gregor/link/cutover"
	"github.com/gregor-broker/gregor/link/follow"
	"github.com/gregor-broker/gregor/link/followhttp"
	"github.com/gregor-broker/gregor/schema/rest"
)

// newFollow makes this broker's part in following another cluster. It comes before other brokers can call.
func (n *Node) newFollow(o Options, adopter *adopt.Adopter) {
	n.cutover = cutover.New(cutover.Options{
		Calls: n.calls, Controller: n.controller, Groups: n.groups, Transactions: n.txns, Reconciler: n.reconciler,
		ShareStates: n.shares.States.(*runtime.Runtime[*share.Shard]), SharePersister: n.shares.Persister,
		NewShareDriver: func(groupID string, onShard func(runtime.Handler[*group.Shard]) (any, error)) cutover.ShareDriver {
			driver := n.shares.StatesOf(groupID, n.image, onShard)
			driver.Invalidate = nil // while the link holds the group, no leader has a copy of its states
			return driver
		},
		EnsureTopic: n.ensureCoordinatorTopic,
	})
	listeners := n.listenerAuthentication(o.Config)
	n.follow = follow.New(follow.Options{
		NodeID: n.id, Config: o.Config, Cluster: n.controller, Partitions: n.partitions, Coordinators: n.cutover,
		Adopt: adopter.Adopt, CompareOffsets: adopter.Compare,
		Ask: func(ctx context.Context, broker int32, q follow.Question) (follow.Answer, error) {
			return followCall.Ask(ctx, n.calls, broker, q)
		},
		Dial: n.network.DialContext, Authorizes: n.access != nil, SchemasTopic: rest.Topic, Now: o.Now, Log: n.log,
		GroupsClaims:  n.security.groupsClaims(),
		Authenticates: func() bool { return !listeners().LocalStrangers }, LocalGroup: n.cutover.LocalGroup,
	})
}

// newAdopter makes what gives groups their offsets in the topics that a cutover or an undelete brings.
func (n *Node) newAdopter() *adopt.Adopter {
	return adopt.New(adopt.Options{Calls: n.calls, Image: n.image, Groups: n.groups, Persister: n.shares.Persister, EnsureTopic: n.ensureCoordinatorTopic})
}

// ensureCoordinatorTopic can be handed out before the handler is made.
func (n *Node) ensureCoordinatorTopic(ctx context.Context, name string) error {
	return n.handler.EnsureCoordinatorTopic(ctx, name)
}

// Follow returns the service behind `gregor follow`, or nil if the node is not a broker.
func (n *Node) Follow() *follow.Service { return n.follow }

// followAPI serves a link over HTTP and to the console.
func (n *Node) followAPI(link followhttp.Follower) followhttp.Follow {
	return followhttp.Follow{Service: link, Gate: n.gate, MayWatch: n.handler.MayWatch, Seen: n.handler.Seen}
}

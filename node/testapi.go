package node

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/node/internal/firstacls"
	"github.com/gregor-broker/gregor/node/internal/testapi"
	"github.com/gregor-broker/gregor/node/internal/users"
)

// testAPI is what tests may ask of this node.
func (n *Node) testAPI() testapi.API {
	return testapi.API{
		Controller: n.controller, Faults: n.faults, ExpireMember: n.ExpireMember, Create: n.handler.CreateTopics,
		IsFirstUser: func(ctx context.Context, id metadata.ScramID) (bool, error) { return users.IsFirst(ctx, n.store, id) },
		Provision:   n.provision, Log: n.log, Launcher: n.launcher, Stopped: func() bool { return n.ctx.Err() != nil },
	}
}

// provision creates again what the configuration created at the start.
func (n *Node) provision(ctx context.Context) error {
	var err error
	if n.quorum.controller {
		err = users.RestoreFirst(ctx, n.controller, n.firstUsers)
	}
	return errors.Join(err, firstacls.Create(ctx, n.controller, n.firstACLs), n.recreateFirstTopics(ctx))
}

// Reset returns the cluster to its state after the first start, and returns when all brokers have that state. It removes
// topics with all groups and transactions, quotas, users, ACLs, faults, and the dynamic settings except those of brokers.
// The topics, ACLs and users that the configuration names are there again.
func (n *Node) Reset(ctx context.Context) error { return n.testAPI().Reset(ctx) }

// AwaitCluster is for a process that has started all brokers of a cluster. It creates the topics of create.topics that
// waited for those brokers, and returns when all brokers have the same metadata.
func (n *Node) AwaitCluster(ctx context.Context) error {
	if err := n.controller.CatchUp(ctx); err != nil {
		return err
	}
	if err := n.completeFirstTopics(ctx); err != nil {
		return err
	}
	return n.testAPI().AwaitBrokers(ctx)
}

// ExpireMember removes a member from its group, as if the member's session had timed out.
func (n *Node) ExpireMember(ctx context.Context, group, member string) error {
	return n.handler.ExpireMember(ctx, group, member)
}

// CreateTopics creates topics in the same way as a client's request, and returns when all brokers know them.
func (n *Node) CreateTopics(ctx context.Context, req *kmsg.CreateTopicsRequest) error {
	return n.testAPI().CreateTopics(ctx, req)
}

// MoveLeader transfers the leadership of a partition to the broker with the id to, which must have a replica.
// It returns when that broker is the leader.
func (n *Node) MoveLeader(ctx context.Context, topic string, partition, to int32) error {
	return n.testAPI().MoveLeader(ctx, topic, partition, to)
}

package handler

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/replication"
)

// While the cluster follows another one, clients that come too early get errors that they try
// again after. During the switch their requests wait first, so that no back-off adds to the pause.

// cutoverTimeout is how long a request waits for the cutover. It is well below the timeouts of sessions and requests.
const cutoverTimeout = 3 * time.Second

// heldByLink says whether a request is about a group or a transaction that waits for the switch.
func heldByLink(l *metadata.Link, body kmsg.Request) bool {
	switch req := body.(type) {
	case *kmsg.OffsetCommitRequest:
		return l.Holds(req.Group)
	case *kmsg.OffsetFetchRequest:
		if req.Version < 8 {
			return l.Holds(req.Group)
		}
		return slices.ContainsFunc(req.Groups, func(g kmsg.OffsetFetchRequestGroup) bool { return l.Holds(g.Group) })
	case *kmsg.JoinGroupRequest:
		return l.Holds(req.Group)
	case *kmsg.SyncGroupRequest:
		return l.Holds(req.Group)
	case *kmsg.HeartbeatRequest:
		return l.Holds(req.Group)
	case *kmsg.LeaveGroupRequest:
		return l.Holds(req.Group)
	case *kmsg.DeleteGroupsRequest:
		return slices.ContainsFunc(req.Groups, l.Holds)
	case *kmsg.OffsetDeleteRequest:
		return l.Holds(req.Group)
	case *kmsg.ConsumerGroupHeartbeatRequest:
		return l.Holds(req.Group)
	case *kmsg.StreamsGroupHeartbeatRequest:
		return l.Holds(req.Group)
	}
	return sharesHeld(l, body) || transactionHeld(l, body)
}

func sharesHeld(l *metadata.Link, body kmsg.Request) bool {
	switch req := body.(type) {
	case *kmsg.ShareGroupHeartbeatRequest:
		return l.Holds(req.GroupID)
	case *kmsg.ShareFetchRequest:
		return req.GroupID != nil && l.Holds(*req.GroupID)
	case *kmsg.ShareAcknowledgeRequest:
		return req.GroupID != nil && l.Holds(*req.GroupID)
	case *kmsg.AlterShareGroupOffsetsRequest:
		return l.Holds(req.GroupID)
	case *kmsg.DeleteShareGroupOffsetsRequest:
		return l.Holds(req.GroupID)
	}
	return false
}

func transactionHeld(l *metadata.Link, body kmsg.Request) bool {
	switch req := body.(type) {
	case *kmsg.InitProducerIDRequest:
		return req.TransactionalID != nil && l.HoldsTransaction(*req.TransactionalID)
	case *kmsg.AddPartitionsToTxnRequest:
		if req.Version < 4 {
			return l.HoldsTransaction(req.TransactionalID)
		}
		return slices.ContainsFunc(req.Transactions, func(t kmsg.AddPartitionsToTxnRequestTransaction) bool {
			return l.HoldsTransaction(t.TransactionalID)
		})
	case *kmsg.AddOffsetsToTxnRequest:
		return l.HoldsTransaction(req.TransactionalID)
	case *kmsg.EndTxnRequest:
		return l.HoldsTransaction(req.TransactionalID)
	case *kmsg.TxnOffsetCommitRequest:
		return l.Holds(req.Group) || l.HoldsTransaction(req.TransactionalID)
	}
	return false
}

// afterSwitch has the requests about groups and transactions wait while a switch is under way.
// Each waits once, however many groups it names. After a failed switch it sends their clients back.
func afterSwitch(handle Func) Func {
	return func(b *Broker, r *Request) (kmsg.Response, error) {
		if l := b.Cluster.Image().Link(); l.Switching() && heldByLink(l, r.Body) {
			ctx, done := r.holdFor(cutoverTimeout)
			// The handler refuses the request if the wait was in vain.
			_ = b.Cluster.Await(ctx, func(img *metadata.Image) bool { return !img.Link().Switching() })
			done()
		}
		if img := b.Cluster.Image(); img.Link().GaveUp() {
			return b.sendBack(img, r, handle)
		}
		return handle(b, r)
	}
}

// holdFor begins a wait that does not count as work, and that ends when the broker drains.
func (r *Request) holdFor(most time.Duration) (_ context.Context, done func()) {
	ctx := r.Draining
	if ctx == nil {
		ctx = r.Ctx
	}
	ctx, cancel := context.WithTimeout(ctx, most)
	r.Pause()
	return ctx, func() {
		cancel()
		r.Resume()
	}
}

// awaitSwitch waits for the switch if the request is for shadows, and refuses those that still are, unless the link forwards.
// That comes first, so that no transaction learns of a partition that takes nothing.
func (c *produceCall) awaitSwitch(b *Broker, r *Request) {
	img := b.Cluster.Image()
	if img.Link() == nil || img.Link().State == metadata.LinkOwn {
		return
	}
	// Half of the client's time is left for the replicas.
	ctx, done := r.holdFor(min(cutoverTimeout, time.Duration(c.req.TimeoutMillis)*time.Millisecond/2))
	defer done()
	for i := range c.plan {
		w := &c.plan[i]
		p, err := producedPartition(b, c.req.Version, w.t, w.rec.Partition)
		if err != nil {
			continue // the append says that
		}
		leader, _ := p.Leader()
		if leader == b.NodeID && p.AwaitSwitch(ctx) {
			continue
		}
		if !c.planForwarding(b, r, w, p) && leader == b.NodeID {
			w.p, w.err = p, fmt.Errorf("%w: %s follows the link %s: %w", kerr.NotEnoughReplicas, p.Topic(), img.Link().Name, replication.ErrShadow)
			b.disconnectSourceClient(r)
		}
	}
}

// mirrorMessage tells a producer why a mirror topic rejects its records.
func mirrorMessage(l *metadata.Link, topic string) *string {
	if l == nil {
		return nil
	}
	if l.Forwards() {
		return new(fmt.Sprintf("The link %s forwards neither transactions nor writes to internal topics. Write to '%s' in the source cluster until the cutover.", l.Name, topic))
	}
	return new(fmt.Sprintf("Topic '%s' follows the link %s, and takes records after the switch.", topic, l.Name))
}

// offsetsHeld says whether an OffsetFetch has to wait. Offsets that are about to move would make
// a consumer read records twice, and a member would be judged by what the group was a moment ago.
// Consumers ask for stable offsets (KIP-447), and tools that only look do not.
func offsetsHeld(l *metadata.Link, req *kmsg.OffsetFetchRequestGroup, requireStable bool) bool {
	return l.Holds(req.Group) && (l.Switching() || requireStable || req.MemberID != nil && req.MemberEpoch >= 0)
}

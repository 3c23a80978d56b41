package handler

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/coordinator/group"
	"github.com/gregor-broker/gregor/coordinator/runtime"
	"github.com/gregor-broker/gregor/protocol"
)

// syncGroup answers SyncGroup, versions 0 to 5: takes the assignment from the
// leader of a classic group and hands each member its part; a member waits for
// the leader. v5 has to name the protocol that the member believes in (KIP-559).
func syncGroup(b *Broker, r *Request) (kmsg.Response, error) {
	req := r.Body.(*kmsg.SyncGroupRequest)
	if req.Version >= 5 && (req.ProtocolType == nil || req.Protocol == nil) {
		resp := req.ResponseKind().(*kmsg.SyncGroupResponse)
		resp.ErrorCode, resp.MemberAssignment = kerr.InconsistentGroupProtocol.Code, []byte{}
		return resp, nil
	}
	from := group.Sender{Conn: b.groupConnection(r, req.Group)}
	r.Pause()
	resp, err := awaitGroup[*kmsg.SyncGroupResponse](r.Draining, b, req.Group, func(s *group.Shard, now time.Time, t runtime.Ticket) runtime.Result {
		return s.SyncGroup(now, t, req, from)
	})
	r.Resume()
	if err != nil {
		resp = req.ResponseKind().(*kmsg.SyncGroupResponse)
		resp.ErrorCode, resp.MemberAssignment = protocol.Code(err), []byte{}
		// The rebalance is lost with the coordinator that led it. Java's consumers join again
		// when they are told so, and give up when they hear that the next one loads.
		if resp.ErrorCode == kerr.CoordinatorLoadInProgress.Code {
			resp.ErrorCode = kerr.RebalanceInProgress.Code
		}
	}
	resp.Version = req.Version
	return resp, nil
}

var gateSyncGroup = needsGroup(toReadGroup, func(r kmsg.Request) string { return r.(*kmsg.SyncGroupRequest).Group })

package handler

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/coordinator/group"
	"github.com/gregor-broker/gregor/coordinator/runtime"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
)

// shareGroupHeartbeat answers ShareGroupHeartbeat, version 1 (KIP-932): the whole life of a
// member of a share group.
//
// Partitions are assigned once the share coordinator has their state. Kafka has it made after it
// has answered, so that a new group gets its first record with the second heartbeat. Here the
// first answer waits for it.
func shareGroupHeartbeat(b *Broker, r *Request) (kmsg.Response, error) {
	req := r.Body.(*kmsg.ShareGroupHeartbeatRequest)
	resp := req.ResponseKind().(*kmsg.ShareGroupHeartbeatResponse)
	if resp.ErrorCode = shareDisabled(b); resp.ErrorCode != 0 {
		return resp, nil
	}
	from := group.Sender{Client: groupClient(r), Conn: b.groupConnection(r, req.GroupID)}
	beat := func(req *kmsg.ShareGroupHeartbeatRequest) (*group.ShareHeartbeat, error) {
		return callGroup[*group.ShareHeartbeat](r.Ctx, b, req.GroupID, func(s *group.Shard, now time.Time, t runtime.Ticket) runtime.Result {
			return s.ShareGroupHeartbeat(now, t, req, from)
		})
	}
	response, err := beat(req)
	if err != nil {
		resp.ErrorCode = protocol.Code(err)
		if m := group.Message(err); m != "" {
			resp.ErrorMessage = &m
		}
		return resp, nil
	}
	if response.HasWork() {
		response = b.prepareShareStates(r, req, response, beat)
	}
	response.Version = req.Version
	return response.ShareGroupHeartbeatResponse, nil
}

// prepareShareStates does the work that a heartbeat asks for, and repeats the heartbeat on the
// member's behalf, so that the response has the partitions that became ready.
func (b *Broker) prepareShareStates(r *Request, req *kmsg.ShareGroupHeartbeatRequest, response *group.ShareHeartbeat,
	beat func(*kmsg.ShareGroupHeartbeatRequest) (*group.ShareHeartbeat, error),
) *group.ShareHeartbeat {
	_, err := b.ensureTopic(r.Ctx, metadata.ShareStateTopic)
	ctx, cancel := context.WithTimeout(r.Ctx, shareStateTimeout)
	defer cancel()
	for err == nil && ctx.Err() == nil && response.HasWork() {
		var progress bool
		if progress, err = b.shareStates(r, req.GroupID).Prepare(ctx, response); !progress {
			break
		}
		again := *req
		again.MemberEpoch = response.MemberEpoch
		next, err := beat(&again)
		if err != nil || next.ErrorCode != 0 {
			break
		}
		if next.Assignment == nil {
			next.Assignment = response.Assignment
		}
		response = next
	}
	if err != nil {
		b.Log.Info().Err(err).Str("group", req.GroupID).Msg("the states of some share partitions are not initialized yet")
	}
	return response
}

// shareStateTimeout is how long a member of a share group waits for the states of its partitions to be initialized. After
// that, the member gets these partitions with its next heartbeat.
const shareStateTimeout = 3 * time.Second

func gateShareGroupHeartbeat(b *Broker, r *Request, next Func) (kmsg.Response, error) {
	req := r.Body.(*kmsg.ShareGroupHeartbeatRequest)
	if !b.shareGroups() {
		return next(b, r) // which says so
	}
	if !r.Allows(toReadGroup, req.GroupID) {
		return denied(r, toReadGroup), nil
	}
	for _, name := range req.SubscribedTopicNames {
		if !r.Allows(toDescribeTopic, name) {
			return denied(r, toDescribeTopic), nil
		}
	}
	return next(b, r)
}

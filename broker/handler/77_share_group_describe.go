package handler

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/coordinator/group"
	"github.com/gregor-broker/gregor/coordinator/runtime"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
)

// shareGroupDescribe answers ShareGroupDescribe, version 1 (KIP-932): epochs, members, and what
// each has.
func shareGroupDescribe(b *Broker, r *Request) (kmsg.Response, error) {
	req := r.Body.(*kmsg.ShareGroupDescribeRequest)
	resp := req.ResponseKind().(*kmsg.ShareGroupDescribeResponse)
	budget := b.responseBudget(r)
	for _, id := range req.GroupIDs {
		g, err := &kmsg.ShareGroupDescribeResponseGroup{}, error(nil)
		switch {
		case !b.shareGroups():
			err = kerr.UnsupportedVersion
		case budget.full(&kmsg.ShareGroupDescribeResponse{Version: req.Version, Groups: last(resp.Groups)}):
			err = errResponseFull
		default:
			g, err = readGroup[*kmsg.ShareGroupDescribeResponseGroup](r.Ctx, b, id, func(s *group.Shard, now time.Time, t runtime.Ticket) runtime.Result {
				return s.DescribeShareGroup(now, t, id)
			})
		}
		if err != nil {
			failed := kmsg.NewShareGroupDescribeResponseGroup()
			failed.GroupID, failed.ErrorCode = id, protocol.Code(err)
			g = &failed
		}
		g.AuthorizedOperations = notAsked
		if req.IncludeAuthorizedOperations && g.ErrorCode == 0 {
			g.AuthorizedOperations = groupOperations
		}
		resp.Groups = append(resp.Groups, *g)
	}
	return resp, nil
}

func gateShareGroupDescribe(b *Broker, r *Request, next Func) (kmsg.Response, error) {
	req := r.Body.(*kmsg.ShareGroupDescribeRequest)
	if !b.shareGroups() {
		return next(b, r)
	}
	response, err := serveAllowed(b, r, next, &req.GroupIDs, func(g *string) *kerr.Error {
		return r.lacks(toDescribeGroup, *g)
	})
	if err != nil {
		return nil, err
	}
	resp := response.(*kmsg.ShareGroupDescribeResponse)
	for i := range resp.Groups {
		g := &resp.Groups[i]
		if !r.seesShared(g) {
			hidden := kmsg.NewShareGroupDescribeResponseGroup()
			text := "The group has described topic(s) that the client is not authorized to describe."
			hidden.GroupID, hidden.ErrorCode, hidden.ErrorMessage = g.GroupID, kerr.TopicAuthorizationFailed.Code, &text
			hidden.AuthorizedOperations = notAsked
			*g = hidden
		} else if g.AuthorizedOperations != notAsked {
			g.AuthorizedOperations = r.operations(metadata.ACLGroup, g.GroupID, groupOperations)
		}
	}
	return resp, nil
}

// seesShared says whether the client may see every topic that a member has.
func (r *Request) seesShared(g *kmsg.ShareGroupDescribeResponseGroup) bool {
	for i := range g.Members {
		for _, t := range g.Members[i].Assignment.TopicPartitions {
			if !r.sees(toDescribeTopic, t.Topic) {
				return false
			}
		}
	}
	return true
}

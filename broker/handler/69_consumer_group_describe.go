package handler

import (
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/coordinator/group"
	"github.com/gregor-broker/gregor/coordinator/runtime"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
)

// consumerGroupDescribe answers ConsumerGroupDescribe, versions 0 and 1
// (KIP-848): epochs, members, and what each has and is to have. v1 tells which
// protocol a member speaks.
func consumerGroupDescribe(b *Broker, r *Request) (kmsg.Response, error) {
	req := r.Body.(*kmsg.ConsumerGroupDescribeRequest)
	resp := req.ResponseKind().(*kmsg.ConsumerGroupDescribeResponse)
	budget := b.responseBudget(r)
	for _, id := range req.Groups {
		if !b.consumerProtocol() {
			g := kmsg.NewConsumerGroupDescribeResponseGroup()
			g.Group, g.ErrorCode = id, kerr.UnsupportedVersion.Code
			resp.Groups = append(resp.Groups, g)
			continue
		}
		if budget.full(&kmsg.ConsumerGroupDescribeResponse{Version: req.Version, Groups: last(resp.Groups)}) {
			g := kmsg.NewConsumerGroupDescribeResponseGroup()
			g.Group, g.ErrorCode = id, errResponseFull.Code
			resp.Groups = append(resp.Groups, g)
			continue
		}
		g, err := readGroup[*kmsg.ConsumerGroupDescribeResponseGroup](r.Ctx, b, id, func(s *group.Shard, now time.Time, t runtime.Ticket) runtime.Result {
			return s.DescribeConsumerGroup(now, t, id)
		})
		if err != nil {
			failed := kmsg.NewConsumerGroupDescribeResponseGroup()
			failed.Group, failed.ErrorCode = id, protocol.Code(err)
			g = &failed
		}
		g.AuthorizedOperations = math.MinInt32
		if req.IncludeAuthorizedOperations && g.ErrorCode == 0 {
			g.AuthorizedOperations = groupOperations
		}
		resp.Groups = append(resp.Groups, *g)
	}
	return resp, nil
}

func gateConsumerGroupDescribe(b *Broker, r *Request, next Func) (kmsg.Response, error) {
	req := r.Body.(*kmsg.ConsumerGroupDescribeRequest)
	if !b.consumerProtocol() {
		return next(b, r)
	}
	response, err := serveAllowed(b, r, next, &req.Groups, func(g *string) *kerr.Error {
		return r.lacks(toDescribeGroup, *g)
	})
	if err != nil {
		return nil, err
	}
	resp := response.(*kmsg.ConsumerGroupDescribeResponse)
	for i := range resp.Groups {
		g := &resp.Groups[i]
		if !r.seesAssigned(g) {
			hidden := kmsg.NewConsumerGroupDescribeResponseGroup()
			text := "The group has described topic(s) that the client is not authorized to describe."
			hidden.Group, hidden.ErrorCode, hidden.ErrorMessage = g.Group, kerr.TopicAuthorizationFailed.Code, &text
			hidden.AuthorizedOperations = notAsked
			*g = hidden
		} else if g.AuthorizedOperations != notAsked {
			g.AuthorizedOperations = r.operations(metadata.ACLGroup, g.Group, groupOperations)
		}
	}
	return resp, nil
}

// seesAssigned says whether the client may see every topic that a member has or is to
// have.
func (r *Request) seesAssigned(g *kmsg.ConsumerGroupDescribeResponseGroup) bool {
	for i := range g.Members {
		for _, a := range []*kmsg.Assignment{&g.Members[i].Assignment, &g.Members[i].TargetAssignment} {
			for _, t := range a.TopicPartitions {
				if !r.sees(toDescribeTopic, t.Topic) {
					return false
				}
			}
		}
	}
	return true
}

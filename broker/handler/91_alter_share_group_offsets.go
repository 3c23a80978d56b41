package handler

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/broker/internal/sharestate"
	"github.com/gregor-broker/gregor/coordinator/group"
	"github.com/gregor-broker/gregor/metadata"
)

// alterShareGroupOffsets answers AlterShareGroupOffsets, version 0 (KIP-932): where a group
// without members is to begin. A group that does not exist is made.
func alterShareGroupOffsets(b *Broker, r *Request) (kmsg.Response, error) {
	req := r.Body.(*kmsg.AlterShareGroupOffsetsRequest)
	resp := req.ResponseKind().(*kmsg.AlterShareGroupOffsetsResponse)
	resp.ErrorCode = shareDisabled(b)
	if resp.ErrorCode == 0 && req.GroupID == "" {
		resp.ErrorCode = kerr.InvalidGroupID.Code
	}
	if resp.ErrorCode != 0 {
		return resp, nil
	}
	img := b.Cluster.Image()
	var states []group.ShareState
	var rows [][2]int // of each state: topic and partition in the response
	for _, t := range req.Topics {
		rt := kmsg.NewAlterShareGroupOffsetsResponseTopic()
		rt.Topic = t.Topic
		mt := img.Topic(t.Topic)
		if mt != nil {
			rt.TopicID = mt.ID
		}
		for _, p := range t.Partitions {
			rp := kmsg.NewAlterShareGroupOffsetsResponseTopicPartition()
			rp.Partition = p.Partition
			if !hasPartition(mt, p.Partition) {
				rp.ErrorCode, rp.ErrorMessage = failure(kerr.UnknownTopicOrPartition, "")
			} else {
				states = append(states, group.ShareState{Topic: mt.ID, Partition: p.Partition, Start: p.StartOffset})
				rows = append(rows, [2]int{len(resp.Topics), len(rt.Partitions)})
			}
			rt.Partitions = append(rt.Partitions, rp)
		}
		resp.Topics = append(resp.Topics, rt)
	}
	errs, err := b.resetShareStates(r, req.GroupID, states)
	if err != nil {
		text := group.Message(err)
		if errors.Is(err, sharestate.ErrResetInterrupted) {
			text = "A member joined the group during the reset, and the offsets may have changed. Stop the members, and repeat the reset."
		}
		resp.ErrorCode, resp.ErrorMessage = failure(err, text)
		resp.Topics = nil
		return resp, nil
	}
	for i, err := range errs {
		p := &resp.Topics[rows[i][0]].Partitions[rows[i][1]]
		p.ErrorCode, p.ErrorMessage = shareError(err)
	}
	return resp, nil
}

func (b *Broker) resetShareStates(r *Request, groupID string, states []group.ShareState) ([]error, error) {
	if len(states) > 0 && !b.Cluster.Image().Link().Holds(groupID) {
		if _, err := b.ensureTopic(r.Ctx, metadata.ShareStateTopic); err != nil {
			return nil, kerr.CoordinatorNotAvailable
		}
	}
	ctx, cancel := b.shareAdminTimeout(r)
	defer cancel()
	return b.shareStates(r, groupID).Reset(ctx, states)
}

func gateAlterShareGroupOffsets(b *Broker, r *Request, next Func) (kmsg.Response, error) {
	req := r.Body.(*kmsg.AlterShareGroupOffsetsRequest)
	if !b.shareGroups() {
		return next(b, r)
	}
	if !r.Allows(toReadGroup, req.GroupID) {
		return denied(r, toReadGroup), nil
	}
	return serveAllowed(b, r, next, &req.Topics, func(t *kmsg.AlterShareGroupOffsetsRequestTopic) *kerr.Error {
		return r.lacks(toReadTopic, t.Topic)
	})
}

package handler

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/broker/internal/denial"
	"github.com/gregor-broker/gregor/coordinator/group"
	"github.com/gregor-broker/gregor/coordinator/runtime"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
)

// offsetCommit answers OffsetCommit, versions 2 to 10: v2 to v4 may give the
// offsets a retention time of their own, v7 adds static members (KIP-345), v9
// members of consumer groups (KIP-848), v10 names topics by id (KIP-848).
//
// Offsets of topics and partitions that do not exist are refused one by one;
// the rest is committed.
func offsetCommit(b *Broker, r *Request) (kmsg.Response, error) {
	req := r.Body.(*kmsg.OffsetCommitRequest)
	resp := req.ResponseKind().(*kmsg.OffsetCommitResponse)
	img := b.Cluster.Image()
	known := *req
	known.Topics = nil
	for _, topic := range req.Topics {
		rt := kmsg.NewOffsetCommitResponseTopic()
		rt.Topic, rt.TopicID = topic.Topic, topic.TopicID
		t, unknown := commitTopic(img, req.Version, topic)
		if img.Link().Holds(req.Group) {
			unknown = kerr.CoordinatorLoadInProgress // the topic may not have come yet
		}
		if t != nil {
			topic.Topic, topic.TopicID = t.Name, t.ID
		}
		existing := topic
		existing.Partitions = make([]kmsg.OffsetCommitRequestTopicPartition, 0, len(topic.Partitions))
		for _, p := range topic.Partitions {
			if t == nil || p.Partition < 0 || int(p.Partition) >= len(t.Partitions) {
				rp := kmsg.NewOffsetCommitResponseTopicPartition()
				rp.Partition, rp.ErrorCode = p.Partition, unknown.Code
				rt.Partitions = append(rt.Partitions, rp)
				continue
			}
			existing.Partitions = append(existing.Partitions, p)
		}
		if len(existing.Partitions) > 0 {
			known.Topics = append(known.Topics, existing)
		}
		if len(rt.Partitions) > 0 || t == nil {
			resp.Topics = append(resp.Topics, rt)
		}
	}
	if len(known.Topics) > 0 {
		c := &r.commit
		if c.start(b, r, &known, resp); !r.awaitOrDefer(c) {
			c.complete()
		}
	}
	return resp, nil
}

// commitTopic finds the topic, or says with which error its offsets are
// refused.
func commitTopic(img *metadata.Image, version int16, topic kmsg.OffsetCommitRequestTopic) (*metadata.Topic, *kerr.Error) {
	if version >= 10 {
		if t := img.TopicByID(topic.TopicID); t != nil {
			return t, kerr.UnknownTopicOrPartition
		}
		return nil, kerr.UnknownTopicID
	}
	return img.Topic(topic.Topic), kerr.UnknownTopicOrPartition
}

// offsetCommitCall is a commit between its arrival at the group's shard and its response.
type offsetCommitCall struct {
	// req has the partitions that exist. resp has the others at first.
	req     *kmsg.OffsetCommitRequest
	resp    *kmsg.OffsetCommitResponse
	ctx     context.Context
	cancel  context.CancelFunc
	started runtime.Started[*group.Shard]
	// rejection is the reason why the request did not reach the shard.
	rejection error
}

func (c *offsetCommitCall) start(b *Broker, r *Request, req *kmsg.OffsetCommitRequest, resp *kmsg.OffsetCommitResponse) {
	img := b.Cluster.Image()
	*c = offsetCommitCall{req: req, resp: resp, rejection: b.groupUnavailable(img, req.Group)}
	if c.ctx, c.cancel = b.commitTimeout(r.Ctx); c.rejection != nil {
		return
	}
	var from group.Sender
	if req.MemberID != "" {
		from.Conn = b.groupConnection(r, req.Group)
	}
	commit := func(s *group.Shard, now time.Time, t runtime.Ticket) runtime.Result {
		return s.OffsetCommit(now, t, req, from)
	}
	c.started = runtime.Start(c.ctx, b.Groups, b.groupPartition(img, req.Group), runtime.About(req.Group, commit))
}

func (c *offsetCommitCall) decided() bool { return c.started.Decided() }

func (c *offsetCommitCall) await(_ *Request, interrupt <-chan struct{}) bool {
	return c.started.Wait(c.ctx, interrupt)
}

func (c *offsetCommitCall) respondDeferred(*Broker, *Request) kmsg.Response { return c.complete() }

// complete adds the shard's reply to the response, and ends the call.
func (c *offsetCommitCall) complete() kmsg.Response {
	var done *kmsg.OffsetCommitResponse
	resp, err := c.resp, c.rejection
	if err == nil {
		reply, failure := c.started.Result()
		done, err = groupResponse[*kmsg.OffsetCommitResponse](c.ctx, reply, failure)
	}
	resp.Topics = mergeCommitted(resp.Topics, committedTopics(c.req, done, err), c.req.Version)
	c.cancel()
	*c = offsetCommitCall{}
	return resp
}

func committedTopics(req *kmsg.OffsetCommitRequest, done *kmsg.OffsetCommitResponse, err error) []kmsg.OffsetCommitResponseTopic {
	if err == nil {
		return done.Topics
	}
	var topics []kmsg.OffsetCommitResponseTopic
	for _, topic := range req.Topics {
		rt := kmsg.NewOffsetCommitResponseTopic()
		rt.Topic, rt.TopicID = topic.Topic, topic.TopicID
		for _, p := range topic.Partitions {
			rp := kmsg.NewOffsetCommitResponseTopicPartition()
			rp.Partition, rp.ErrorCode = p.Partition, protocol.Code(err)
			rt.Partitions = append(rt.Partitions, rp)
		}
		topics = append(topics, rt)
	}
	return topics
}

// mergeCommitted merges the rejected partitions of each topic with its other partitions, into one entry for the topic.
func mergeCommitted(rejected, done []kmsg.OffsetCommitResponseTopic, version int16) []kmsg.OffsetCommitResponseTopic {
	type key struct {
		name string
		id   metadata.ID
	}
	keyOf := func(t *kmsg.OffsetCommitResponseTopic) key {
		if version >= 10 {
			return key{id: t.TopicID}
		}
		return key{name: t.Topic}
	}
	at := make(map[key]int, len(rejected))
	for i := len(rejected) - 1; i >= 0; i-- { // the first of a topic that is named twice
		at[keyOf(&rejected[i])] = i
	}
	out := rejected
	for i := range done {
		if j, ok := at[keyOf(&done[i])]; ok {
			out[j].Partitions = append(out[j].Partitions, done[i].Partitions...)
			continue
		}
		out = append(out, done[i])
	}
	return out
}

func gateOffsetCommit(b *Broker, r *Request, next Func) (kmsg.Response, error) {
	req := r.Body.(*kmsg.OffsetCommitRequest)
	if err := r.lacks(toReadGroup, req.Group); err != nil {
		return denial.Parts(req, err), nil
	}
	img := b.Cluster.Image()
	return serveAllowed(b, r, next, &req.Topics, func(t *kmsg.OffsetCommitRequestTopic) *kerr.Error {
		return r.lacksTopic(img, toReadTopic, req.Version >= 10, t.Topic, t.TopicID)
	})
}

package handler

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/coordinator/group"
	"github.com/gregor-broker/gregor/coordinator/group/streams"
	"github.com/gregor-broker/gregor/coordinator/runtime"
	"github.com/gregor-broker/gregor/internal/backoff"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
)

// streamsGroupHeartbeat answers StreamsGroupHeartbeat, versions 0 and 1 (KIP-1071): the whole life
// of a thread of a Kafka Streams application.
//
// The broker creates the internal topics of an application, in the name of the client and by its
// rights. Kafka does that after it has answered, so that the tasks come with later heartbeats.
// Here the answer waits for it, and has the tasks.
func streamsGroupHeartbeat(b *Broker, r *Request) (kmsg.Response, error) {
	req := r.Body.(*kmsg.StreamsGroupHeartbeatRequest)
	resp := req.ResponseKind().(*kmsg.StreamsGroupHeartbeatResponse)
	resp.Status = []kmsg.StreamsGroupHeartbeatResponseStatus{}
	if !b.streamsGroups() {
		resp.ErrorCode = kerr.UnsupportedVersion.Code
		return resp, nil
	}
	from := group.Sender{Client: groupClient(r), Conn: b.groupConnection(r, req.Group)}
	beat := func(req *kmsg.StreamsGroupHeartbeatRequest) (*group.StreamsHeartbeat, error) {
		return callGroup[*group.StreamsHeartbeat](r.Ctx, b, req.Group, func(s *group.Shard, now time.Time, t runtime.Ticket) runtime.Result {
			return s.StreamsGroupHeartbeat(now, t, req, from)
		})
	}
	response, err := beat(req)
	if err != nil {
		resp.ErrorCode = protocol.Code(err)
		return resp, nil
	}
	if response.Waiting {
		delayRejoin(r)
	}
	if len(response.Create) > 0 {
		if failed := b.createInternalTopics(r, response.Create); failed != "" {
			addDetail(response.Status, streams.MissingInternalTopics, failed)
		} else if next, err := beat(nextStreamsHeartbeat(req, response)); err == nil && next.ErrorCode == 0 {
			if next.ActiveTasks == nil {
				next.ActiveTasks, next.StandbyTasks, next.WarmupTasks = response.ActiveTasks, response.StandbyTasks, response.WarmupTasks
			}
			response = next
		}
	}
	response.Version = req.Version
	return response.StreamsGroupHeartbeatResponse, nil
}

// rejoinDelay paces a client that waits to join: Kafka Streams has no backoff while it joins.
const rejoinDelay = 500 * time.Millisecond

func delayRejoin(r *Request) {
	r.Pause()
	defer r.Resume()
	_ = backoff.Sleep(r.Draining, rejoinDelay)
}

// nextStreamsHeartbeat is what the client would send next, after this response.
func nextStreamsHeartbeat(req *kmsg.StreamsGroupHeartbeatRequest, response *group.StreamsHeartbeat) *kmsg.StreamsGroupHeartbeatRequest {
	next := *req
	next.MemberEpoch, next.Topology = response.MemberEpoch, nil
	return &next
}

// addDetail says more about a status.
func addDetail(all []kmsg.StreamsGroupHeartbeatResponseStatus, status streams.Status, text string) {
	for i := range all {
		if all[i].StatusCode == int8(status) {
			all[i].StatusDetail += "; " + text
		}
	}
}

// internalTopicsTimeout is how long a heartbeat waits for internal topics to be created.
const internalTopicsTimeout = 3 * time.Second

// createInternalTopics creates topics as if the client had asked for them, and returns what went
// wrong, for the client to read.
func (b *Broker) createInternalTopics(r *Request, topics []streams.InternalTopic) (failed string) {
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Version, req.TimeoutMillis = 7, int32(internalTopicsTimeout.Milliseconds())
	var rejected []string
	for _, t := range topics {
		if !r.mayCreate(t.Name) {
			rejected = append(rejected, t.Name)
			continue
		}
		rt := kmsg.NewCreateTopicsRequestTopic()
		rt.Topic, rt.NumPartitions, rt.ReplicationFactor = t.Name, t.Partitions, t.ReplicationFactor
		for _, c := range t.Configs {
			rc := kmsg.NewCreateTopicsRequestTopicConfig()
			rc.Name, rc.Value = c.Key, &c.Value
			rt.Configs = append(rt.Configs, rc)
		}
		req.Topics = append(req.Topics, rt)
	}
	if len(rejected) > 0 {
		return "Unauthorized to CREATE on topics " + strings.Join(rejected, ", ") + "."
	}
	ctx, cancel := context.WithTimeout(r.Ctx, internalTopicsTimeout)
	defer cancel()
	asked := &Request{Body: req, Conn: r.Conn, Principal: r.Principal, Ctx: ctx, Draining: r.Draining, Mutations: r.Mutations, Memory: r.Memory}
	asked.Header = r.Header
	asked.Header.Version = req.Version
	response, err := createTopics(b, asked)
	if err != nil {
		return "Creation failed: " + err.Error() + "."
	}
	var errs []string
	for _, t := range response.(*kmsg.CreateTopicsResponse).Topics {
		if t.ErrorCode == 0 || t.ErrorCode == kerr.TopicAlreadyExists.Code { // by another member
			continue
		}
		why := kerr.ErrorForCode(t.ErrorCode).Error()
		if t.ErrorMessage != nil {
			why = *t.ErrorMessage
		}
		errs = append(errs, t.Topic+" ("+why+")")
	}
	if len(errs) == 0 {
		// What another member had created may not be known here yet.
		if err := b.Cluster.Await(ctx, func(img *metadata.Image) bool {
			return !slices.ContainsFunc(topics, func(t streams.InternalTopic) bool { return img.Topic(t.Name) == nil })
		}); err != nil {
			return "They are being created."
		}
		return ""
	}
	b.Log.Warn().Str("group", r.Body.(*kmsg.StreamsGroupHeartbeatRequest).Group).Strs("topics", errs).Msg("cannot create the internal topics of a Streams application")
	return "Creation failed: " + strings.Join(errs, ", ") + "."
}

func gateStreamsGroupHeartbeat(b *Broker, r *Request, next Func) (kmsg.Response, error) {
	req := r.Body.(*kmsg.StreamsGroupHeartbeatRequest)
	if !b.streamsGroups() {
		return next(b, r) // which says so
	}
	if !r.Allows(toReadGroup, req.Group) {
		return deniedStreams(r, toReadGroup), nil
	}
	if req.Topology == nil {
		return next(b, r)
	}
	topology, err := streams.ParseTopology(req.Topology)
	if err != nil {
		return next(b, r) // which says so
	}
	for _, name := range topology.Topics() {
		if !r.Allows(toDescribeTopic, name) {
			return deniedStreams(r, toDescribeTopic), nil
		}
	}
	return next(b, r)
}

// deniedStreams is denied with an empty list of statuses, where Kafka never has none.
func deniedStreams(r *Request, n need) kmsg.Response {
	resp := denied(r, n).(*kmsg.StreamsGroupHeartbeatResponse)
	resp.Status = []kmsg.StreamsGroupHeartbeatResponseStatus{}
	return resp
}

package handler

import (
	"cmp"
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/broker/internal/denial"
	"github.com/gregor-broker/gregor/internal/incident"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
)

// DeleteTopics (20), versions 1 to 6.
//
//   - v5 added messages, v6 (KIP-516) topics named by id.
//   - delete.topic.enable=false: TOPIC_DELETION_DISABLED for every topic,
//     INVALID_REQUEST before v3.
//   - A topic that a request holds twice, by name or by id, is INVALID_REQUEST,
//     once.
//   - Unlike in Kafka, the cluster's own topics are POLICY_VIOLATION until they are unprotected.
func deleteTopics(b *Broker, r *Request) (kmsg.Response, error) {
	req := r.Body.(*kmsg.DeleteTopicsRequest)
	d := topicDeletion{img: b.Cluster.Image(), resp: req.ResponseKind().(*kmsg.DeleteTopicsResponse)}
	asked := req.Topics
	if req.Version < 6 {
		asked = make([]kmsg.DeleteTopicsRequestTopic, len(req.TopicNames))
		for i := range req.TopicNames {
			asked[i].Topic = &req.TopicNames[i]
		}
	}
	if !b.Config.Bool("delete.topic.enable") {
		err := kerr.TypedErrorForCode(codeForVersion(kmsg.DeleteTopics, req.Version, kerr.TopicDeletionDisabled.Code))
		for i := range asked {
			d.fail(asked[i].Topic, asked[i].TopicID, err, "Topic deletion is disabled.")
		}
		return d.resp, nil
	}
	d.check(asked)
	ctx, cancel := r.withTimeout(req.TimeoutMillis)
	defer cancel()
	d.protect(ctx, b)
	d.meter(r)
	if len(d.refs) > 0 {
		for i, res := range b.Cluster.DeleteTopics(ctx, d.refs) {
			if res.Err == nil {
				in := r.incident(incident.TopicDeleted)
				in.Topic = res.Name
				b.Incidents.Add(in, "")
				res.Err = b.awaitReplicas(ctx, res.Name)
			}
			d.result(d.refs[i], res)
		}
	}
	return d.resp, nil
}

func (d *topicDeletion) topic(ref metadata.TopicRef) *metadata.Topic {
	if ref.Name == "" {
		return d.img.TopicByID(ref.ID)
	}
	return d.img.Topic(ref.Name)
}

// protect rejects the topics that have the cluster's own state.
func (d *topicDeletion) protect(ctx context.Context, b *Broker) {
	d.refs = slices.DeleteFunc(d.refs, func(ref metadata.TopicRef) bool {
		t := d.topic(ref)
		denial := b.ownTopicDenial(ctx, d.img, t)
		if denial != "" {
			d.fail(&t.Name, t.ID, kerr.PolicyViolation, denial)
		}
		return denial != ""
	})
}

// meter keeps what the client's controller_mutation_rate permits (KIP-599):
// from v5 on, the others get THROTTLING_QUOTA_EXCEEDED.
func (d *topicDeletion) meter(r *Request) {
	d.refs = slices.DeleteFunc(d.refs, func(ref metadata.TopicRef) bool {
		t := d.topic(ref)
		if t == nil || r.mutate(len(t.Partitions), 5) {
			return false
		}
		d.fail(&t.Name, t.ID, kerr.ThrottlingQuotaExceeded, throttledText)
		return true
	})
}

const (
	unknownTopicText = "This server does not host this topic-partition."
	unknownIDText    = "This server does not host this topic ID."
)

// topicDeletion fills in one response.
type topicDeletion struct {
	img  *metadata.Image
	resp *kmsg.DeleteTopicsResponse
	refs []metadata.TopicRef // what is in order so far
}

// check sorts out what cannot be meant.
func (d *topicDeletion) check(asked []kmsg.DeleteTopicsRequestTopic) {
	names, ids := make(map[string]int), make(map[metadata.ID]int)
	valid := func(t *kmsg.DeleteTopicsRequestTopic) bool { return (t.Topic != nil) != (t.TopicID != metadata.ID{}) }
	for i := range asked {
		if t := &asked[i]; valid(t) {
			if t.Topic != nil {
				names[*t.Topic]++
			} else {
				ids[t.TopicID]++
			}
		}
	}
	for i := range asked {
		t := &asked[i]
		switch {
		case t.Topic != nil && t.TopicID != metadata.ID{}:
			d.fail(t.Topic, t.TopicID, kerr.InvalidRequest, "You may not specify both topic name and topic id.")
		case t.Topic == nil && t.TopicID == metadata.ID{}:
			d.fail(nil, metadata.ID{}, kerr.InvalidRequest, "Neither topic name nor id were specified.")
		case t.Topic != nil && *t.Topic == "":
			d.fail(t.Topic, metadata.ID{}, kerr.UnknownTopicOrPartition, unknownTopicText)
		case t.Topic != nil:
			d.name(*t.Topic, names, ids)
		default:
			d.id(t.TopicID, names, ids)
		}
	}
}

// name and id take each topic once: a count of 0 says that it was dealt with.
func (d *topicDeletion) name(name string, names map[string]int, ids map[metadata.ID]int) {
	n := names[name]
	names[name] = 0
	if n == 0 {
		return
	}
	if n > 1 {
		d.fail(&name, metadata.ID{}, kerr.InvalidRequest, "Duplicate topic name.")
		return
	}
	if t := d.img.Topic(name); t != nil && ids[t.ID] > 0 {
		ids[t.ID] = 0
		d.fail(&name, t.ID, kerr.InvalidRequest, "The provided topic name maps to an ID that was already supplied.")
		return
	}
	d.refs = append(d.refs, metadata.TopicRef{Name: name})
}

func (d *topicDeletion) id(id metadata.ID, names map[string]int, ids map[metadata.ID]int) {
	n := ids[id]
	ids[id] = 0
	if n == 0 {
		return
	}
	if n > 1 {
		d.fail(nil, id, kerr.InvalidRequest, "Duplicate topic id.")
		return
	}
	if t := d.img.TopicByID(id); t != nil && names[t.Name] == 1 {
		names[t.Name] = 0
		d.fail(&t.Name, id, kerr.InvalidRequest, "The provided topic name maps to an ID that was already supplied.")
		return
	}
	d.refs = append(d.refs, metadata.TopicRef{ID: id})
}

func (d *topicDeletion) fail(name *string, id metadata.ID, err *kerr.Error, text string) {
	t := kmsg.NewDeleteTopicsResponseTopic()
	t.Topic, t.TopicID = name, id
	t.ErrorCode, t.ErrorMessage = err.Code, &text
	d.resp.Topics = append(d.resp.Topics, t)
}

func (d *topicDeletion) result(ref metadata.TopicRef, res metadata.TopicResult) {
	t := kmsg.NewDeleteTopicsResponseTopic()
	t.TopicID = ref.ID
	if ref.ID == (metadata.ID{}) {
		t.Topic = &ref.Name
	}
	switch code := protocol.Code(res.Err); code {
	case 0:
		t.Topic, t.TopicID = &res.Name, res.ID
	case kerr.UnknownTopicID.Code:
		t.ErrorCode, t.ErrorMessage = code, message(unknownIDText)
	case kerr.UnknownTopicOrPartition.Code:
		t.ErrorCode, t.ErrorMessage = code, message(unknownTopicText)
	default:
		t.ErrorCode, t.ErrorMessage = failure(res.Err, res.Message)
	}
	d.resp.Topics = append(d.resp.Topics, t)
}

// gateDeleteTopics names a topic that was asked for by its id only to who may see it.
func gateDeleteTopics(b *Broker, r *Request, next Func) (kmsg.Response, error) {
	req := r.Body.(*kmsg.DeleteTopicsRequest)
	if r.sees(toDeleteInCluster, metadata.ACLClusterName) || !b.Config.Bool("delete.topic.enable") {
		return next(b, r)
	}
	img := b.Cluster.Image()
	unauthorized := topicDeletion{img: img, resp: kmsg.NewPtrDeleteTopicsResponse()}
	may := func(name *string, id metadata.ID) bool { return unauthorized.permits(r, name, id) }
	req.Topics, _ = split(req.Topics, func(t *kmsg.DeleteTopicsRequestTopic) bool {
		return (t.Topic != nil) == (t.TopicID != metadata.ID{}) || may(t.Topic, t.TopicID)
	})
	req.TopicNames, _ = split(req.TopicNames, func(name *string) bool { return may(name, metadata.ID{}) })
	response, err := next(b, r)
	if err != nil {
		return nil, err
	}
	return denial.Merge(response, unauthorized.resp), nil
}

// permits reports whether the client may delete a topic, and answers for it if not. A topic that
// the image lacks needs the right as well: the controller may know it.
func (d *topicDeletion) permits(r *Request, name *string, id metadata.ID) bool {
	topic, known := topicName(d.img, name == nil, *cmp.Or(name, new("")), id)
	deniedErr := kerr.TopicAuthorizationFailed
	switch {
	case !known:
		d.fail(nil, id, kerr.UnknownTopicID, unknownIDText)
	case !r.Allows(toDescribeTopic, topic):
		d.fail(name, id, deniedErr, *denial.Text(deniedErr))
	case r.Allows(toDeleteTopic, topic):
		return true
	case d.img.Topic(topic) == nil:
		d.fail(name, id, kerr.UnknownTopicOrPartition, unknownTopicText)
	default:
		d.fail(&topic, id, deniedErr, *denial.Text(deniedErr))
	}
	return false
}

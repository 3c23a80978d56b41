package handler

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/metadata"
)

// ExpireMember ends the session of a member as if the session had timed out: the group
// continues without the member, and the member's next request gets UNKNOWN_MEMBER_ID.
func (b *Broker) ExpireMember(ctx context.Context, group, member string) error {
	img := b.Cluster.Image()
	if img.Topic(metadata.OffsetsTopic) == nil {
		return kerr.UnknownMemberID // no group exists yet
	}
	coordinator, _ := img.Topic(metadata.OffsetsTopic).LeaderOf(b.groupPartition(img, group))
	leave := kmsg.NewPtrLeaveGroupRequest()
	leave.Version, leave.Group, leave.MemberID = 2, group, member
	// In the other protocols a member leaves by a heartbeat.
	consumer := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	consumer.Version, consumer.Group, consumer.MemberID, consumer.MemberEpoch = 1, group, member, -1
	share := kmsg.NewPtrShareGroupHeartbeatRequest()
	share.Version, share.GroupID, share.MemberID, share.MemberEpoch = 1, group, member, -1
	streams := kmsg.NewPtrStreamsGroupHeartbeatRequest()
	streams.Group, streams.MemberID, streams.MemberEpoch = group, member, -1
	var first error
	for _, req := range []kmsg.Request{leave, consumer, share, streams} {
		resp, err := b.askBroker(ctx, coordinator, req)
		if err != nil {
			return err
		}
		code := int16(reflect.ValueOf(resp).Elem().FieldByName("ErrorCode").Int())
		if code == 0 {
			return nil
		}
		first = cmp.Or(first, kerr.ErrorForCode(code))
	}
	return first
}

// CreateTopics makes topics as a client's request does.
func (b *Broker) CreateTopics(ctx context.Context, req *kmsg.CreateTopicsRequest) error {
	req.Version = 7
	resp, err := b.ask(ctx, req)
	if err != nil {
		return err
	}
	var errs []error
	for _, t := range resp.(*kmsg.CreateTopicsResponse).Topics {
		if err := kerr.ErrorForCode(t.ErrorCode); err != nil {
			text := ""
			if t.ErrorMessage != nil {
				text = *t.ErrorMessage
			}
			errs = append(errs, fmt.Errorf("topic %s: %w %s", t.Topic, err, text))
		}
	}
	return errors.Join(errs...)
}

// EnsureCoordinatorTopic makes a coordinator's topic as the first client would that asks for it.
func (b *Broker) EnsureCoordinatorTopic(ctx context.Context, name string) error {
	_, err := b.ensureTopic(ctx, name)
	return err
}

// askBroker sends a request of this broker's own to a broker, which may be this one. -1 stands for this one.
func (b *Broker) askBroker(ctx context.Context, id int32, req kmsg.Request) (kmsg.Response, error) {
	if id < 0 || id == b.NodeID || b.Peers == nil {
		return b.ask(ctx, req)
	}
	return b.Peers.Request(ctx, id, req)
}

// ask has a request of the broker's own served, past faults and access control.
func (b *Broker) ask(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	r := b.NewRequest()
	defer r.Release()
	r.Header.Key, r.Header.Version, r.Header.ClientID = req.Key(), req.GetVersion(), "gregor"
	r.Body, r.Conn, r.Ctx, r.Draining = req, &ConnInfo{FromNodes: true}, ctx, ctx
	return b.API(req.Key()).handle(b, r)
}

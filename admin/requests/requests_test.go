package requests

import (
	"context"
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/admin/outcome"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
)

// recorder notes requests, and returns responses without any results.
type recorder struct{ sent []kmsg.Request }

func (r *recorder) Request(_ context.Context, req kmsg.Request) (kmsg.Response, error) {
	r.sent = append(r.sent, req)
	return req.ResponseKind(), nil
}

func (*recorder) ErrorFor(code int16, _ *string) error { return kerr.ErrorForCode(code) }

var sha256 = Credential{metadata.ScramSHA256, MinIterations}

func TestChangeWithoutAResultIsNotDone(t *testing.T) {
	ctx, c, orders := t.Context(), &recorder{}, protocol.TopicPartition{Topic: "orders"}
	_, addErr := AddACLs(ctx, c, []ACL{{}})
	_, removeErr := RemoveACLs(ctx, c, []ACL{{}})
	deletions, err := Purge(ctx, c, map[protocol.TopicPartition]int64{orders: 1}, 0)
	if err != nil {
		t.Fatal(err)
	}
	created, _, createErr := CreateTopics(ctx, c, 0, NewTopic{Topic: "orders"})
	for name, err := range map[string]error{
		"CreateTopics":    FirstError(created, createErr),
		"DeleteTopics":    FirstError(DeleteTopics(ctx, c, 0, "orders")),
		"AddPartitions":   FirstError(AddPartitions(ctx, c, 0, false, Growth{Topic: "orders"})),
		"AlterSettingsOf": AlterSettingsOf(ctx, c, kmsg.ConfigResourceTypeTopic, "orders", Set("retention.ms", nil)),
		"DeleteGroups":    DeleteGroups(ctx, c, "billing")["billing"].Err,
		"AddACLs":         addErr, "RemoveACLs": removeErr, "Purge": deletions[0].Err,
		"AlterQuotas":      AlterQuotas(ctx, c, Entity{{Type: "user"}}),
		"AlterCredentials": AlterCredentials(ctx, c, "alice", nil, []Password{{sha256, "secret"}}),
		"WriteAbortMarker": WriteAbortMarker(ctx, c, orders, Producer{}),
	} {
		if !errors.Is(err, outcome.ErrNoResponse) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// An empty field of a form must not remove the ACLs of all principals.
func TestEmptyPrincipalIsNoWildcard(t *testing.T) {
	c := &recorder{}
	_, _ = RemoveACLs(t.Context(), c, []ACL{{Host: "*", PermissionType: kmsg.ACLPermissionTypeDeny}, {PermissionType: kmsg.ACLPermissionTypeAny}})
	filters := c.sent[0].(*kmsg.DeleteACLsRequest).Filters
	if f := filters[0]; f.Principal == nil || f.Host == nil {
		t.Errorf("the filter for an empty principal matches others: %+v", f)
	}
	if f := filters[1]; f.Principal != nil || f.Host != nil {
		t.Errorf("the filter for all ACLs of a resource names a principal or a host: %+v", f)
	}
}

func TestUnusablePasswordIsNotSent(t *testing.T) {
	for name, p := range map[string]Password{
		"empty":               {sha256, ""},
		"unknown mechanism":   {Credential{9, MinIterations}, "secret"},
		"too few iterations":  {Credential{metadata.ScramSHA256, MinIterations - 1}, "secret"},
		"too many iterations": {Credential{metadata.ScramSHA256, maxIterations + 1}, "secret"},
	} {
		c := &recorder{}
		if err := AlterCredentials(t.Context(), c, "alice", nil, []Password{p}); outcome.Of(err) != outcome.Refused || len(c.sent) > 0 {
			t.Errorf("%s: %d requests, and the error %v", name, len(c.sent), err)
		}
	}
}

// twoCoordinators splits DescribeGroups. The coordinator of the last group does not respond.
type twoCoordinators struct{ recorder }

func (*twoCoordinators) Split(_ context.Context, req kmsg.Request) []Part {
	ids := req.(*kmsg.DescribeGroupsRequest).Groups
	last, resp := len(ids)-1, &kmsg.DescribeGroupsResponse{}
	for _, id := range ids[:last] { // each group is named after its protocol
		members := []kmsg.DescribeGroupsResponseGroupMember{{MemberID: "m", MemberAssignment: []byte{1}}}
		resp.Groups = append(resp.Groups, kmsg.DescribeGroupsResponseGroup{Group: id, ProtocolType: id, Members: members})
	}
	return []Part{{Response: resp}, {Request: &kmsg.DescribeGroupsRequest{Groups: ids[last:]}, Err: context.DeadlineExceeded}}
}

func TestSilentCoordinatorFailsOnlyItsGroups(t *testing.T) {
	groups := DescribeClassicGroups(t.Context(), &twoCoordinators{}, "consumer", "connect", "silent")
	if err := groups["silent"].Err; !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("the group of the silent coordinator: %v", err)
	}
	for id, unreadable := range map[string]bool{"consumer": true, "connect": false} {
		if r := groups[id]; r.Err != nil || len(r.Value.Members) != 1 || (r.Value.Unreadable != nil) != unreadable {
			t.Errorf("%s: %+v, %v", id, r.Value, r.Err)
		}
	}
}

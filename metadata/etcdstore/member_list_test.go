package etcdstore

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// electing fails every other listing of its members, as the embedded etcd does when its leader changes.
type electing struct {
	clientv3.Cluster
	failed bool
}

func (e *electing) MemberList(context.Context, ...clientv3.OpOption) (*clientv3.MemberListResponse, error) {
	if e.failed = !e.failed; e.failed {
		return nil, rpctypes.ErrLeaderChanged
	}
	return &clientv3.MemberListResponse{Members: []*etcdserverpb.Member{{Name: "1"}}}, nil
}

func TestMembersAreListedAcrossAChangeOfLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New(&clientv3.Client{Cluster: &electing{}}, Options{})
		if members, err := s.Members(t.Context()); err != nil || len(members) != 1 {
			t.Errorf("Members: %+v, %v", members, err)
		}
		if err := s.RemoveMember(t.Context(), "2"); !errors.Is(err, ErrNoMember) {
			t.Errorf("RemoveMember: %v", err)
		}
	})
}

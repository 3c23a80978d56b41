package etcdstore

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/gregor-broker/gregor/internal/backoff"
	"github.com/gregor-broker/gregor/metadata/etcd"
)

// statusTimeout bounds the question to a server how far it has come.
const statusTimeout = time.Second

// removeTimeout bounds the removal of a server, which a majority must agree on.
const removeTimeout = 10 * time.Second

// removalPause is the time between two attempts to remove a server.
const removalPause = 200 * time.Millisecond

// Member is one server of the quorum.
type Member = etcd.Member

// Members are the servers of the quorum. Each server is asked for its progress; the progress
// of a server that does not respond in time counts as unknown.
func (s *Store) Members(ctx context.Context) ([]Member, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*statusTimeout)
	defer cancel()
	list, err := s.listMembers(ctx)
	if err != nil {
		return nil, err
	}
	ctx, cancelStatus := context.WithTimeout(ctx, statusTimeout)
	defer cancelStatus()
	members := make([]Member, len(list.Members))
	done := make(chan struct{})
	for i, m := range list.Members {
		members[i] = Member{Name: m.Name, Learner: m.IsLearner, Revision: -1}
		if len(m.PeerURLs) > 0 {
			_, members[i].Address, _ = strings.Cut(m.PeerURLs[0], "://")
		}
		go func() {
			defer func() { done <- struct{}{} }()
			switch {
			case len(m.ClientURLs) == 0:
			case s.dial != nil: // a controller has one address, and its client URL stays outdated until it starts after a move
				s.status(ctx, []string{members[i].Address}, &members[i])
			default:
				s.status(ctx, m.ClientURLs, &members[i])
			}
		}()
	}
	for range list.Members {
		<-done
	}
	return members, nil
}

// listMembers asks again if the leader changes meanwhile. Only a client of remote servers does that by itself.
func (s *Store) listMembers(ctx context.Context) (list *clientv3.MemberListResponse, _ error) {
	err := OnceSound(ctx, removalPause, nil, func() (err error) {
		list, err = s.client.MemberList(ctx)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("etcd: members: %w", err)
	}
	return list, nil
}

// Reach says how to connect to single servers, as their client and as their peer. It is called
// before the store is used.
func (s *Store) Reach(how clientv3.Config, dial func(ctx context.Context, network, address string) (net.Conn, error)) {
	s.reach, s.dial = how, dial
}

// status fills in what one server says of itself.
func (s *Store) status(ctx context.Context, endpoints []string, m *Member) {
	how := s.reach
	how.Endpoints, how.DialTimeout, how.Logger = endpoints, statusTimeout, zap.NewNop()
	client, err := clientv3.New(how)
	if err != nil {
		return
	}
	defer func() { _ = client.Close() }()
	status, err := client.Status(ctx, endpoints[0])
	if err != nil {
		return
	}
	m.Revision, m.Bytes, m.Problems = status.Header.GetRevision(), status.DbSize, strings.Join(status.Errors, "; ")
}

// ErrNoMember says that the quorum has no such member.
var ErrNoMember = etcd.ErrNoMember

// RemoveMember takes a server's vote away for good. If it runs, it stops.
func (s *Store) RemoveMember(ctx context.Context, name string) error {
	ctx, cancel := context.WithTimeout(ctx, removeTimeout)
	defer cancel()
	m, err := s.findMember(ctx, func(m *etcdserverpb.Member) bool { return m.Name == name })
	if err != nil {
		return err
	}
	return s.removeMember(ctx, m.ID)
}

// removeMember waits until the quorum is sound enough to lose a member.
func (s *Store) removeMember(ctx context.Context, id uint64) error {
	return OnceSound(ctx, removalPause, nil, func() error {
		_, err := s.client.MemberRemove(ctx, id)
		if errors.Is(rpctypes.Error(err), rpctypes.ErrMemberNotFound) {
			return nil // by an attempt whose answer was lost, or by somebody else
		}
		return err
	})
}

// OnceSound changes the members of a quorum once the quorum is healthy enough. etcd requires that the remaining members have
// been connected for some seconds, that there is a leader, and that no other member is joining. onRejection, if not nil, is
// called with the reason why there will be another attempt after a pause.
func OnceSound(ctx context.Context, pause time.Duration, onRejection func(error), change func() error) error {
	for {
		err := change()
		if !unavailable(rpctypes.Error(err)) && !errors.Is(rpctypes.Error(err), rpctypes.ErrTooManyLearners) {
			return err
		}
		if onRejection != nil {
			onRejection(err)
		}
		if backoff.Sleep(ctx, pause) != nil {
			return errors.Join(err, ctx.Err())
		}
	}
}

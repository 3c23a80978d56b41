package etcdstore

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/gregor-broker/gregor/internal/backoff"
)

// learnerTimeout is how long a learner may be silent while another server waits for its place. etcd allows only one learner.
// Removing a learner loses nothing, because it has no vote.
const learnerTimeout = 3 * time.Second

// Answers says whether a controller runs at an address, even a controller that is still starting.
func (s *Store) Answers(ctx context.Context, address string) bool {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address+"/members", nil)
	if err != nil {
		return false
	}
	client := http.Client{Timeout: statusTimeout, Transport: &http.Transport{DisableKeepAlives: true, DialContext: s.dial}}
	resp, err := client.Do(req)
	if err == nil {
		_ = resp.Body.Close()
	}
	return err == nil
}

// AddLearner makes the server at a URL a member without a vote. It waits for another learner to
// get its vote, and removes one that is gone.
func (s *Store) AddLearner(ctx context.Context, url string) error {
	heard := map[uint64]time.Time{}
	return OnceSound(ctx, removalPause, nil, func() error {
		// Every member logs an error for a proposal that meets another learner, so look first.
		learner, err := s.findMember(ctx, (*etcdserverpb.Member).GetIsLearner)
		switch {
		case err == nil && learner.PeerURLs[0] != url:
			return errors.Join(rpctypes.ErrTooManyLearners, s.removeIfSilent(ctx, learner, heard))
		case err != nil && !errors.Is(err, ErrNoMember):
			return err
		}
		_, err = s.client.MemberAddAsLearner(ctx, []string{url})
		if err = rpctypes.Error(err); errors.Is(err, rpctypes.ErrPeerURLExist) || errors.Is(err, rpctypes.ErrMemberExist) {
			return nil
		}
		return err
	})
}

// removeIfSilent keeps in heard when a learner was first seen or last responded.
func (s *Store) removeIfSilent(ctx context.Context, m *etcdserverpb.Member, heard map[uint64]time.Time) error {
	if heard[m.ID].IsZero() || s.Answers(ctx, peerAddress(m)) {
		heard[m.ID] = time.Now()
	}
	if time.Since(heard[m.ID]) < learnerTimeout {
		return nil
	}
	s.log.Warn().Str("address", peerAddress(m)).Msg("removing a controller that began to join and does not respond")
	return s.removeMember(ctx, m.ID)
}

// AddMember adds the controller that waits at an address, and returns when it has a vote. It asks
// for the vote itself, once it has caught up.
func (s *Store) AddMember(ctx context.Context, address string) error {
	voter, err := s.findMember(ctx, func(m *etcdserverpb.Member) bool { return !m.IsLearner })
	if err != nil {
		return err
	}
	if !s.Answers(ctx, address) {
		return fmt.Errorf("no controller responds at %s: start it first", address)
	}
	scheme, _, _ := strings.Cut(voter.PeerURLs[0], "://")
	if err := s.AddLearner(ctx, scheme+"://"+address); err != nil {
		return err
	}
	for {
		if _, err := s.findMember(ctx, func(m *etcdserverpb.Member) bool { return !m.IsLearner && peerAddress(m) == address }); err == nil {
			return nil
		}
		if backoff.Sleep(ctx, removalPause) != nil {
			return fmt.Errorf("the controller at %s gets its vote when it has caught up: %w", address, ctx.Err())
		}
	}
}

func (s *Store) findMember(ctx context.Context, wanted func(*etcdserverpb.Member) bool) (*etcdserverpb.Member, error) {
	list, err := s.listMembers(ctx)
	if err != nil {
		return nil, err
	}
	if i := slices.IndexFunc(list.Members, wanted); i >= 0 {
		return list.Members[i], nil
	}
	return nil, ErrNoMember
}

// peerAddress is the host and port of a member. etcd takes no member without one.
func peerAddress(m *etcdserverpb.Member) string {
	_, address, _ := strings.Cut(m.PeerURLs[0], "://")
	return address
}

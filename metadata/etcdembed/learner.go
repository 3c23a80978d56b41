package etcdembed

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/etcdserver/api/membership"
	servererrors "go.etcd.io/etcd/server/v3/etcdserver/errors"
	"go.uber.org/zap"

	"github.com/gregor-broker/gregor/internal/filemode"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/etcd"
	"github.com/gregor-broker/gregor/metadata/etcdstore"
)

const (
	// addTimeout bounds one request to the voters, such as an attempt to become a learner.
	addTimeout = 15 * time.Second
	// joinPause is the time between two attempts to get a vote or to change the address.
	joinPause = 100 * time.Millisecond
)

// addLearner makes a server a member that has no vote yet.
func addLearner(ctx context.Context, o *Options, members []remoteMember, address string) error {
	return withVoters(ctx, o, members, func(ctx context.Context, voters *etcdstore.Store) error {
		return voters.AddLearner(ctx, o.url(address))
	})
}

// checkQuorum reads from the voters what Options.CheckCluster and Options.CheckMetadata need, and returns their rejection.
func checkQuorum(ctx context.Context, o *Options, members []remoteMember) (rejection, err error) {
	prefix := metadata.ClusterKey
	if o.CheckMetadata != nil {
		prefix = ""
	}
	err = withVoters(ctx, o, members, func(ctx context.Context, voters *etcdstore.Store) error {
		kvs, revision, err := voters.Get(ctx, prefix)
		if err != nil {
			return err
		}
		img, err := metadata.FromKVs(kvs, revision)
		if err != nil || img.ClusterID == "" { // no controller has written the id yet
			return err
		}
		if o.CheckCluster != nil {
			rejection = o.CheckCluster(img.ClusterID)
		}
		if rejection == nil && o.CheckMetadata != nil {
			rejection = o.CheckMetadata(kvs)
		}
		return nil
	})
	return rejection, err
}

func dialVoters(o *Options, members []remoteMember) (*clientv3.Client, error) {
	var endpoints []string
	for _, m := range members {
		if !m.IsLearner && m.hasWorked() {
			endpoints = append(endpoints, m.address())
		}
	}
	return clientv3.New(clientv3.Config{Endpoints: endpoints, DialTimeout: probeTimeout, DialOptions: etcdstore.Dialing(o.Dial), Logger: zap.NewNop()})
}

func withVoters(ctx context.Context, o *Options, members []remoteMember, use func(context.Context, *etcdstore.Store) error) error {
	client, err := dialVoters(o, members)
	if err != nil {
		return err
	}
	voters := etcdstore.New(client, etcdstore.Options{Prefix: o.Prefix, Log: o.Log})
	voters.Reach(clientv3.Config{}, o.Dial)
	ctx, cancel := context.WithTimeout(ctx, addTimeout)
	defer cancel()
	return errors.Join(use(ctx, voters), voters.Close())
}

// joiningFile is there from before a joining member's first write until it has a vote.
func joiningFile(dir string) string { return filepath.Join(etcd.MemberDir(dir), "joining") }

func markJoining(o *Options) error {
	if !o.Join {
		return nil
	}
	return errors.Join(os.MkdirAll(etcd.MemberDir(o.Dir), filemode.PrivateDir), os.WriteFile(joiningFile(o.Dir), nil, filemode.PrivateFile))
}

// discardRemovedLearner lets a member begin again that stopped while it joined, and lost its place
// to another one. With its data the others would never listen to it.
func discardRemovedLearner(ctx context.Context, o *Options, others []string) error {
	if _, err := os.Stat(joiningFile(o.Dir)); err != nil {
		return nil //nolint:nilerr // it is not joining
	}
	responses := askAll(ctx, o, others)
	if !slices.ContainsFunc(responses, memberResponse.formed) || slices.ContainsFunc(responses, func(a memberResponse) bool { return a.lists(o.Members[o.Name]) }) {
		return nil
	}
	aside, err := etcd.SetAside(o.Dir)
	o.Log.Warn().Str("set_aside", aside).Msg("this controller was removed before it had a vote, and begins again")
	return err
}

// finishJoin makes a learner a voter once it has caught up, and tells the others this member's address if the address has
// changed. An earlier process may have begun either step.
func (s *Store) finishJoin(ctx context.Context, o *Options, r *routes) error {
	began := time.Now()
	for told := ""; ; {
		err := errors.Join(s.storeAddresses(ctx, o, r), s.promote(ctx, o))
		switch {
		case err == nil:
			return os.RemoveAll(joiningFile(o.Dir))
		case time.Since(began) < changeTimeout: // members that have moved together get in each other's way
		case errors.Is(err, membership.ErrPeerURLexists):
			return err
		case !errors.Is(err, servererrors.ErrLearnerNotReady) && err.Error() != told:
			told = err.Error()
			o.Log.Warn().Err(err).Msg("this controller has not joined the quorum yet")
		}
		select {
		case <-time.After(joinPause):
		case <-s.Failed():
			return err
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (s *Store) promote(ctx context.Context, o *Options) error {
	server := s.server.Server
	if self := server.Cluster().Member(server.MemberID()); self == nil || !self.IsLearner {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	_, err := server.PromoteMember(ctx, uint64(server.MemberID()))
	if err != nil && !errors.Is(err, membership.ErrMemberNotLearner) && !errors.Is(err, rpctypes.ErrMemberNotLearner) {
		return err
	}
	o.Log.Info().Str("member", o.Name).Msg("joined the controllers")
	return nil
}

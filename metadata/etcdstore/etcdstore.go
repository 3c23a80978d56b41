// Package etcdstore keeps the metadata in etcd, through a client of remote servers
// or of a server in this process (package etcdembed).
//
// All keys get a prefix, so that several clusters, or other applications, can share an
// etcd. A watch owns one goroutine, which ends with Close. A lease that is kept alive
// also owns one goroutine, which ends with its context.
package etcdstore

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/rs/zerolog"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	grpcstatus "google.golang.org/grpc/status"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/etcd"
)

// DefaultPrefix is what keys begin with when nothing else is configured.
const DefaultPrefix = "/gregor/"

// Options says how to work with etcd, and DialOptions how to reach its servers.
type (
	Options     = etcd.Options
	DialOptions = etcd.DialOptions
)

// Store implements metadata.Store.
type Store struct {
	client *clientv3.Client
	prefix string
	limits metadata.Limits
	log    zerolog.Logger
	reach  clientv3.Config // how to connect to one server
	dial   func(ctx context.Context, network, address string) (net.Conn, error)
	// tellsProgress says that the servers say a word in a watch when they are asked to.
	tellsProgress bool
	// remote says that the client has a choice of servers in other processes.
	remote bool
	// background ends with the client.
	background sync.WaitGroup
}

// New returns a store that uses client, which it closes when it is closed.
func New(client *clientv3.Client, o Options) *Store {
	s := &Store{client: client, prefix: o.Prefix, limits: o.Limits, log: o.Log}
	if s.prefix == "" {
		s.prefix = DefaultPrefix
	}
	if !strings.HasSuffix(s.prefix, "/") {
		s.prefix += "/" // or the keys of cluster "/a" would hold those of "/ab"
	}
	if s.limits == (metadata.Limits{}) {
		// Of etcd's 1.5 MiB a third is left for what is around the values.
		s.limits = metadata.Limits{Ops: 128, Bytes: 1 << 20}
	}
	return s
}

// Dial returns a store backed by etcd servers, of which at least one must respond and
// be of version 3.5 or later.
func Dial(ctx context.Context, o DialOptions) (*Store, error) {
	if o.DialTimeout == 0 {
		o.DialTimeout = 10 * time.Second
	}
	var cause dialCause
	client, err := clientv3.New(clientv3.Config{
		Endpoints: o.Endpoints, TLS: o.TLS, Username: o.Username, Password: o.Password,
		DialTimeout: o.DialTimeout, DialKeepAliveTime: 3 * time.Second, DialKeepAliveTimeout: 3 * time.Second,
		Logger: ZapLogger(o.Log), DialOptions: append(dialOptions(&o), grpc.WithChainUnaryInterceptor(cause.intercept)),
	})
	if err != nil {
		return nil, cause.explain(fmt.Errorf("etcd: %w", err))
	}
	ctx, cancel := context.WithTimeout(ctx, o.DialTimeout)
	defer cancel()
	version, err := checkVersion(ctx, client)
	if err != nil {
		return nil, errors.Join(cause.explain(err), client.Close())
	}
	s := New(client, o.Options)
	s.remote = true
	// Before 3.5.8 that word could overtake events, which the client then took for seen.
	// Only releases that are much newer refuse to tell their version.
	s.tellsProgress = version == versionDenied || !older(version, 3, 5, 8)
	s.Reach(clientv3.Config{TLS: o.TLS, Username: o.Username, Password: o.Password, DialOptions: dialOptions(&o)}, o.Dial)
	if o.FollowMembers {
		s.background.Go(func() { s.followMembers(o.Endpoints) })
	}
	if o.KeepRevisions > 0 {
		s.background.Go(func() { s.keepHistory(o.KeepRevisions) })
	}
	return s, nil
}

// versionDenied stands for the version of a server that reveals its version only to the root user, as 3.6.8 does.
const versionDenied = ""

// checkVersion returns the version of the first server that responds. It returns an error if no server responds, or if the
// version is too old. All servers are asked at once, so that a server that is down does not delay the others.
func checkVersion(ctx context.Context, client *clientv3.Client) (string, error) {
	type response struct {
		endpoint, version string
		err               error
	}
	endpoints := client.Endpoints()
	responses := make(chan response, len(endpoints))
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for _, endpoint := range endpoints {
		go func() {
			status, err := client.Status(ctx, endpoint)
			a := response{endpoint: endpoint, err: err}
			if err == nil {
				a.version = status.Version
			}
			responses <- a
		}()
	}
	var last error
	for range endpoints {
		switch a := <-responses; {
		case denied(a.err):
			return versionDenied, nil
		case a.err != nil:
			last = fmt.Errorf("etcd: %s: %w", a.endpoint, a.err)
		case tooOld(a.version):
			return "", fmt.Errorf("etcd: %s runs version %s, gregor needs 3.5 or later", a.endpoint, a.version)
		default:
			return a.version, nil
		}
	}
	return "", last
}

func tooOld(version string) bool { return older(version, 3, 5) }

// older says whether a version, as in "3.5.21" or "3.7.0-rc.1", is below another one, or none.
func older(version string, than ...int) bool {
	version, _, _ = strings.Cut(version, "-")
	parts := strings.Split(version, ".")
	for i, want := range than {
		if i >= len(parts) {
			return true
		}
		if n, err := strconv.Atoi(parts[i]); err != nil || n != want {
			return err != nil || n < want
		}
	}
	return false
}

// Limits implements metadata.Store.
func (s *Store) Limits() metadata.Limits { return s.limits }

// Close implements metadata.Store.
func (s *Store) Close() error {
	err := s.client.Close()
	s.background.Wait()
	if err != nil && !errors.Is(err, context.Canceled) {
		return fmt.Errorf("etcd: %w", err)
	}
	return nil
}

// Txn implements metadata.Store.
func (s *Store) Txn(ctx context.Context, txn metadata.Txn) (metadata.TxnResult, error) {
	if err := metadata.CheckTxn(txn, s.limits); err != nil {
		return metadata.TxnResult{}, err
	}
	cmps := make([]clientv3.Cmp, 0, len(txn.If))
	for _, c := range txn.If {
		target := clientv3.ModRevision(s.prefix + c.Key)
		if c.Target == metadata.CreateRevision {
			target = clientv3.CreateRevision(s.prefix + c.Key)
		}
		cmps = append(cmps, clientv3.Compare(target, "=", c.Revision))
	}
	ops := make([]clientv3.Op, 0, len(txn.Then))
	for _, op := range txn.Then {
		ops = append(ops, s.op(op))
	}
	resp, err := s.client.Txn(ctx).If(cmps...).Then(ops...).Commit()
	if err != nil {
		return metadata.TxnResult{}, s.wrap("txn", err)
	}
	return metadata.TxnResult{Succeeded: resp.Succeeded, Revision: resp.Header.Revision}, nil
}

func (s *Store) op(op metadata.Op) clientv3.Op {
	key := s.prefix + op.Key
	switch op.Kind {
	case metadata.OpDelete:
		return clientv3.OpDelete(key)
	case metadata.OpDeletePrefix:
		return clientv3.OpDelete(key, clientv3.WithPrefix())
	default:
		var opts []clientv3.OpOption
		if op.Lease != 0 {
			opts = append(opts, clientv3.WithLease(clientv3.LeaseID(op.Lease)))
		}
		return clientv3.OpPut(key, string(op.Value), opts...)
	}
}

// Grant implements metadata.Store. etcd counts in seconds.
func (s *Store) Grant(ctx context.Context, ttl time.Duration) (metadata.LeaseID, error) {
	resp, err := s.client.Grant(ctx, int64((ttl+time.Second-1)/time.Second))
	if err != nil {
		return 0, s.wrap("grant", err)
	}
	return metadata.LeaseID(resp.ID), nil
}

// KeepAlive implements metadata.Store.
func (s *Store) KeepAlive(ctx context.Context, lease metadata.LeaseID) (<-chan struct{}, error) {
	ctx, end := context.WithCancel(ctx)
	r := &renewer{client: s.client, lease: lease, life: ctx, idle: make(chan *leaseStream, 1)}
	return s.keepThen(ctx, r.renew, end), nil
}

// Revoke implements metadata.Store.
func (s *Store) Revoke(ctx context.Context, lease metadata.LeaseID) error {
	_, err := s.client.Revoke(ctx, clientv3.LeaseID(lease))
	return s.wrap("revoke", err)
}

// unavailable reports whether a member could not serve a request, or the connection to the member broke. etcd's client repeats
// only reads after such errors, and the client in a member's own process (v3client) repeats nothing.
func unavailable(err error) bool {
	var e rpctypes.EtcdError
	if errors.As(err, &e) {
		return e.Code() == codes.Unavailable
	}
	return grpcstatus.Code(err) == codes.Unavailable
}

// denied says that etcd's user lacks a permission.
func denied(err error) bool {
	return errors.Is(err, rpctypes.ErrPermissionDenied) || errors.Is(err, rpctypes.ErrGRPCPermissionDenied)
}

// wrap gives errors of etcd the names of the contract.
func (s *Store) wrap(what string, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, rpctypes.ErrLeaseNotFound):
		err = metadata.ErrLeaseNotFound
	case errors.Is(err, rpctypes.ErrTooManyOps), errors.Is(err, rpctypes.ErrRequestTooLarge):
		err = fmt.Errorf("%w: %w", metadata.ErrTxnTooLarge, err)
	case errors.Is(rpctypes.Error(err), rpctypes.ErrNoSpace):
		err = metadata.ErrNoSpace
	case errors.Is(err, rpctypes.ErrCompacted):
		err = metadata.ErrCompacted
	case denied(err):
		err = fmt.Errorf("%w: the user needs a role with readwrite permission on the prefix %s", err, s.prefix)
	case s.client.Ctx().Err() != nil:
		err = metadata.ErrClosed
	case unavailable(err):
		err = fmt.Errorf("%w: %w", metadata.ErrUnavailable, err)
	}
	return fmt.Errorf("etcd: %s: %w", what, err)
}

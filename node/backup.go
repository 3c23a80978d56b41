package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/broker/secure"
	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/backup"
	"github.com/gregor-broker/gregor/metadata/etcd"
	"github.com/gregor-broker/gregor/metadata/retry"
	"github.com/gregor-broker/gregor/node/internal/datadir"
)

// readTimeout bounds a listing of all metadata. Without a majority there is never an answer.
const readTimeout = 20 * time.Second

// MetadataDir returns the directory in which a controller with this configuration stores the metadata.
func MetadataDir(v *config.Values) string { return datadir.EtcdDir(v) }

// ReadMetadata reads the cluster metadata from outside of a node, with that node's configuration and
// credentials. members are the etcd members that store the metadata. A single node without a controller
// listener has no port to connect to, so ReadMetadata reads its directory, whether or not the node is running.
func ReadMetadata(ctx context.Context, v *config.Values) (s backup.Snapshot, members []etcd.Member, err error) {
	q, err := planStoredQuorum(v)
	if err != nil {
		return s, nil, err
	}
	if q.alone() {
		s, err = ReadMetadataAt(v, datadir.EtcdDir(v))
		return s, nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	err = withStore(ctx, v, q, func(store metadata.Store) (err error) {
		if s.KVs, s.Revision, err = retry.List(ctx, store, ""); err != nil {
			return fmt.Errorf("no majority of the controllers responds: %w", err)
		}
		if servers, ok := store.(memberStore); ok && !q.external {
			members, err = servers.Members(ctx)
		}
		return err
	})
	return s, members, err
}

// ReadMetadataAt reads the metadata from a backup file, an etcd snapshot, or a controller's metadata
// directory.
func ReadMetadataAt(v *config.Values, path string) (s backup.Snapshot, err error) {
	f, err := os.Open(path)
	if err != nil {
		return s, err
	}
	defer func() { _ = f.Close() }()
	info, err := f.Stat()
	if err != nil {
		return s, err
	}
	if info.IsDir() {
		s.KVs, s.Revision, err = datadir.ReadSnapshot(v, path)
	} else if s, err = backup.Read(f); errors.Is(err, backup.ErrNoBackup) {
		var ambiguous *datadir.PrefixError
		if s.KVs, s.Revision, err = datadir.ReadSnapshot(v, path); err != nil && !errors.As(err, &ambiguous) {
			err = fmt.Errorf("%w, nor a snapshot of etcd: %w", backup.ErrNoBackup, err)
		}
	}
	if err != nil {
		return s, fmt.Errorf("%s: %w", path, err)
	}
	return s, nil
}

func planStoredQuorum(v *config.Values) (*quorum, error) {
	if v.String("metadata.store") == "memory" {
		return nil, at(v, "metadata.store", errors.New("the metadata is only in the memory of the node"))
	}
	return planQuorum(v, thisMachine(os.Hostname))
}

// withStore connects to the metadata as the node of a configuration would.
func withStore(ctx context.Context, v *config.Values, q *quorum, use func(metadata.Store) error) error {
	n := newNode(ctx, v, zerolog.Nop())
	n.quorum, n.network = q, &sockets{}
	defer n.background.Wait()
	defer n.cancel()
	store, err := n.dialStore(ctx, v)
	if err != nil {
		return err
	}
	return errors.Join(use(store), store.Close())
}

var errNoController = errors.New("no controller responds")

func (n *Node) dialStore(ctx context.Context, v *config.Values) (metadata.Store, error) {
	q := n.quorum
	if q.external {
		return dialEtcd(ctx, v, n.log)
	}
	if err := n.secureListeners(v); err != nil {
		return nil, err
	}
	o := etcd.DialOptions{
		Options:   etcd.Options{Prefix: v.String("metadata.etcd.prefix"), Log: n.log},
		Endpoints: slices.Concat(q.dial, q.contacts), Dial: n.security.toControllers, DialTimeout: v.Duration("metadata.etcd.dial.timeout.ms"),
	}
	for _, address := range q.members {
		o.Endpoints = append(o.Endpoints, address)
	}
	if q.embeds() && len(o.Endpoints) > 1 {
		o.Dial = n.security.toControllers
	}
	return dialOrSayWhy(ctx, o)
}

// dialOrSayWhy tells a refused login from silence. etcd's client reports a timeout for both.
func dialOrSayWhy(ctx context.Context, o etcd.DialOptions) (metadata.Store, error) {
	var rejection atomic.Pointer[error]
	connect := o.Dial
	o.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
		c, err := connect(ctx, network, address)
		if err != nil && secure.Refused(err) {
			rejection.Store(new(fmt.Errorf("controller at %w", err)))
		}
		return c, err
	}
	store, err := etcd.Dial(ctx, o)
	switch {
	case err == nil:
		return store, nil
	case rejection.Load() != nil:
		return nil, *rejection.Load()
	}
	return nil, fmt.Errorf("%w at %v, or it rejects this node and its log says why: %w", errNoController, o.Endpoints, err)
}

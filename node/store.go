package node

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/balancer"
	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/internal/backoff"
	"github.com/gregor-broker/gregor/internal/firststart"
	"github.com/gregor-broker/gregor/internal/textfile"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/controller"
	"github.com/gregor-broker/gregor/metadata/etcd"
	"github.com/gregor-broker/gregor/metadata/memstore"
	"github.com/gregor-broker/gregor/node/internal/controllerport"
	"github.com/gregor-broker/gregor/node/internal/datadir"
	"github.com/gregor-broker/gregor/node/internal/nodeauth"
)

// external tells whether the metadata is in an etcd outside this process.
func external(v *config.Values) bool {
	return v.String("metadata.store") == "etcd" && len(v.List("metadata.etcd.endpoints")) > 0
}

// openStore opens the metadata store that the configuration describes, and waits
// for it to answer: where it has several members, for a majority of them.
func openStore(ctx context.Context, v *config.Values, q *quorum, port *controllerport.Port, dirs *datadir.Directories, s *security, log zerolog.Logger) (metadata.Store, error) {
	switch {
	case v.String("metadata.store") == "memory":
		return memstore.New(), nil
	case q.external:
		return dialEtcd(ctx, v, log)
	case !q.embeds():
		return dialControllers(ctx, v, q.dial, s.toControllers, log)
	}
	o := etcd.ServerOptions{
		Dir:             dirs.Metadata,
		Claim:           dirs.ClaimMetadata,
		Former:          dirs.Belonged && !dirs.Imported,
		Name:            q.member,
		Members:         q.members,
		Contacts:        q.contacts,
		FormWithAll:     formsWithAllVoters(v) || q.firstStart == firststart.NoInitialControllers,
		Standalone:      q.firstStart == firststart.Standalone && !v.Bool("metadata.etcd.form.with.all.voters"),
		CheckCluster:    dirs.CheckCluster,
		AutoJoin:        v.Bool("controller.quorum.auto.join.enable"),
		Prefix:          v.String("metadata.etcd.prefix"),
		WALSegmentBytes: v.Int64("metadata.etcd.wal.segment.bytes"),
		QuotaBytes:      v.Int64("metadata.etcd.quota.bytes"),
		KeepRevisions:   v.Int64("metadata.etcd.compaction.revisions"),
		SnapshotCount:   uint64(v.Int64("metadata.etcd.snapshot.count")),
		Log:             log,
	}
	if q.broker && dirs.HasLogs {
		o.CheckMetadata = func(kvs []metadata.KV) error { return checkNotLeftOut(kvs, v.NodeID(), v.LogDirs()[0]) }
	}
	const leastReserve = 32 << 20
	o.ReserveBytes = max(o.QuotaBytes/4, leastReserve)
	o.Tick, o.Election = raftTimes(v)
	if s.aclLimits.DependOnACLs() {
		o.ACLs = s.takeEarlyACLs
	}
	if port != nil {
		o.PeerListener, o.ClientListener, o.Dial = port.Members(), port.Stores(), s.toControllers
		if _, scram := s.listeners[q.listener.Name].Passwords(); len(scram) > 0 {
			o.Credentials = s.early.Add
		}
		o.Began = func(members func() []string) { s.members.Store(&members) }
		o.Secured, o.ClearToo = s.listeners[q.listener.Name] != nil, v.Bool(nodeauth.AcceptPlaintext)
	}
	return etcd.Open(ctx, o)
}

// raftTimes shortens the default interval for a short timeout, because etcd needs five heartbeats in a timeout.
func raftTimes(v *config.Values) (heartbeat, election time.Duration) {
	const key = "metadata.etcd.heartbeat.interval.ms"
	heartbeat, election = v.Duration(key), v.Duration("metadata.etcd.election.timeout.ms")
	if !v.IsSet(key) {
		heartbeat = min(heartbeat, election/5)
	}
	return heartbeat, election
}

// formsWithAllVoters is the default with a bucket: after a restore, a majority of the controllers is empty.
func formsWithAllVoters(v *config.Values) bool {
	const key = "metadata.etcd.form.with.all.voters"
	return v.Bool(key) || !v.IsSet(key) && v.HasBucket()
}

// dialControllers keeps the metadata in the members that controllers elsewhere
// embed. They may all be still to start.
func dialControllers(ctx context.Context, v *config.Values, controllers []string, connect dial, log zerolog.Logger) (metadata.Store, error) {
	log.Info().Strs("controllers", controllers).Msg("waiting for the controllers")
	var reached atomic.Bool
	noting := func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := connect(ctx, network, address)
		if err == nil {
			reached.Store(true)
		}
		return conn, err
	}
	for {
		store, err := etcd.Dial(ctx, etcd.DialOptions{
			Options:       etcd.Options{Prefix: v.String("metadata.etcd.prefix"), Log: log},
			Endpoints:     controllers,
			FollowMembers: true,
			Dial:          noting,
			DialTimeout:   v.Duration("metadata.etcd.dial.timeout.ms"),
		})
		if err == nil || ctx.Err() != nil {
			return store, err
		}
		event := log.Warn().Err(err)
		if reached.Swap(false) {
			event.Str("hint", "a controller took the connection. It waits for the others, or rejects this node: then its log says why, as failed authentication")
		}
		event.Msg("no controller responds yet")
		if err := backoff.Sleep(ctx, dialPause); err != nil {
			return nil, err
		}
	}
}

// dialPause is the time between two attempts to reach the controllers, and
// formPause between two looks whether they formed a cluster.
const (
	dialPause = time.Second
	formPause = 100 * time.Millisecond
)

func dialEtcd(ctx context.Context, v *config.Values, log zerolog.Logger) (metadata.Store, error) {
	tlsConfig, err := etcdTLS(v)
	if err != nil {
		return nil, err
	}
	return etcd.Dial(ctx, etcd.DialOptions{
		Options:     etcd.Options{Prefix: v.String("metadata.etcd.prefix"), Log: log},
		Endpoints:   v.List("metadata.etcd.endpoints"),
		TLS:         tlsConfig,
		RenewTLS:    renewEtcdTLS(v, tlsConfig, log),
		Username:    v.String("metadata.etcd.username"),
		Password:    v.String("metadata.etcd.password"),
		DialTimeout: v.Duration("metadata.etcd.dial.timeout.ms"),

		KeepRevisions: v.Int64("metadata.etcd.compaction.revisions"),
	})
}

// renewEtcdTLS reads the files again for each connection. While they do not work, as between
// the renewal of a key and of its certificate, the last ones that did are used.
func renewEtcdTLS(v *config.Values, first *tls.Config, log zerolog.Logger) func() *tls.Config {
	if first == nil {
		return nil
	}
	if strings.HasPrefix(v.List("metadata.etcd.endpoints")[0], "http://") { // etcd's client goes by the first
		log.Warn().Msg("etcd is reached without TLS, as metadata.etcd.endpoints begins with http://")
		return nil
	}
	var last atomic.Pointer[tls.Config]
	last.Store(first)
	return func() *tls.Config {
		if c, err := etcdTLS(v); err != nil {
			log.Error().Err(err).Msg("cannot load the new certificate for etcd; connections continue with the old one")
		} else {
			last.Store(c)
		}
		return last.Load()
	}
}

// etcdTLS is how to reach etcd with TLS, nil for without: an authority, a client
// certificate or an https endpoint asks for it.
func etcdTLS(v *config.Values) (*tls.Config, error) {
	ca, cert, key := v.String("metadata.etcd.tls.ca.file"), v.String("metadata.etcd.tls.cert.file"), v.String("metadata.etcd.tls.key.file")
	wanted := ca != "" || cert != ""
	for _, e := range v.List("metadata.etcd.endpoints") {
		wanted = wanted || strings.HasPrefix(e, "https://")
	}
	if !wanted {
		return nil, nil
	}
	c := &tls.Config{MinVersion: tls.VersionTLS12, ServerName: v.String("metadata.etcd.tls.server.name")}
	if ca != "" {
		pem, err := textfile.Bytes(ca)
		if err != nil {
			return nil, at(v, "metadata.etcd.tls.ca.file", err)
		}
		c.RootCAs = x509.NewCertPool()
		if !c.RootCAs.AppendCertsFromPEM(pem) {
			return nil, at(v, "metadata.etcd.tls.ca.file", fmt.Errorf("%s holds no certificate", ca))
		}
	}
	if cert != "" || key != "" {
		pair, err := tls.LoadX509KeyPair(cert, key)
		if err != nil {
			return nil, at(v, "metadata.etcd.tls.cert.file", err)
		}
		c.Certificates = []tls.Certificate{pair}
	}
	return c, nil
}

// agreeOnCluster is the id of the cluster that a store knows. Where it knows none
// a controller forms one, and a node that is only a broker waits for that. Who has
// partitions of a cluster forms none, unless its metadata was never to last.
func agreeOnCluster(ctx context.Context, store metadata.Store, o *Options, q *quorum, dirs *datadir.Directories) (string, error) {
	asked := cmp.Or(dirs.Cluster, o.ClusterID)
	if dirs.Imported {
		if err := inherit(ctx, store, o); err != nil {
			return "", fmt.Errorf("metadata: %w", err)
		}
	}
	if q.controller && (!dirs.HasLogs || o.Config.String("metadata.store") == "memory") {
		id, err := controller.FormWithDefaults(ctx, store, asked, features(), ownSettings(o.Config).MinInsyncReplicas, balancer.NewClusterDefaults(o.Config))
		if err != nil {
			return "", fmt.Errorf("metadata: %w", err)
		}
		return id, nil
	}
	for {
		kvs, revision, err := store.Get(ctx, metadata.ClusterKey)
		if err != nil && !errors.Is(err, metadata.ErrUnavailable) {
			return "", fmt.Errorf("metadata: %w", err)
		}
		if err == nil {
			img, err := metadata.FromKVs(kvs, revision)
			if err != nil {
				return "", fmt.Errorf("metadata: %w", err)
			}
			if img.ClusterID != "" {
				return img.ClusterID, nil
			}
			if q.controller {
				return "", &datadir.Error{
					Dir: cmp.Or(dirs.Source, o.Config.LogDirs()[0]), Cause: "belongs to a cluster of which the metadata knows nothing",
					Way: "correct where the metadata is; if it is lost, run gregor metadata restore as docs/recovery.md says",
				}
			}
		}
		if err := backoff.Sleep(ctx, formPause); err != nil {
			return "", err
		}
	}
}

var errStoreStopped = errors.New("the metadata store stopped")

package etcdembed

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/etcdserver"
	"go.etcd.io/etcd/server/v3/storage/mvcc"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/etcdstore"
)

// tellEarly reports what decides who may connect from the member's own database, which needs no quorum.
func tellEarly(ctx context.Context, server *etcdserver.EtcdServer, o *Options) error {
	if o.Credentials != nil {
		kvs, err := readOwn(ctx, server, o, metadata.ScramPrefix)
		if err != nil {
			return err
		}
		o.Credentials(kvs)
	}
	if o.ACLs == nil {
		return nil
	}
	kvs, err := readOwn(ctx, server, o, metadata.ACLPrefix, metadata.ControllersPrefix)
	if err != nil {
		return err
	}
	return o.ACLs(kvs)
}

func readOwn(ctx context.Context, server *etcdserver.EtcdServer, o *Options, prefixes ...string) (kvs []metadata.KV, _ error) {
	root := strings.TrimSuffix(cmp.Or(o.Prefix, etcdstore.DefaultPrefix), "/") + "/"
	for _, prefix := range prefixes {
		found, err := server.KV().Range(ctx, []byte(root+prefix), []byte(clientv3.GetPrefixRangeEnd(root+prefix)), mvcc.RangeOptions{})
		if err != nil {
			return nil, fmt.Errorf("etcd in %s: %w", o.Dir, err)
		}
		for _, kv := range found.KVs {
			kvs = append(kvs, metadata.KV{Key: string(kv.Key[len(root):]), Value: kv.Value, CreateRevision: kv.CreateRevision, ModRevision: kv.ModRevision})
		}
	}
	return kvs, nil
}

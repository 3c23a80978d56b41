package etcdembed

import (
	"context"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/etcd"
	"github.com/gregor-broker/gregor/metadata/etcdstore"
)

func init() {
	etcd.Register(etcd.Driver{
		Open: func(ctx context.Context, o etcd.ServerOptions) (metadata.Store, error) {
			return orNil(Open(ctx, Options(o)))
		},
		Dial: func(ctx context.Context, o etcd.DialOptions) (metadata.Store, error) {
			return orNil(etcdstore.Dial(ctx, o))
		},
		Check: Check, Read: read, Clusters: clusters, Restore: restore, Survey: inspectOthers,
	})
}

// orNil keeps a nil pointer from becoming a store that is not nil.
func orNil[S metadata.Store](s S, err error) (metadata.Store, error) {
	if err != nil {
		return nil, err
	}
	return s, nil
}

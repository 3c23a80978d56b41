package node

import (
	"context"
	"errors"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/metadata/etcd"
	"github.com/gregor-broker/gregor/node/internal/datadir"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// ClusterData says where a cluster has data, as a stopped controller sees it.
type ClusterData struct {
	// Own says that the controller's directories have metadata or logs. The other controllers are not asked then.
	Own bool
	etcd.Others
}

// LookForClusterData changes nothing. The cluster is empty if the result is the zero value.
func LookForClusterData(ctx context.Context, v *config.Values) (ClusterData, error) {
	disks := datadir.Look(vfs.OS{}, v)
	for _, dir := range disks.Logs {
		if dir.Err != nil || dir.Ours || dir.Logs || dir.Kafka != "" {
			return ClusterData{Own: true}, dir.Err
		}
	}
	if etcd.Started(MetadataDir(v)) {
		return ClusterData{Own: true}, nil
	}
	q, err := planStoredQuorum(v)
	switch {
	case err != nil:
		return ClusterData{}, err
	case !q.embeds() || len(q.contacts) > 0:
		return ClusterData{}, at(v, v.VotersKey(), errors.New("this needs a controller that is among a static list of voters"))
	case len(q.members) <= 1:
		return ClusterData{}, nil
	}
	n := newNode(ctx, v, zerolog.Nop())
	n.quorum, n.network = q, &sockets{}
	defer n.background.Wait()
	defer n.cancel()
	if err := n.secureListeners(v); err != nil {
		return ClusterData{}, err
	}
	others, err := etcd.Survey(ctx, etcd.ServerOptions{Name: q.member, Members: q.members, Dial: n.security.toControllers})
	return ClusterData{Others: others}, err
}

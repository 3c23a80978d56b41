package datadir

import (
	"fmt"
	"maps"
	"slices"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/etcd"
	"github.com/gregor-broker/gregor/storage/logdir"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// ReadSnapshot lists a node's cluster in a snapshot of etcd or in a controller's directory. A restore into an external etcd
// needs a new prefix, so the configured prefix may hold no cluster there. Then the id in meta.properties selects the cluster.
func ReadSnapshot(v *config.Values, path string) ([]metadata.KV, int64, error) {
	kvs, revision, err := etcd.Read(path, v.String("metadata.etcd.prefix"))
	if err != nil || slices.ContainsFunc(kvs, func(kv metadata.KV) bool { return kv.Key == metadata.ClusterKey }) {
		return kvs, revision, err
	}
	clusters, err := etcd.Clusters(path)
	if err != nil || len(clusters) == 0 {
		return kvs, revision, err
	}
	own := ""
	for _, dir := range v.LogDirs() {
		if id := logdir.Look(vfs.OS{}, dir).Identity.ClusterID; id != "" {
			own = id
		}
	}
	prefix, err := choosePrefix(clusters, own)
	if err != nil {
		return nil, 0, err
	}
	return etcd.Read(path, prefix)
}

// PrefixError says that a snapshot holds clusters, and does not show which one is meant.
type PrefixError struct {
	// Clusters are their ids by prefix.
	Clusters map[string]string
}

func (e *PrefixError) Error() string {
	text := "metadata.etcd.prefix holds no cluster in the snapshot, which has"
	for _, prefix := range slices.Sorted(maps.Keys(e.Clusters)) {
		text += fmt.Sprintf(" cluster %s below %q,", e.Clusters[prefix], prefix)
	}
	return text + " so choose one: run gregor metadata backup with --from SNAPSHOT and --override metadata.etcd.prefix=PREFIX, then restore that backup"
}

// choosePrefix returns the only prefix with a cluster's id. It does not guess: an earlier restore leaves the same
// id below two prefixes, and a shared etcd holds other people's clusters.
func choosePrefix(clusters map[string]string, id string) (string, error) {
	var found []string
	for prefix, cluster := range clusters {
		if cluster == id {
			found = append(found, prefix)
		}
	}
	if len(found) != 1 {
		return "", &PrefixError{clusters}
	}
	return found[0], nil
}

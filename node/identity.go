package node

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/storage/logdir"
	"github.com/gregor-broker/gregor/storage/remote"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// NewClusterID returns a random cluster id in Kafka's format.
func NewClusterID() string {
	return metadata.FormatID(metadata.NewID(func(b []byte) { _, _ = rand.Read(b) })) // crypto/rand never fails
}

// maxClusterID is the length of a folder's name on most file systems.
const maxClusterID = 255

// checkClusterID accepts any id that can name the cluster's folder in a bucket. Kafka does not require a UUID either.
func checkClusterID(id string) error {
	if len(id) > maxClusterID || strings.Contains(id, "/") || remote.CheckName(id) != nil {
		return fmt.Errorf("cluster id %.300q is not safe as the name of a folder; use up to %d letters, digits, '-' and '_', or run gregor random-uuid", id, maxClusterID)
	}
	return nil
}

// Formatted is the result of Format for one log directory.
type Formatted struct {
	Dir string
	// Already is true if the directory was already formatted and was left unchanged.
	Already bool
}

// Format writes meta.properties into every configured log directory that lacks the file. Format fails without
// writing anything if a directory belongs to another cluster or node, or if a directory is already formatted
// and ignoreFormatted is false.
func Format(files vfs.FS, v *config.Values, clusterID string, ignoreFormatted bool) ([]Formatted, error) {
	if err := checkClusterID(clusterID); err != nil {
		return nil, err
	}
	if _, err := planQuorum(v, thisMachine(os.Hostname)); err != nil {
		return nil, err
	}
	var out []Formatted
	for _, dir := range v.LogDirs() {
		id, err := logdir.ReadIdentity(files, dir)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		already := err == nil
		switch {
		case already && !ignoreFormatted:
			return nil, fmt.Errorf("log directory %s is already formatted; with --ignore-formatted it is left as it is and the others are formatted", dir)
		case already && id.ClusterID != clusterID:
			return nil, fmt.Errorf("log directory %s belongs to cluster %s", dir, id.ClusterID)
		case already && id.NodeID >= 0 && id.NodeID != v.NodeID():
			return nil, fmt.Errorf("log directory %s belongs to node %d", dir, id.NodeID)
		}
		out = append(out, Formatted{Dir: dir, Already: already})
	}
	for _, f := range out {
		if f.Already {
			continue
		}
		if err := logdir.Format(files, f.Dir, logdir.Identity{ClusterID: clusterID, NodeID: v.NodeID()}); err != nil {
			return nil, fmt.Errorf("formatting %s: %w", f.Dir, err)
		}
	}
	return out, nil
}

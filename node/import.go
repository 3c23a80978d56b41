package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/internal/filemode"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/controller"
	"github.com/gregor-broker/gregor/metadata/kraft"
	"github.com/gregor-broker/gregor/node/internal/datadir"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// importedMetadataFile lies beside the metadata directory, from the import of another cluster until this cluster has taken
// over the metadata. No other user may read the file, because it has the users' credentials.
func importedMetadataFile(v *config.Values) string { return datadir.EtcdDir(v) + ".import" }

func hasImportedMetadata(v *config.Values) bool {
	_, err := os.Stat(importedMetadataFile(v))
	return err == nil
}

// importedMetadataVersion is the version of the file's format.
const importedMetadataVersion = 1

type importedMetadata struct {
	V         int             `json:"v"`
	ClusterID string          `json:"clusterId"`
	Claim     metadata.Claim  `json:"claim"`
	Puts      []importedEntry `json:"puts"`
}

type importedEntry struct {
	Key   string          `json:"key"`
	Value json.RawMessage `json:"value"`
}

// Bequeath prepares the import of Apache Kafka's metadata: it stores the metadata for the controller that v describes.
// At their first start, the controllers of the new cluster agree on whose copy to import.
func Bequeath(v *config.Values, clusterID string, state *kraft.State) error {
	record, err := newImportedMetadata(v, clusterID, state)
	if err != nil {
		return err
	}
	data, err := json.Marshal(record)
	if err != nil {
		return err
	}
	name := importedMetadataFile(v)
	if err := filemode.MakeLogDir(filepath.Dir(name)); err != nil {
		return err
	}
	return vfs.ReplacePrivate(name, ".new", data)
}

// CanInherit returns the reason why the metadata of an Apache Kafka cluster cannot be imported, or nil if it
// can.
func CanInherit(v *config.Values, clusterID string, state *kraft.State) error {
	_, err := newImportedMetadata(v, clusterID, state)
	return err
}

func newImportedMetadata(v *config.Values, clusterID string, state *kraft.State) (*importedMetadata, error) {
	h, err := state.Inheritance()
	if err != nil {
		return nil, err
	}
	h.ClusterID = clusterID
	// Kafka's levels stay, as after an upgrade of Kafka. The levels of the metadata's format and of gregor's own features are gregor's.
	h.Features = features()
	for name := range h.Features {
		if name != "metadata.version" && name != metadata.ElectionFeature && name != metadata.CompactionFeature {
			h.Features[name] = state.Features[name]
		}
		if h.Features[name] == 0 {
			delete(h.Features, name)
		}
	}
	ops, err := h.Ops(int(config.TopicDefaults(v).MinInsyncReplicas))
	if err != nil {
		return nil, err
	}
	claim := metadata.Claim{V: 1, Node: v.NodeID(), Epoch: state.Position.Epoch, End: state.Position.End, Voters: state.Voters}
	if claim.Voters == nil {
		voters, err := v.Voters()
		if err != nil {
			return nil, at(v, v.VotersKey(), err)
		}
		for _, o := range voters {
			if o.ID < 0 {
				return nil, at(v, v.VotersKey(), errors.New("the controllers have no ids, and Kafka's metadata does not name them either"))
			}
			claim.Voters = append(claim.Voters, o.ID)
		}
	}
	record := &importedMetadata{V: importedMetadataVersion, ClusterID: clusterID, Claim: claim}
	for _, op := range ops {
		record.Puts = append(record.Puts, importedEntry{op.Key, op.Value})
	}
	return record, nil
}

// inherit makes the store the cluster whose metadata was imported.
func inherit(ctx context.Context, store metadata.Store, o *Options) error {
	name := importedMetadataFile(o.Config)
	data, err := os.ReadFile(name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	var record importedMetadata
	if err := json.Unmarshal(data, &record); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	if record.V != importedMetadataVersion {
		return fmt.Errorf("%s: written in version %d, this gregor reads %d", name, record.V, importedMetadataVersion)
	}
	l := &controller.Legacy{Claim: record.Claim}
	for _, p := range record.Puts {
		l.Ops = append(l.Ops, metadata.Op{Kind: metadata.OpPut, Key: p.Key, Value: p.Value})
	}
	if err := controller.Inherit(ctx, store, l, o.Log); err != nil {
		return err
	}
	return os.Remove(name)
}

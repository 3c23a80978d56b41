package export

import (
	"cmp"
	"context"
	"os"
	"path/filepath"

	"github.com/gregor-broker/gregor/metadata/backup"
	"github.com/gregor-broker/gregor/migrate/export/etcdlog"
	"github.com/gregor-broker/gregor/node"
)

// storedMetadata is a node's copy of the metadata.
type storedMetadata struct {
	backup.Snapshot
	// Committed is the last revision that is known to be committed. The later revisions are from etcd's log, which ends at LogEnd.
	Committed int64
	LogEnd    etcdlog.End
}

func compareMetadata(a, b *report) int {
	x, y := a.Metadata, b.Metadata
	return cmp.Or(cmp.Compare(x.Committed, y.Committed), cmp.Compare(x.LogEnd.Term, y.LogEnd.Term), cmp.Compare(x.LogEnd.Index, y.LogEnd.Index))
}

// readMetadata finds no keys on a stopped node that stores no metadata.
func (e *exporter) readMetadata(ctx context.Context, r *report) (err error) {
	m, dir := &r.Metadata, node.MetadataDir(e.Config)
	hasLog := false
	switch {
	case e.Metadata != "":
		m.Snapshot, err = node.ReadMetadataAt(e.Config, e.Metadata)
	case e.running, len(e.Config.List("metadata.etcd.endpoints")) > 0, e.Config.String("metadata.store") == "memory":
		m.Snapshot, _, err = node.ReadMetadata(ctx, e.Config)
	case e.Config.HasRole("controller") && exists(filepath.Join(dir, "member")):
		m.Snapshot, err = node.ReadMetadataAt(e.Config, dir)
		hasLog = true
	}
	m.Committed = m.Revision
	if err != nil || !hasLog {
		return err
	}
	if err := e.addLastWrites(ctx, m, dir); err != nil { // a damaged log may be the reason why gregor does not start
		e.say("warning: If gregor was killed, the metadata can lack its last 0.2 s, because etcd's log cannot be applied: %v", err)
	}
	return nil
}

func (e *exporter) addLastWrites(ctx context.Context, m *storedMetadata, dir string) error {
	scratch, err := os.MkdirTemp("", "gregor-export-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(scratch)
	file := filepath.Join(scratch, "db")
	end, err := etcdlog.Recover(ctx, dir, file)
	if err != nil {
		return err
	}
	recovered, err := node.ReadMetadataAt(e.Config, file)
	if err == nil {
		m.Snapshot, m.LogEnd = recovered, end
	}
	return err
}

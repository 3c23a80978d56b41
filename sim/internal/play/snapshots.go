package main

import (
	"path"
	"strconv"
	"strings"

	"github.com/gregor-broker/gregor/storage/vfs"
)

// watchTruncations returns a rule that fails no operation. When the cut of a segment is synced, no producer snapshot may lie beyond the
// log's new end. Recovery would take that snapshot's producers, and would not check the records that are written below it later.
func (m *machine) watchTruncations() vfs.Rule {
	cut := map[string]bool{}
	return func(op vfs.Op) *vfs.Fault {
		switch {
		case op.Kind == vfs.OpTruncate && (strings.HasSuffix(op.Name, ".log") || strings.HasSuffix(op.Name, ".next")):
			cut[op.Name] = true
		case op.Kind == vfs.OpSync && cut[op.Name]:
			delete(cut, op.Name)
			m.judgeSnapshots(path.Dir(op.Name))
		}
		return nil
	}
}

func (m *machine) judgeSnapshots(dir string) {
	for h := range m.cluster.eachPartition {
		if h.String() != path.Base(dir) {
			continue
		}
		files := &replicaFiles{m: m, h: h, disk: m.disk.Files, headers: map[string]*segmentHeaders{}}
		segments, _ := files.segmentsIn(path.Dir(dir))
		entries, _ := m.disk.Files.List(dir) // the log may be deleted
		end := files.readSegments(segments).End
		for _, e := range entries {
			if offset, err := strconv.ParseInt(strings.TrimSuffix(e.Name, ".snapshot"), 10, 64); err == nil && len(segments) > 0 && offset > end {
				m.s.failf("P20 snapshot: %v has cut %v at offset %d, and keeps a producer snapshot at %d", m, h, end, offset)
			}
		}
	}
}

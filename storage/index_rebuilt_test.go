package storage

import (
	"strings"
	"sync"
	"testing"

	"github.com/gregor-broker/gregor/storage/vfs"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// Recovery does not read the segments below the recovery point, so a power cut must leave each of their index files whole or missing.
func TestAPowerCutTearsNoRebuiltIndex(t *testing.T) {
	cuts := 0
	for seed := range testutil.Size[uint64](1, 3) {
		r, disk := newRig(seed), vfs.NewMem()
		r.cfg.RetentionBytes = -1
		must(t, r.open(disk))
		for range 100 {
			must(t, r.append())
		}
		must(t, r.m.Close(t.Context()))
		removeIndexes(t, disk, r.l.path)

		var mu sync.Mutex
		var afterCuts []*vfs.Mem
		must(t, r.open(vfs.NewFaulty(disk, func(op vfs.Op) *vfs.Fault {
			if op.Kind == vfs.OpSync && strings.Contains(op.Name, "index") {
				mu.Lock()
				defer mu.Unlock()
				afterCuts = append(afterCuts, disk.CrashClone(uint64(op.Index)))
			}
			return nil
		})))
		must(t, r.model.compare(r.l))
		must(t, r.m.Close(t.Context()))

		for i, cut := range afterCuts {
			must(t, r.open(cut))
			if err := r.model.compare(r.l); err != nil {
				t.Fatalf("seed %d, power cut %d: %v", seed, i, err)
			}
			must(t, r.m.Close(t.Context()))
		}
		cuts += len(afterCuts)
	}
	if cuts == 0 {
		t.Error("no index file was written")
	}
}

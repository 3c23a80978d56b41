package storage

import "testing"

func TestCheckCostIncludesTheTopicsCompression(t *testing.T) {
	batch := testBatch(10, 1, 100)
	for compression, times := range map[string]int{"producer": 1, "uncompressed": 1, "lz4": 4, "gzip": 12} {
		var l Log
		l.cfg.Store(&LogConfig{Compression: compression})
		if got := l.CheckCost(batch); got != times*len(batch) {
			t.Errorf("compression.type=%s: %d bytes cost %d", compression, len(batch), got)
		}
	}
}

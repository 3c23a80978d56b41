package replication

import (
	"os"
	"testing"
	"time"
)

func TestFetchesGrowOnlyWhileTheRoundTripIsTheLimit(t *testing.T) {
	const mib = 1 << 20
	cfg := fetchConfig{maxBytes: mib, responseMaxBytes: 10 * mib, grows: true}
	for name, link := range map[string]struct {
		roundTrip, perMiB time.Duration
		want              int32
	}{
		"far and wide":   {80 * time.Millisecond, time.Millisecond, 10 * mib},
		"far":            {20 * time.Millisecond, 5 * time.Millisecond, 4 * mib},
		"far and narrow": {20 * time.Millisecond, 200 * time.Millisecond, mib},
		"near":           {100 * time.Microsecond, time.Millisecond, mib},
	} {
		var g fetchGrowth
		size := int32(0)
		for range 20 {
			g.note(link.roundTrip+link.perMiB*time.Duration(size/mib), nil)
			size = g.partitionBytes(&cfg, int(size))
		}
		if size < link.want*3/4 || size > link.want {
			t.Errorf("%s: the partition asks for %d bytes, want about %d", name, size, link.want)
		}
		if g.note(time.Millisecond, os.ErrDeadlineExceeded); g.partitionBytes(&cfg, int(size)) != mib {
			t.Errorf("%s: a fetch that failed is repeated at its size", name)
		}
	}
}

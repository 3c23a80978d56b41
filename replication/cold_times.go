package replication

import (
	"slices"
	"sync"

	"github.com/gregor-broker/gregor/metadata"
)

// mostColdTimes bounds the memory of a partition whose disk keeps thousands of copied objects.
const mostColdTimes = 512

// coldTimes bounds the timestamps of a partition's cold records without a request to the bucket. The newest tier key cannot do that,
// because the bucket also has nearly all records of the disk. An earlier key can: no record below its End is later than its TimestampBound.
type coldTimes struct {
	mu            sync.Mutex
	series, start int64
	// keys has what is left of the earlier keys of the series, in the order of their ends.
	keys []newestBelow
}

type newestBelow struct{ end, newest int64 }

// note takes in a key, and forgets the keys that end below the local log start.
func (t *coldTimes) note(key *metadata.Tier, localStart int64) {
	if !key.IsTiered() {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if key.Series != t.series || key.Start < t.start {
		t.keys = nil
	}
	t.series, t.start = key.Series, key.Start
	t.keys = slices.DeleteFunc(t.keys, func(k newestBelow) bool { return k.end < localStart || k.end >= key.End })
	if len(t.keys) == mostColdTimes {
		for i := range mostColdTimes / 2 {
			t.keys[i] = t.keys[2*i]
		}
		t.keys = t.keys[:mostColdTimes/2]
	}
	t.keys = append(t.keys, newestBelow{key.End, key.TimestampBound()})
}

// newest returns a time that no cold record exceeds.
func (t *coldTimes) newest(cold ColdLog) int64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	i := slices.IndexFunc(t.keys, func(k newestBelow) bool { return k.end >= cold.End })
	if i < 0 || cold.Key.Series != t.series || cold.Key.Start < t.start {
		return cold.Key.TimestampBound()
	}
	return min(t.keys[i].newest, cold.Key.TimestampBound())
}

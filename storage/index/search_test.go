package index

import (
	"math"
	"math/rand/v2"
	"sort"
	"testing"

	"github.com/gregor-broker/gregor/storage/vfs"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

func TestSearchInFileFindsEveryKey(t *testing.T) {
	for seed := range uint64(40) {
		rng, disk := rand.New(rand.NewPCG(seed, 3)), vfs.NewMem()
		env := &Env{FS: disk, Files: disk, KeptEntries: 1 + int(seed/2%2), BlockEntries: 1 + int(seed%3)}
		ix := []*Index{NewOffsets(env, "index"), NewTimes(env, "index")}[seed%2]
		ix.Replace(nil)
		entries := []Entry{NoEntry}
		for range 400 {
			switch last := entries[len(entries)-1]; rng.IntN(40) {
			case 0, 1, 2:
				testutil.Must(t, ix.Write(false))
			case 3:
				entries = entries[:max(1, len(entries)-rng.IntN(30))]
				testutil.Must(t, ix.Truncate(entries[len(entries)-1].Rel+1))
			default: // the steps are far from even
				entries = append(entries, Entry{last.Rel + 1<<rng.IntN(20), last.Value + 1<<rng.IntN(20)})
				ix.Append(entries[len(entries)-1])
			}
		}
		count := len(entries) - 1
		entries = append(entries, NoEntry)
		for _, by := range []Column{ByOffset, ByValue} {
			for _, e := range entries {
				for _, key := range []int64{by.of(e) - 1, by.of(e), math.MaxInt64} {
					n := sort.Search(count, func(i int) bool { return by.of(entries[i+1]) > key })
					if got, err := ix.Search(by, key); err != nil || got != (Place{n, entries[n], entries[n+1]}) {
						t.Fatalf("seed %d, key %d: %+v, %v, want %d entries up to %v", seed, key, got, err, n, entries[n])
					}
				}
			}
		}
	}
}

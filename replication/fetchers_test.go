package replication

import (
	"maps"
	"strconv"
	"testing"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/config"
)

// Brokers lead a topic's partitions in turn, so the indexes of one leader are all equal modulo the number of brokers.
func TestFetchersShareThePartitionsOfALeaderEvenly(t *testing.T) {
	const each = 2 // partitions for each fetcher
	for _, c := range []struct{ leaders, fetchers int32 }{{3, 3}, {3, 4}, {3, 6}, {4, 2}, {6, 4}, {8, 8}} {
		v, _, err := config.Build(config.Source{Name: "test", Lines: []config.Line{{Key: "num.replica.fetchers", Value: strconv.Itoa(int(c.fetchers))}}})
		if err != nil {
			t.Fatal(err)
		}
		fs := newFetchers(&Options{
			NodeID: 1, Config: v, Log: zerolog.Nop(),
			Connect: func(int32, string) Leader { return &scriptedLeader{} },
		}, "test", nil, func() int64 { return 7 })
		var partitions []*Partition
		for n := range c.leaders * c.fetchers * each {
			p := follower(t, n)
			partitions = append(partitions, p)
			fs.follow(p, 2+n%c.leaders, 2, false)
		}
		for id, f := range fs.all {
			if f.given != each {
				t.Errorf("%+v: fetcher %v has %d partitions, want %d", c, id, f.given, each)
				break
			}
		}
		before := maps.Clone(fs.of)
		for _, p := range partitions[1:] {
			fs.follow(p, 2+p.index%c.leaders, 3, false)
		}
		if !maps.Equal(before, fs.of) {
			t.Errorf("%+v: a new leader epoch moved partitions to other fetchers", c)
		}
		moved := follower(t, 0)
		for _, isr := range [][]int32{{2}, {2, 1}} {
			moved.state.isr = isr
			fs.follow(moved, 2, 3, false)
			if alone := fs.all[fs.of[PartitionID{Topic: moved.id}].fetcherID].given == 1; alone != (len(isr) == 1) {
				t.Errorf("%+v: with the ISR %v, the replica has its own fetcher: %v", c, isr, alone)
			}
		}
		fs.close()
	}
}

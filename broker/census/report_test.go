package census

import (
	"fmt"
	"strings"
	"testing"
)

func TestThresholds(t *testing.T) {
	type item struct {
		kind   Kind
		id     string
		weight int64
	}
	for name, tc := range map[string]struct {
		hardLimit int64
		items     []item
		want      string
	}{
		"half of the limit": {100, []item{{Groups, "job-1", 20}, {Groups, "job-2", 20}, {Groups, "shop", 10}}, "job*"},
		"the whole limit":   {100, []item{{Groups, "job-1", 100}}, "warns job*"},
		"above the limit":   {100, []item{{Producers, "clicks", 80}, {Groups, "job-1", 11}, {Groups, "clicks", 10}}, "warns clicks* closed job* closed"},
		"only a target":     {0, []item{{Groups, "job-1", 5000}}, "warns job*"},
		"a lower target":    {1000, []item{{Groups, "job-1", 950}, {Groups, "shop", 100}}, "warns job* closed shop*"},
		"transactional ids": {100, []item{{TransactionalIDs, "tx-1", 200}, {Groups, "job-1", 20}}, "warns tx* closed job* closed"},
		"typical sizes":     {100, []item{{Partitions, "t-1", 300}, {Connections, "SSL", 200}, {Groups, "job-1", 20}}, "warns t* SSL* job*"},
	} {
		tally := newTally()
		for _, it := range tc.items {
			tally.add(it.kind, it.id, 1, it.weight)
		}
		r := tally.report(100, tc.hardLimit)
		var words []string
		if r.Warns() {
			words = append(words, "warns")
		}
		for _, f := range r.Large {
			words = append(words, f.Name())
			if r.closed(f.Kind, fmt.Sprint(f.Stem, "-77")) {
				words = append(words, "closed")
			}
		}
		if got := strings.Join(words, " "); got != tc.want {
			t.Errorf("%s: got %q, want %q", name, got, tc.want)
		}
	}
}

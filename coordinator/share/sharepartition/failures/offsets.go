package failures

import (
	"fmt"
	"slices"
	"strings"

	"github.com/gregor-broker/gregor/coordinator/share/sharepartition"
)

// Offsets are ranges in ascending order that do not touch each other.
type Offsets []sharepartition.Batch

func size(r sharepartition.Batch) int64 { return r.Last - r.First + 1 }

// with adds a range, and joins it with those that it overlaps or touches.
func (o Offsets) with(r sharepartition.Batch) Offsets {
	from := 0
	for from < len(o) && o[from].Last+1 < r.First {
		from++
	}
	to := from
	for ; to < len(o) && o[to].First <= r.Last+1; to++ {
		r.First, r.Last = min(r.First, o[to].First), max(r.Last, o[to].Last)
	}
	return slices.Replace(o, from, to, r)
}

// String writes "0-99,105".
func (o Offsets) String() string {
	parts := make([]string, len(o))
	for i, r := range o {
		if parts[i] = fmt.Sprint(r.First); r.Last > r.First {
			parts[i] = fmt.Sprint(r.First, "-", r.Last)
		}
	}
	return strings.Join(parts, ",")
}

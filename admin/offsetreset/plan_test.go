package offsetreset

import (
	"math"
	"testing"
	"time"

	"github.com/gregor-broker/gregor/protocol"
)

type partition = protocol.TopicPartition

// TestPlan plans each target for a log from 10 to 100, and then again with each lookup's response left out in turn.
func TestPlan(t *testing.T) {
	var p partition
	offsets := map[int64]int64{-2: 10, -1: 100, 0: 10, 5: 50, 9: None}
	for to, want := range map[Target]int64{
		{Kind: Earliest}: 10, {Kind: Latest}: 100, {Kind: Offset, N: 42}: 42, {Kind: Offset, N: -1}: 10, {Kind: BeforeEnd, N: 5}: 95, {Kind: Current}: 7,
		{Kind: Shift, N: 5}: 12, {Kind: Shift, N: math.MaxInt64}: 100, {Kind: Shift, N: math.MinInt64}: 10,
		{Kind: Time, At: time.UnixMilli(5)}: 50, {Kind: Time, At: time.UnixMilli(9)}: 100, {Kind: Time, At: time.UnixMilli(-1)}: 10,
	} {
		r := Request{Targets: All([]partition{p}, to), Committed: map[partition]int64{p: 7}}
		for lost := 1; lost <= 4; lost++ {
			lookups := 0
			changes, err := r.Plan(func(_ []partition, timestamp int64) (map[partition]int64, error) {
				if lookups++; lookups == lost {
					return nil, nil
				}
				return map[partition]int64{p: offsets[timestamp]}, nil
			})
			if complete := lookups < lost; complete != (err == nil) || complete && changes[0].New != want {
				t.Errorf("%+v without response %d: %v, %v; want %d", to, lost, changes, err, want)
			}
		}
	}
}

func TestShareGroupShiftsOnlyFromAKnownPosition(t *testing.T) {
	var p partition
	for lag, known := range map[int64]bool{200: true, 50: false, None: false} {
		r := Request{Targets: All([]partition{p}, Target{Kind: Shift, N: 1}), Committed: map[partition]int64{p: 0}, ShareLag: map[partition]int64{p: lag}}
		_, err := r.Plan(func(_ []partition, timestamp int64) (map[partition]int64, error) {
			return map[partition]int64{p: map[int64]int64{-1: 200}[timestamp]}, nil
		})
		if (err == nil) != known {
			t.Errorf("lag %d: %v", lag, err)
		}
	}
}

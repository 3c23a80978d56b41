package backup

import "testing"

func TestLastWithFindsTheEndOfEveryRangeThatIsLongEnough(t *testing.T) {
	const n = 100
	for from := range n {
		for to := min(from+longestStride, n); to <= n; to++ {
			found, calls := -1, 0
			lastWith(n, func(i int) bool {
				if calls++; from <= i && i < to {
					found = i
				}
				return found == i
			})
			if found != to-1 || calls > 16 {
				t.Fatalf("the range from %d to %d: found %d with %d calls", from, to, found, calls)
			}
		}
	}
}

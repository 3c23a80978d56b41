package backup

import "testing"

func TestLastWithFindsEveryRangeThatIsRecentOrLongEnough(t *testing.T) {
	const n = 200
	for from := range n {
		for to := from + 1; to <= n; to++ {
			if to-from < longestStride && to <= n-singleSteps {
				continue
			}
			found, asked := -1, map[int]bool{}
			lastWith(n, func(i int) bool {
				if asked[i] {
					t.Fatalf("the range from %d to %d: asked for %d twice", from, to, i)
				}
				if asked[i] = true; from <= i && i < to {
					found = i
				}
				return found == i
			})
			if found != to-1 || len(asked) > singleSteps+16 {
				t.Fatalf("the range from %d to %d: found %d with %d calls", from, to, found, len(asked))
			}
		}
	}
}

package console

import "testing"

func FuzzPartitions(f *testing.F) {
	for _, text := range []string{"1", "0, 3-5"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if ids, err := parsePartitions(text, 6); err == nil && (len(ids) == 0 || ids[0] < 0 || ids[len(ids)-1] > 5) {
			t.Errorf("%q chooses %v of six partitions", text, ids)
		}
	})
}

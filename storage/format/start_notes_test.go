package format

import (
	"slices"
	"testing"
)

func FuzzStartNotes(f *testing.F) {
	f.Add(slices.Concat(make([]byte, StartSlotSize), StartNote{LogID{Topic: TopicID{9}, Partition: 3}, 7, 100, 5, true}.Encode(), []byte("torn")))
	f.Fuzz(func(t *testing.T, data []byte) {
		for _, n := range ParseStartNotes(data) {
			if again := ParseStartNotes(n.Encode()); n.Start < 0 || !slices.Equal(again, []StartNote{n}) {
				t.Fatalf("%v became %v", n, again)
			}
		}
	})
}

package delayed

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/internal/tagged"
)

func FuzzDueOffset(f *testing.F) {
	f.Add([]byte{}, uint32(0), uint32(5))
	f.Add([]byte{0xff, 0, 0, 0, 0, 0, 0, 0, 1}, uint32(3), uint32(0))
	f.Fuzz(func(t *testing.T, field []byte, due, waiting uint32) {
		p := kmsg.ListOffsetsResponseTopicPartition{Offset: int64(due) + int64(waiting)}
		if got, hasDelay := DueOffset(&p); got != p.Offset || hasDelay {
			t.Errorf("without the field: %d, %t", got, hasDelay)
		}
		p.UnknownTags.Set(tagged.DueOffset, field)
		if got, _ := DueOffset(&p); got < 0 || got > p.Offset {
			t.Errorf("%d is outside of a log that ends at %d", got, p.Offset)
		}
		SetDueOffset(&p, int64(due))
		if got, hasDelay := DueOffset(&p); got != int64(due) || !hasDelay {
			t.Errorf("%d, %t; want %d", got, hasDelay, due)
		}
	})
}

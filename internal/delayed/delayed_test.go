package delayed

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/internal/tagged"
)

func FuzzDueOffset(f *testing.F) {
	f.Add([]byte{}, uint32(0), uint32(5))
	f.Add([]byte{0xff, 0, 0, 0, 0, 0, 0, 0, 0xff, 0, 0, 0, 0, 0, 0, 1}, uint32(3), uint32(0))
	f.Fuzz(func(t *testing.T, field []byte, due, waiting uint32) {
		p := kmsg.ListOffsetsResponseTopicPartition{Offset: int64(due) + int64(waiting)}
		if got := StateOf(&p); got != (State{}) {
			t.Errorf("without the field: %+v", got)
		}
		p.UnknownTags.Set(tagged.DueOffset, field)
		if got := StateOf(&p); got.Waiting < 0 || got.Waiting > p.Offset || got.Delay < 0 {
			t.Errorf("%+v does not fit a log that ends at %d", got, p.Offset)
		}
		Describe(&p, int64(due), time.Minute)
		if got, want := StateOf(&p), (State{int64(waiting), time.Minute}); got != want {
			t.Errorf("%+v, want %+v", got, want)
		}
	})
}

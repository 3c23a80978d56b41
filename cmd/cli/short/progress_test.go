package short

import (
	"io"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

type statusLines struct {
	io.Writer
	lines []string
}

func (s *statusLines) SetStatus(line string) { s.lines = append(s.lines, line) }

func TestProgressIsShownAndErased(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p recordProgress
		var screen statusLines
		stop := p.show(&screen, "read")
		p.expected.Store(4)
		p.add(&kgo.Record{Value: make([]byte, 500_000)})
		time.Sleep(700 * time.Millisecond)
		stop()
		if want := []string{"1 record read (25%), 0.5 MB, 2 records/s", ""}; !slices.Equal(screen.lines, want) {
			t.Errorf("got %q", screen.lines)
		}
	})
}

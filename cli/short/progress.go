package short

import (
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/internal/text"
)

// terminal is the output of a cli.Session that a person watches.
type terminal interface{ SetStatus(line string) }

func isTerminal(out io.Writer) bool {
	_, ok := out.(terminal)
	return ok
}

// recordProgress counts the records that a command has read or written.
type recordProgress struct {
	records, bytes atomic.Int64
	// expected is the most records that can come, or 0 if that is unknown.
	expected atomic.Int64
}

func (p *recordProgress) add(r *kgo.Record) {
	p.records.Add(1)
	p.bytes.Add(int64(len(r.Key) + len(r.Value)))
}

// show updates a status line until stop is called. It does nothing unless out is a terminal.
func (p *recordProgress) show(out io.Writer, verb string) (stop func()) {
	screen, ok := out.(terminal)
	if !ok {
		return func() {}
	}
	var running sync.WaitGroup
	stopped, start, ticks := make(chan struct{}), time.Now(), time.Tick(500*time.Millisecond)
	running.Go(func() {
		for {
			select {
			case <-ticks:
				screen.SetStatus(p.line(verb, time.Since(start)))
			case <-stopped:
				screen.SetStatus("")
				return
			}
		}
	})
	return func() { close(stopped); running.Wait() }
}

func (p *recordProgress) line(verb string, elapsed time.Duration) string {
	records := p.records.Load()
	if expected := p.expected.Load(); expected > 0 {
		verb += fmt.Sprintf(" (%d%%)", 100*records/expected)
	}
	return fmt.Sprintf("%s %s, %.1f MB, %.0f records/s", text.Count(records, "record"), verb, float64(p.bytes.Load())/1e6, float64(records)/elapsed.Seconds())
}

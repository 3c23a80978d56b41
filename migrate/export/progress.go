package export

import (
	"fmt"
	"io"
	"time"

	"github.com/gregor-broker/gregor/internal/text"
)

// progress prints a line at the start of each phase, and then at most one line a second.
type progress struct {
	out         io.Writer
	phase       string
	done, total int
	copied      int64
	printed     time.Time
}

func (p *progress) begin(phase string, replicas int) {
	p.phase, p.done, p.total, p.printed = phase, 0, replicas, time.Now()
	if replicas > 0 {
		fmt.Fprintf(p.out, "%s %s\n", phase, text.Count(replicas, "replica"))
	}
}

func (p *progress) advance() {
	p.done++
	p.print()
}

func (p *progress) setCopied(bytes int64) {
	p.copied = bytes
	p.print()
}

func (p *progress) print() {
	if time.Since(p.printed) >= time.Second {
		p.printed = time.Now()
		fmt.Fprintf(p.out, "%s: %d of %d replicas, %s copied\n", p.phase, p.done, p.total, text.Size(p.copied))
	}
}

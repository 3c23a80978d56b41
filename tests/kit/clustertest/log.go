package clustertest

import (
	"fmt"
	"io"
	"regexp"
	"sync"

	"github.com/rs/zerolog"
)

type logLines struct {
	mu    sync.Mutex
	lines []string
}

func (l *logLines) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lines = append(l.lines, string(line))
	return len(line), nil
}

// Logger returns a node's logger, which writes to the test's output and for Logged.
func (c *Cluster) Logger(id int32) zerolog.Logger {
	return zerolog.New(io.MultiWriter(c.t.Output(), &c.log)).Level(zerolog.InfoLevel).With().Timestamp().Int32("node", id).Logger()
}

// Logged returns the lines of all nodes that match a regular expression. The lines are JSON, and end with their message.
func (c *Cluster) Logged(pattern string) (lines []string) {
	re := regexp.MustCompile(pattern)
	c.log.mu.Lock()
	defer c.log.mu.Unlock()
	for _, line := range c.log.lines {
		if re.MatchString(line) {
			lines = append(lines, line)
		}
	}
	return lines
}

// AwaitLine waits until exactly one line matches.
func (c *Cluster) AwaitLine(pattern string) {
	c.t.Helper()
	c.Eventually("one line like "+pattern, func() error {
		if lines := c.Logged(pattern); len(lines) != 1 {
			return fmt.Errorf("got %q", lines)
		}
		return nil
	})
}

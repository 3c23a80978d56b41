package kafka_test

import (
	"context"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gregor-broker/gregor/brokertest"
	"github.com/gregor-broker/gregor/cli"
	"github.com/gregor-broker/gregor/cli/kafka"
)

// shell runs command lines against a broker. SERVER in a line stands for --bootstrap-server
// with its address, BROKER for the address, and DIR for a directory of the test.
type shell struct {
	t         *testing.T
	addr, dir string
}

func newShell(t *testing.T, b *brokertest.Broker) *shell { return &shell{t, b.Addr(), t.TempDir()} }

func (s *shell) file(name, text string) {
	s.t.Helper()
	if err := os.WriteFile(filepath.Join(s.dir, name), []byte(strings.ReplaceAll(text, "DIR", s.dir)), 0o600); err != nil {
		s.t.Fatal(err)
	}
}

// transcript collects output and errors, which several goroutines write.
type transcript struct {
	mu   sync.Mutex
	text strings.Builder
	// seen is called after each write once the text contains awaited.
	awaited string
	seen    func()
}

func (w *transcript) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.text.Write(p); w.awaited != "" && strings.Contains(w.text.String(), w.awaited) {
		w.seen()
	}
	return len(p), nil
}

// dirWord does not match inside a word, because random secrets have these three letters now and then.
var dirWord = regexp.MustCompile(`\bDIR\b`)

// interrupt runs a line and presses Ctrl-C when a text was printed. What follows the first line is the input.
func (s *shell) interrupt(line, awaited string) (printed string, code int) {
	ctx, cancel := context.WithTimeout(s.t.Context(), time.Minute)
	defer cancel()
	line, in, _ := strings.Cut(line, "\n")
	line = dirWord.ReplaceAllLiteralString(line, s.dir)
	args := words(strings.NewReplacer("SERVER", "--bootstrap-server "+s.addr, "BROKER", s.addr).Replace(line))
	out := &transcript{awaited: awaited, seen: cancel}
	code = kafka.Run(ctx, &cli.Session{In: strings.NewReader(in), Out: out, Err: out, Properties: properties}, args[0], args[1:])
	out.mu.Lock()
	defer out.mu.Unlock()
	return strings.ReplaceAll(out.text.String(), s.dir, "DIR"), code
}

// expect runs a line, and checks its exit code and that it prints some texts.
func (s *shell) expect(code int, line string, texts ...string) string {
	s.t.Helper()
	printed, got := s.interrupt(line, "")
	if got != code || slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(printed, text) }) {
		s.t.Fatalf("%.300s\nended with %d and printed\n%.3000s\nwant %d and %q", line, got, printed, code, texts)
	}
	return printed
}

// await repeats a line until it prints a text, as an operator does.
func (s *shell) await(line, text string) {
	s.t.Helper()
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(20 * time.Millisecond) {
		printed, _ := s.interrupt(line, "")
		if strings.Contains(printed, text) {
			return
		}
		if time.Now().After(deadline) {
			s.t.Fatalf("%s\nstill prints\n%s\nwant %q", line, printed, text)
		}
	}
}

package cli

import (
	"fmt"
	"io"
	"os"
	"sync"
	"unicode"
	"unicode/utf8"
)

// terminal shows control characters instead of obeying them: a record's value or a
// topic's configuration could otherwise move the cursor, rename the window or type
// commands. A pipe gets every byte as it is.
type terminal struct {
	out io.Writer

	mu sync.Mutex
	// status is the length of the status line on the screen.
	status int
	// rest is the beginning of a character whose end comes with the next Write.
	rest []byte
}

func forTerminal(f *os.File) io.Writer {
	if isTerminal(f) {
		return &terminal{out: f}
	}
	return f
}

func isTerminal(f *os.File) bool {
	info, err := f.Stat()
	null, _ := os.Stat(os.DevNull) // without that device, no file is the same
	return err == nil && info.Mode()&os.ModeCharDevice != 0 && !os.SameFile(info, null)
}

// SetStatus shows a line of the program's own text, which the next status or Write erases.
func (t *terminal) SetStatus(line string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.setStatus(line)
}

// Clear erases the screen.
func (t *terminal) Clear() {
	t.mu.Lock()
	defer t.mu.Unlock()
	fmt.Fprint(t.out, "\x1b[H\x1b[J")
}

func (t *terminal) setStatus(line string) {
	if t.status > 0 || line != "" {
		fmt.Fprintf(t.out, "\r%-*s\r", t.status, line)
		t.status = len(line)
	}
}

func (t *terminal) Write(p []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.setStatus("")
	text := append(t.rest, p...)
	t.rest = nil
	shown := make([]byte, 0, len(text))
	for len(text) > 0 {
		r, size := utf8.DecodeRune(text)
		switch {
		case r == utf8.RuneError && size == 1 && !utf8.FullRune(text):
			t.rest = append(t.rest, text...)
			size = len(text)
		case r == utf8.RuneError && size == 1:
			shown = fmt.Appendf(shown, `\x%02x`, text[0])
		case r == '\n' || r == '\t':
			shown = append(shown, text[0])
		case r < 0x20 || r == 0x7f:
			shown = fmt.Appendf(shown, `\x%02x`, r)
		case unicode.IsControl(r) || unicode.Is(unicode.Bidi_Control, r) || r == '\u2028' || r == '\u2029':
			shown = fmt.Appendf(shown, `\u%04x`, r)
		default:
			shown = append(shown, text[:size]...)
		}
		text = text[size:]
	}
	if _, err := t.out.Write(shown); err != nil {
		return 0, err
	}
	return len(p), nil
}

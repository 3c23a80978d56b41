package cli

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestTerminalShowsControlCharacters(t *testing.T) {
	for _, tc := range []struct {
		name, want string
		writes     []string
	}{
		{"plain text", "a\tb\nüber 🙂\n", []string{"a\tb\nüber 🙂\n"}},
		{"escape sequence", `\x1b[2Jgone` + "\n", []string{"\x1b[2Jgone\n"}},
		{"carriage return and bell", `a\x0db\x07`, []string{"a\rb\a"}},
		{"C1 control as UTF-8", `\u009b31m`, []string{"\u009b31m"}},
		{"right to left override", `\u202eexe.txt`, []string{"\u202eexe.txt"}},
		{"no UTF-8", `\xff\xfe`, []string{"\xff\xfe"}},
		{"character in two writes", "ü", []string{"\xc3", "\xbc"}},
		{"half a character", `\xc3` + "\n", []string{"\xc3", "\n"}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			var out bytes.Buffer
			shown := &terminal{out: &out}
			for _, w := range tc.writes {
				if n, err := shown.Write([]byte(w)); err != nil || n != len(w) {
					t.Fatalf("wrote %d of %d bytes: %v", n, len(w), err)
				}
			}
			if out.String() != tc.want {
				t.Errorf("shown as %q, want %q", out.String(), tc.want)
			}
		})
	}
}

func TestFilesGetBytesAsTheyAre(t *testing.T) {
	f, err := os.Create(filepath.Join(t.TempDir(), "out"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := forTerminal(f).Write([]byte("\x1b[2J\xff")); err != nil {
		t.Fatal(err)
	}
	if got, err := os.ReadFile(f.Name()); err != nil || string(got) != "\x1b[2J\xff" {
		t.Errorf("the file has %q (%v)", got, err)
	}
}

func TestColorLeavesUsersTextEscaped(t *testing.T) {
	t.Setenv("TERM", "xterm")
	t.Setenv("WT_SESSION", "1")
	for noColor, want := range map[string]string{"": "\x1b[1m\\x1b[2J\x1b[0m", "1": `\x1b[2J`} {
		t.Setenv("NO_COLOR", noColor)
		var out strings.Builder
		(&terminal{out: &out}).Print("1", "\x1b[2J")
		if out.String() != want {
			t.Errorf("NO_COLOR=%s: %q", noColor, &out)
		}
	}
}

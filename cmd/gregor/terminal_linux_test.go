package main

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/gregor-broker/gregor/brokertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// openTerminal returns the two ends of a pseudo-terminal: that of the person, and that of the program.
func openTerminal(t *testing.T) (screen, terminal *os.File) {
	screen, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Skip("this machine has no pseudo-terminals:", err)
	}
	t.Cleanup(func() { _ = screen.Close() })
	number, err := unix.IoctlGetUint32(int(screen.Fd()), unix.TIOCGPTN)
	if err == nil {
		err = unix.IoctlSetPointerInt(int(screen.Fd()), unix.TIOCSPTLCK, 0)
	}
	if err != nil {
		t.Fatal(err)
	}
	terminal, err = os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = terminal.Close() })
	return screen, terminal
}

func TestErrorLineIsEscapedOnATerminal(t *testing.T) {
	t.Parallel()
	screen, terminal := openTerminal(t)
	cmd := command(t.Context(), t.TempDir(), "produce", "t", "--dry-run", "-H", "\x1b[2J")
	cmd.Stderr = terminal
	if cmd.Run() == nil {
		t.Fatal("the header was accepted")
	}
	if line, err := bufio.NewReader(screen).ReadString('\n'); !strings.HasPrefix(line, `gregor: -H \x1b[2J is not`) {
		t.Errorf("the terminal got %q, %v", line, err)
	}
}

func TestDestructiveCommandsAskOnATerminal(t *testing.T) {
	t.Parallel()
	b := brokertest.Start(t)
	b.CreateTopic("orders", 1)
	b.CreateTopic("customers", 1, "cleanup.policy=compact")
	steps := []struct{ line, answer, question, shows string }{
		{"group reset billing --to start -t orders", "n", "Reset 1 offset of billing?", "nothing was changed"},
		{"group list", "", "", "no groups"},
		{"group reset billing --to start -t orders", "y", "Reset 1 offset of billing?", "1 offset reset"},
		{"topic alter orders -p 2", "", "", "partitions"},
		{"topic alter customers -p 2", "", "Add partitions to 1 topic?", "nothing was changed"},
		{"topic alter customers -p 2 --yes", "", "", "partitions"},
		{"topic delete orders", "n", "Delete 1 topic?", "nothing was changed"},
		{"topic delete orders", "y", "Delete 1 topic?", ""},
		{"topic delete customers --yes", "", "", ""},
		{"topic list", "", "", "no topics"},
	}
	for _, step := range steps[:testutil.Size(3, len(steps))] {
		screen, terminal := openTerminal(t)
		cmd := command(t.Context(), t.TempDir(), append(strings.Fields(step.line), "-b", b.Addr())...)
		cmd.Stdin, cmd.Stdout, cmd.Stderr = terminal, terminal, terminal
		if _, err := fmt.Fprintln(screen, step.answer); err != nil {
			t.Fatal(err)
		}
		err := cmd.Run()
		_ = terminal.Close()
		printed, _ := io.ReadAll(screen) // ends with EIO once the other end is closed
		text := string(printed)
		asked := strings.Contains(text, step.question+" [y/N]")
		if asked != (step.question != "") || !strings.Contains(text, step.shows) || (err != nil) != (step.shows == "nothing was changed") {
			t.Errorf("%s, with the answer %q: %v\n%s", step.line, step.answer, err, text)
		}
	}
}

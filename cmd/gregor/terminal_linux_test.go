package main

import (
	"bufio"
	"fmt"
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

func TestErrorLineIsEscapedOnATerminal(t *testing.T) {
	t.Parallel()
	screen, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Skip("this machine has no pseudo-terminals:", err)
	}
	defer screen.Close()
	number, err := unix.IoctlGetUint32(int(screen.Fd()), unix.TIOCGPTN)
	if err == nil {
		err = unix.IoctlSetPointerInt(int(screen.Fd()), unix.TIOCSPTLCK, 0)
	}
	if err != nil {
		t.Fatal(err)
	}
	terminal, err := os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_WRONLY|unix.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer terminal.Close()
	cmd := command(t.Context(), t.TempDir(), "produce", "t", "--dry-run", "-H", "\x1b[2J")
	cmd.Stderr = terminal
	if cmd.Run() == nil {
		t.Fatal("the header was accepted")
	}
	if line, err := bufio.NewReader(screen).ReadString('\n'); !strings.HasPrefix(line, `gregor: -H \x1b[2J is not`) {
		t.Errorf("the terminal got %q, %v", line, err)
	}
}

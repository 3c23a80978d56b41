package short

import (
	"io"
	"os"

	"golang.org/x/sys/unix"
)

// widenPipe lets the program before this one run further ahead. With the default of 64 KiB, the two wake each other up
// every few dozen records.
func widenPipe(in io.Reader) {
	if file, ok := in.(*os.File); ok {
		_, _ = unix.FcntlInt(file.Fd(), unix.F_SETPIPE_SZ, 1<<20) // fails unless the file is a pipe
	}
}

// unreadInPipe returns how many bytes the next program has not read yet, and whether that program has ended. It is 0 unless the output
// is a pipe.
func unreadInPipe(out io.Writer) (unread int, closed bool) {
	file, ok := out.(*os.File)
	if !ok {
		return 0, false
	}
	if info, err := file.Stat(); err != nil || info.Mode()&os.ModeNamedPipe == 0 {
		return 0, false
	}
	// The state comes first, because the program may read the rest and end between the two calls.
	state := []unix.PollFd{{Fd: int32(file.Fd())}}
	_, _ = unix.Poll(state, 0)                                 // after a signal, the next call tells
	unread, _ = unix.IoctlGetInt(int(file.Fd()), unix.TIOCINQ) // works for every pipe
	return unread, state[0].Revents&unix.POLLERR != 0
}

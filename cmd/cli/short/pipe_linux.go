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

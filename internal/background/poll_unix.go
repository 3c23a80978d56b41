//go:build unix

package background

import (
	"os"
	"syscall"
)

// newPoll returns a function that returns after Go has polled the network. Only one goroutine may call the function at a time.
func newPoll() (func(), error) {
	from, to, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	pipe, err := from.SyscallConn()
	if err != nil {
		return nil, err
	}
	var sent bool
	var token [1]byte
	// Go calls step, and after a false result calls it again once a poll has found the pipe readable.
	step := func(fd uintptr) (done bool) {
		if sent = !sent; sent {
			_, err := to.Write(token[:])
			return err != nil
		}
		_, _ = syscall.Read(int(fd), token[:]) // the token is there
		return true
	}
	return func() {
		sent = false
		_ = pipe.Read(step) // a failure only omits the poll
	}, nil
}

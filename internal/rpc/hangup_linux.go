package rpc

import (
	"net"

	"golang.org/x/sys/unix"
)

// HungUp reports whether either end has closed a connection. It consumes nothing, and
// also works while unread requests or a TLS alert are in the socket.
func HungUp(c net.Conn) (closed bool) {
	socket, ok := Socket(c)
	if !ok {
		return false
	}
	raw, err := socket.SyscallConn()
	if err == nil {
		err = raw.Control(func(fd uintptr) {
			n, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLRDHUP}}, 0)
			closed = err == nil && n > 0
		})
	}
	return closed || err != nil
}

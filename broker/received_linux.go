package broker

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// receivedBytes implements handler.Backlog.Received. Bytes that arrive between its two system calls count as read, which is the safe side.
func receivedBytes(socket syscall.RawConn) (read, arrived uint64) {
	_ = socket.Control(func(fd uintptr) { // A closed socket has no backlog.
		unread, err := unix.IoctlGetUint32(int(fd), unix.SIOCINQ)
		if err != nil {
			return
		}
		info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
		if err == nil && info.Bytes_received > uint64(unread) {
			read, arrived = info.Bytes_received-uint64(unread), info.Bytes_received
		}
	})
	return read, arrived
}

//go:build !linux

package broker

import "syscall"

// receivedBytes reports that the system does not count the bytes of a socket.
func receivedBytes(syscall.RawConn) (read, arrived uint64) { return 0, 0 }

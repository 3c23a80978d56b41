//go:build !windows

package neterr

import "syscall"

// The system's errors for a port that has no listener, for a port that is in use, and for a connection that the peer has reset.
const (
	Refused = syscall.ECONNREFUSED
	InUse   = syscall.EADDRINUSE
	Reset   = syscall.ECONNRESET
)

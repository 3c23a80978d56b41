//go:build !windows

package neterr

import "syscall"

// The system's errors for a port that has no listener, and for a port that is in use.
const (
	Refused = syscall.ECONNREFUSED
	InUse   = syscall.EADDRINUSE
)

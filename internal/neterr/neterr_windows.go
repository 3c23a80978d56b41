package neterr

import "golang.org/x/sys/windows"

// The system's errors for a port that has no listener, and for a port that is in use.
const (
	Refused = windows.WSAECONNREFUSED
	InUse   = windows.WSAEADDRINUSE
)

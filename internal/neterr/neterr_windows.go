package neterr

import "golang.org/x/sys/windows"

// The system's errors for a port that has no listener, for a port that is in use, and for a connection that the peer has reset.
const (
	Refused = windows.WSAECONNREFUSED
	InUse   = windows.WSAEADDRINUSE
	Reset   = windows.WSAECONNRESET
)

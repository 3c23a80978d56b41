//go:build !linux

package short

import "io"

// widenPipe does nothing, because only Linux can resize a pipe.
func widenPipe(io.Reader) {}

// unreadInPipe is 0, because only Linux tells the writer of a pipe.
func unreadInPipe(io.Writer) (unread int, closed bool) { return 0, false }

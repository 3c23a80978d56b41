//go:build !linux

package short

import "io"

// widenPipe does nothing, because only Linux can resize a pipe.
func widenPipe(io.Reader) {}

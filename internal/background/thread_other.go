//go:build !linux

package background

// yieldThread does nothing, because only Linux is known to need it.
func yieldThread() {}

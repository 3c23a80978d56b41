//go:build unix && !linux

package transfer

import "golang.org/x/sys/unix"

// SyncAll makes durable what was written.
func SyncAll(string) error {
	unix.Sync()
	return nil
}

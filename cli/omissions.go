package cli

import "errors"

// Skip records the error of a part that a command skips in order to continue.
func (a *Admin) Skip(err error) { a.skipped = errors.Join(a.skipped, err) }

// Omissions is the last message of a command that prints what it can. It names the skipped parts and the unresponsive partitions once,
// however many lookups they were missing from. To decide anything, a command asks the Lookup.
func (a *Admin) Omissions() error {
	if len(a.unresponsive) == 0 {
		return a.skipped
	}
	return errors.Join(a.skipped, &UnknownOffsetsError{a.unresponsive})
}

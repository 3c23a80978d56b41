//go:build !unix

package background

// newPoll returns no function, because Go does not poll pipes on this system.
func newPoll() (func(), error) { return nil, nil }

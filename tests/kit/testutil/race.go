//go:build race

package testutil

// Race reports whether the race detector is on, which allocates, and makes pools drop their items.
const Race = true

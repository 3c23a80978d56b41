//go:build !race

package storage

// fewer divides what the simulations do under the race detector; see race_test.go.
const fewer = 1

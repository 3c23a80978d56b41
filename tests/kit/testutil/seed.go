package testutil

import (
	"math/rand/v2"
	"os"
	"strconv"
	"testing"
)

// Seed returns the seed of a randomized test, and logs it. The seed is RAPID_SEED, which the property
// tests that use pgregory.net/rapid read too, or a random one if that variable is 0 or not set.
// `make test` sets the variable, so that its result depends on the code alone.
func Seed(t testing.TB) uint64 {
	t.Helper()
	var seed uint64
	if text := os.Getenv("RAPID_SEED"); text != "" {
		var err error
		if seed, err = strconv.ParseUint(text, 0, 64); err != nil {
			t.Fatalf("RAPID_SEED: %v", err)
		}
	}
	if seed == 0 {
		seed = rand.Uint64()
	}
	t.Logf("RAPID_SEED=%d", seed)
	return seed
}

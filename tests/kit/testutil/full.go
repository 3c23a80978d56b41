package testutil

import (
	"os"
	"testing"
)

// Full reports whether tests run at their full size, as `make test-full` and CI run them.
func Full() bool { return os.Getenv("GREGOR_TEST_FULL") != "" }

// Size chooses how much work a test does: usual in `make test`, full in `make test-full`.
func Size[T any](usual, full T) T {
	if Full() {
		return full
	}
	return usual
}

// Cases chooses how many cases a search tries: usual in `make test`, a fifth of all in `make test-full`, and all in `make test-long`.
func Cases(usual, all int) int {
	if os.Getenv("GREGOR_TEST_FULL") == "long" {
		return all
	}
	return Size(usual, max(usual, all/5))
}

// OnlyInFull leaves a test to `make test-full`, and says why.
func OnlyInFull(t testing.TB, why string) {
	t.Helper()
	if !Full() {
		t.Skipf("%s: make test-full runs it", why)
	}
}

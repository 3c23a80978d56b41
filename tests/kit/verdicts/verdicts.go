// Package verdicts helps to test the validators of schema formats.
package verdicts

import (
	"errors"
	"runtime"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/gregor-broker/gregor/schema/schemacheck"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// Of validates a payload as the only record of a batch.
func Of(v schemacheck.Validator, payload []byte) error {
	budget := schemacheck.NewBudget(len(payload), nil)
	return v.Validate(payload, &budget)
}

// Text is Of as "", the violation, or "doubt: " and the doubt.
func Text(v schemacheck.Validator, payload string) string {
	err := Of(v, []byte(payload))
	switch {
	case err == nil:
		return ""
	case Problem(err) == "":
		return "doubt: " + err.Error()
	}
	return err.Error()
}

// Problem returns "" unless a verdict is a violation.
func Problem(verdict error) string {
	if invalid, ok := errors.AsType[*schemacheck.Invalid](verdict); ok {
		return invalid.Problem
	}
	return ""
}

// Damage returns a copy of a payload that is cut off, or in which one byte is inserted, replaced or deleted.
func Damage(t *rapid.T, payload []byte) []byte {
	at := rapid.IntRange(0, len(payload)).Draw(t, "at")
	removed := rapid.SampledFrom([]int{0, 1, 1, len(payload)}).Draw(t, "removed")
	inserted := rapid.SliceOfN(rapid.Byte(), 0, 1).Draw(t, "inserted")
	return slices.Concat(payload[:at], inserted, payload[min(at+removed, len(payload)):])
}

// WantNoAllocations checks that a valid payload is accepted without an allocation.
func WantNoAllocations(t *testing.T, v schemacheck.Validator, payload []byte) {
	t.Helper()
	budget := schemacheck.NewBudget(1<<20, nil)
	allocations := testing.AllocsPerRun(100, func() {
		if err := v.Validate(payload, &budget); err != nil {
			t.Fatal(err)
		}
	})
	if allocations > 0 && !testutil.Race { // The race detector empties pools.
		t.Errorf("%v allocations for a valid payload", allocations)
	}
}

// WantBounded checks that a hostile payload ends with the given doubt, with little memory, and that long work takes turns.
func WantBounded(t *testing.T, v schemacheck.Validator, payload []byte, want error) {
	t.Helper()
	const mostGrowth = 64 << 20
	var before, now runtime.MemStats
	runtime.ReadMemStats(&before)
	turns := 0
	budget := schemacheck.NewBudget(len(payload), func() { turns++ })
	if err := v.Validate(payload, &budget); !errors.Is(err, want) {
		t.Errorf("the verdict is %v, want %v", err, want)
	}
	if budget.Exhausted() && turns < 3 {
		t.Errorf("the whole budget was spent in %d turns", turns)
	}
	if runtime.ReadMemStats(&now); now.Sys > before.Sys+mostGrowth {
		t.Errorf("the process has grown by %d MB", (now.Sys-before.Sys)>>20)
	}
}

package persister

import "github.com/gregor-broker/gregor/internal/overlap"

// statesAtOnce is how many states of share partitions are asked for at the same time.
const statesAtOnce = 16

// Each does something with each of several states, many at a time, and returns an error
// for each.
func Each[State any](states []State, do func(State) error) []error {
	errs := make([]error, len(states))
	overlap.Limited(statesAtOnce, states, func(i int, s State) { errs[i] = do(s) })
	return errs
}

package judge

import "errors"

type outcome int

const (
	undecided outcome = iota
	committed
	aborted
)

// Txn is a transaction. The first client that learns its outcome decides it for all others.
type Txn struct {
	// CommitAsked is set before the producer sends EndTxn to commit.
	CommitAsked bool
	outcome     outcome
}

func (t *Txn) mayCommit() bool { return t.CommitAsked && t.outcome != aborted }

// Ended notes what a client learned of the outcome.
func (t *Txn) Ended(commit bool) error {
	switch {
	case commit && !t.mayCommit():
		return errors.New("P5 aborted read: a transaction that is open or aborted counts as committed")
	case commit:
		t.outcome = committed
	case t.outcome == committed:
		return errors.New("P3 lost-write: a committed transaction counts as aborted")
	default:
		t.outcome = aborted
	}
	return nil
}

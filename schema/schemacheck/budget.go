package schemacheck

// A unit of work is about that of scanning one byte, which takes a nanosecond or two.
const (
	// StepCost is the work of a visit to one value.
	StepCost = 16
	// TurnCost is the work after which a budget lets other work go first.
	TurnCost = 256 << 10

	workPerByte = 256
	// leastWork lets a single small record meet a large schema.
	leastWork = 1 << 20
	mostWork  = 256_000_000
)

// Budget is the work that is left for the validation of one batch.
type Budget struct {
	left int64
	// yieldBelow is the value of left at which the turn ends.
	yieldBelow int64
	yield      func()
}

// NewBudget returns the budget for a batch with that many decompressed bytes. It calls yield, unless that is nil, after each TurnCost.
func NewBudget(bytes int, yield func()) Budget {
	work := min(max(workPerByte*int64(bytes), leastWork), mostWork)
	return Budget{left: work, yieldBelow: work - TurnCost, yield: yield}
}

// Spend takes n units, and reports whether the budget had them. An exhausted budget continues to yield.
func (b *Budget) Spend(n int) bool {
	b.left -= int64(n)
	if b.left < b.yieldBelow {
		b.endTurn()
	}
	return b.left >= 0
}

// Exhausted reports whether a call of Spend has failed.
func (b *Budget) Exhausted() bool { return b.left < 0 }

func (b *Budget) endTurn() {
	b.yieldBelow = b.left - TurnCost
	if b.yield != nil {
		b.yield()
	}
}

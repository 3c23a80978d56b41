package balancer

import (
	"time"

	"github.com/gregor-broker/gregor/metadata"
)

const (
	// targetTimeout is how long a move waits for a target that could not be chosen now. A quick restart keeps the copy.
	targetTimeout = 45 * time.Second
	// stuckAfter is how long a move may make no progress, and how long its partition avoids that target afterwards.
	stuckAfter = 10 * time.Minute
)

// flaw is why a broker is no target for moves. The planner, the start of a move and each look at a running move all ask flawOf.
type flaw struct {
	// text continues "broker 4". It is empty if the broker has no flaw.
	text string
	// timeout is how long a running move waits for the flaw to pass. blamedFor is how long the partition avoids the broker
	// afterwards.
	timeout, blamedFor time.Duration
	// voidsCopy says that the move is cancelled even if its new replica is in the ISR.
	voidsCopy bool
}

var noSpace = flaw{text: "has no room for the rest", blamedFor: afterShed}

// flawOf judges a broker, which may be nil, and the condition that the new replica has there.
func flawOf(b *metadata.Broker, condition metadata.Degradation) flaw {
	switch {
	case !isUp(b):
		return flaw{text: "is down", timeout: targetTimeout, voidsCopy: true}
	case b.Mode == metadata.ModeMaintenance: // it is about to be stopped, and the move might end before that
		return flaw{text: "is in maintenance"}
	case b.Cordoned:
		return flaw{text: "is cordoned"}
	case condition == metadata.DiskFull:
		return noSpace
	case !condition.KeepsUp():
		return flaw{text: "has the new replica in the condition " + string(condition), timeout: targetTimeout, blamedFor: stuckAfter}
	case condition != metadata.Healthy: // a single stall is not worth the copy
		return flaw{text: "stays on probation", timeout: stuckAfter, blamedFor: stuckAfter}
	}
	return flaw{}
}

// takesReplicas says whether a move may begin to fill a replica on a broker, which may be nil. The replica may get any directory that
// has not failed.
func takesReplicas(b *metadata.Broker) bool { return b != nil && flawOf(b, b.Degradation()).text == "" }

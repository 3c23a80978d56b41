package liveness

import "time"

// standstill measures for how long a broker that may have been replaced has committed no records, although some are waiting.
//
// Nodes that are cut off together still hear each other, and cannot tell whether the rest of the cluster has elected other leaders or is
// dead. In the second case, sending producers away would interrupt the partitions that still work. So a broker waits until none works.
type standstill struct {
	length, sinceCount time.Duration
	committed          int64
	// longest is the greatest length since records began to wait. The partitions that do not work keep rejecting writes when another
	// one commits, because each new standstill would fail the writes that they have appended meanwhile, and retries would duplicate those.
	longest time.Duration
}

// countCommitsEvery is longer than a beat, because a count passes over all partitions.
const countCommitsEvery = time.Second

func (s *standstill) beat(d time.Duration, mayBeReplaced bool, commits func() (committed int64, waiting bool)) {
	if !mayBeReplaced {
		*s = standstill{}
	} else if s.sinceCount += d; s.sinceCount >= countCommitsEvery {
		committed, waiting := commits()
		next := standstill{committed: committed}
		if waiting {
			next.length = grown(s.length, s.sinceCount, committed == s.committed)
			next.longest = max(s.longest, next.length)
		}
		*s = next
	}
}

package liveness

import "time"

// standstill measures for how long a broker that may have been replaced has committed no records, although some are waiting.
//
// Nodes that are cut off together still hear each other, and cannot tell whether the rest of the cluster has elected other leaders or is
// dead. In the second case, sending producers away would interrupt the partitions that still work. So a broker waits until none works.
type standstill struct {
	length, sinceCount time.Duration
	committed          int64
}

// countCommitsEvery is longer than a beat, because a count passes over all partitions.
const countCommitsEvery = time.Second

// beat returns the length of the standstill, one beat later.
func (s *standstill) beat(d time.Duration, mayBeReplaced bool, commits func() (committed int64, waiting bool)) time.Duration {
	if !mayBeReplaced {
		*s = standstill{}
	} else if s.sinceCount += d; s.sinceCount >= countCommitsEvery {
		committed, waiting := commits()
		*s = standstill{length: grown(s.length, s.sinceCount, waiting && committed == s.committed), committed: committed}
	}
	return s.length
}

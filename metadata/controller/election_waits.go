package controller

import "time"

// defaultRecoveryTimeout is that of unclean.recovery.timeout.ms in KIP-966.
const defaultRecoveryTimeout = 5 * time.Minute

// recoveryWait implements metadata.Env.RecoveryWait. A replica that is down is waited for from when
// it was last seen, or from when this node began to watch. One whose broker is up but cannot report
// the log is waited for from when the broker was asked.
//
// Time in which no replica was up does not count. After a power cut of all brokers the first one to
// return would otherwise lead at once, although the others follow within seconds.
func (c *Controller) recoveryWait(missing int32, up []int32) bool {
	at, known := c.arrivals[missing]
	if !known {
		return false
	}
	since := at.seen
	if asked, ok := c.inquiry.askedSince(missing); at.up && ok {
		since = asked
	}
	if first := c.arrivals.first(up); first.seen.After(since) && first.left.Sub(since) < c.opts.RecoveryTimeout {
		since = first.seen
	}
	return c.waitsUntil(since.Add(c.opts.RecoveryTimeout))
}

// waitsForBroker implements metadata.Env.Patience. A broker that has just left may be restarting, and when all brokers
// start, the first must not decide alone. So the election waits for one session timeout in both cases.
func (c *Controller) waitsForBroker(missing int32, up []int32) bool {
	at, known := c.arrivals[missing]
	if !known {
		return false
	}
	since := at.seen
	if first := c.arrivals.first(up); first.seen.After(since) {
		since = first.seen
	}
	return c.waitsUntil(since.Add(c.opts.SessionTimeout))
}

// waitsUntil says whether the deadline is still ahead, and then has the elections looked at again by that time.
func (c *Controller) waitsUntil(deadline time.Time) bool {
	left := time.Until(deadline)
	if left <= 0 {
		return false
	}
	if q := &c.inquiry; q.again.IsZero() || deadline.Before(q.again) {
		if q.timer != nil {
			q.timer.Stop()
		}
		q.again, q.timer = deadline, time.AfterFunc(left, c.signal)
	}
	return true
}

package source

import (
	"slices"
	"time"
)

// A broker responds at once to a request that exceeds a quota, and then reads nothing from that connection for the throttle time
// (KIP-219). It appends the requests in the socket afterwards, also if their producer has given up and has sent them again. So
// requests wait here for that time, where they can still be withdrawn.

const (
	// maxMuteTime bounds the throttle time of a Produce response. By default, Kafka closes a connection that was idle for that long.
	maxMuteTime = 10 * time.Minute
	// recheckEvery is how long a request waits to be sent before Request.Recheck is called.
	recheckEvery = 250 * time.Millisecond
	// quotaLasts is how long after a throttle time the next one is expected.
	quotaLasts = time.Minute
)

// mute is the throttle time in a connection's last response. It is the zero value if there was none.
type mute struct {
	until time.Time
	// route is that of the request, whose client has been told to wait.
	route produceRoute
}

func (m mute) left(now time.Time) time.Duration { return max(m.until.Sub(now), 0) }

// noteThrottle takes the throttle time of a response. The caller holds producer.mu.
func (c *produceConn) noteThrottle(call *produceCall, throttle time.Duration) {
	if c.mute = (mute{}); throttle > 0 {
		c.mute = mute{time.Now().Add(throttle), call.route}
		c.throttledUntil = c.mute.until
		call.request.timing.Throttle = max(call.request.timing.Throttle, throttle)
	}
}

// sendPause is how long to wait before the next look at the unsent requests, or 0 if one may be sent now. A throttled connection has
// one request in flight, because the next response will probably mute it again. Between two throttle times, its socket has the
// requests of only one client, so that it can be reset if that client gives up.
func (c *produceConn) sendPause() time.Duration {
	c.producer.mu.Lock()
	defer c.producer.mu.Unlock()
	if n := len(c.sent); n > 0 && (!c.mute.until.IsZero() || time.Since(c.throttledUntil) < quotaLasts && c.sent[n-1].route != c.unsent[0].route) {
		return recheckEvery
	}
	return min(c.mute.left(time.Now()), recheckEvery)
}

// withdrawIfObsolete takes the oldest unsent request. The client's later requests must not overtake its retry, so they fail too.
func (c *produceConn) withdrawIfObsolete(oldest *produceCall) (withdrawn bool) {
	if time.Since(oldest.request.queued) < recheckEvery && !c.wouldAddToAbandoned(oldest) {
		return false
	}
	err := oldest.request.Recheck()
	if err == nil {
		return false
	}
	c.producer.mu.Lock()
	defer c.producer.mu.Unlock()
	c.unsent = slices.DeleteFunc(c.unsent, func(call *produceCall) bool {
		if call.route == oldest.route {
			failWrites(call.writes, err)
			c.producer.finish(call)
		}
		return call.route == oldest.route
	})
	if len(c.sent) == 0 {
		c.restartTimeout()
	}
	return true
}

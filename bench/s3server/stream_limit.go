package s3server

import "time"

// StreamLimit paces one connection, or several under a lock.
type StreamLimit struct {
	// free is when the bytes so far have used up their rate.
	free time.Time
}

// Pause counts some bytes, and returns how long the stream must pause. A rate of 0 is no limit.
func (l *StreamLimit) Pause(bytes, bytesPerSecond int) time.Duration {
	if bytesPerSecond == 0 {
		return 0
	}
	// A stream may make up for a pause that took too long, but not for a time without bytes.
	if oldest := time.Now().Add(-20 * time.Millisecond); l.free.Before(oldest) {
		l.free = oldest
	}
	l.free = l.free.Add(time.Duration(bytes) * time.Second / time.Duration(bytesPerSecond))
	return time.Until(l.free)
}

package handler

// Backlog dates the requests that wait in a connection's socket. A request that needs news from after its arrival can then use the news
// for which an earlier request has waited. Otherwise the waits of pipelined requests would add up without a limit.
type Backlog struct {
	// Received returns how many bytes the broker has read from the socket, and how many have arrived there, or zeros if that is unknown.
	// It may be nil.
	Received func() (read, arrived uint64)

	// The first bytes of the connection had arrived when the clock showed stamp.
	bytes, stamp uint64
}

// ArrivedBy returns a reading of the clock at which the current request had arrived. All calls must pass the same clock.
func (b *Backlog) ArrivedBy(clock func() uint64) uint64 {
	if b == nil || b.Received == nil {
		return clock()
	}
	if read, arrived := b.Received(); read == 0 || read > b.bytes {
		b.bytes, b.stamp = arrived, clock()
	}
	return b.stamp
}

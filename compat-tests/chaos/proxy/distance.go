package proxy

import (
	"bytes"
	"net"
	"sync"
	"time"
)

// path is the network between the clients and a distant set. Unlike the action Delay, it carries any number of requests at a time.
type path struct {
	roundTrip time.Duration
	// thawed is guarded by the set's lock. It is nil unless the path is frozen, and is closed when the path thaws.
	thawed chan struct{}
}

// NewDistant is New for clients that are a round trip away from the brokers. Each direction takes half of that time, and a new
// connection takes one round trip more, as TCP's handshake does. The round trip may be 0, for a set that only needs Freeze.
func NewDistant(roundTrip time.Duration, upstream ...string) (*Set, error) {
	return listen(0, &path{roundTrip: roundTrip}, upstream)
}

// Freeze lets a set from NewDistant deliver nothing, and lose nothing, until thaw is called. Only one freeze may last at a time.
func (s *Set) Freeze() (thaw func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.path.thawed = make(chan struct{})
	return sync.OnceFunc(func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		close(s.path.thawed)
		s.path.thawed = nil
	})
}

// serveDistant is serve behind the path.
func (s *Set) serveDistant(b *broker, client net.Conn) {
	if !s.wait(&pass, s.path.roundTrip) {
		return
	}
	clientSide, brokerSide := net.Pipe()
	var carrying sync.WaitGroup
	carrying.Go(func() { s.carry(client, clientSide) })
	carrying.Go(func() { s.carry(clientSide, client) })
	s.serve(b, brokerSide)
	_ = brokerSide.Close()
	carrying.Wait()
}

// packet is data on the path. A packet without data is the end of the stream.
type packet struct {
	data []byte
	due  time.Time
}

// window is how many packets one direction of a connection holds before its sender has to wait.
const window = 1024

// carry copies one direction of a connection, and then closes the receiver. That ends the other direction too.
func (s *Set) carry(from, to net.Conn) {
	packets := make(chan packet, window)
	go func() {
		defer close(packets)
		buffer := make([]byte, 16<<10)
		for {
			n, err := from.Read(buffer)
			packets <- packet{bytes.Clone(buffer[:n]), time.Now().Add(s.path.roundTrip / 2)}
			if err != nil {
				return
			}
		}
	}()
	for p := range packets {
		if s.arrives(p) && len(p.data) > 0 {
			_, _ = to.Write(p.data) // the other direction reads from this connection, and so notices the error
		}
	}
	_ = to.Close()
}

// arrives waits until a packet is due and the path is not frozen. It returns false if the set is closed first.
func (s *Set) arrives(p packet) bool {
	if !s.wait(&pass, time.Until(p.due)) {
		return false
	}
	s.mu.Lock()
	thawed := s.path.thawed
	s.mu.Unlock()
	return thawed == nil || s.wait(&Rule{Release: thawed}, 0)
}

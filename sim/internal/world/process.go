package world

import (
	"net"
	"time"
)

// Host is a machine on a network. It outlives its processes.
type Host struct {
	IP net.IP
	// Skew is how far its time of day is ahead, in whole seconds. Its monotonic clock is always right.
	Skew time.Duration
	// Latency bounds how long what it sends is under way.
	Latency time.Duration

	network *Network
	// cuts counts the reasons why nothing reaches another host.
	cuts map[*Host]int
}

// Process is one life of a program on a host. The goroutines of a paused process stop at their next contact with the
// world: its clock, disk, network or metadata store. A killed process stays paused for ever.
type Process struct {
	Host   *Host
	pauses int
	// resumed is not the network's signal, so that the goroutines of dead processes cost nothing.
	resumed Signal
}

// Spawn begins a process.
func (h *Host) Spawn() *Process { return &Process{Host: h} }

// Pause is SIGSTOP.
func (p *Process) Pause() (resume func()) {
	p.pauses++
	return func() {
		p.pauses--
		p.resumed.Notify()
	}
}

// Kill is SIGKILL: the host closes the sockets of the process.
func (p *Process) Kill() {
	p.pauses++
	p.Host.network.endSockets(p, (*conn).close)
}

// Vanish is the end of the process when its host loses power. A peer learns of it by its next write or keepalive probe.
func (p *Process) Vanish() {
	p.pauses++
	p.Host.network.endSockets(p, (*conn).forget)
}

func (p *Process) runs() bool { return p.pauses == 0 }

func (p *Process) awaitRunning() { p.resumed.Await(p.runs) }

// Now reads the host's clocks.
func (p *Process) Now() time.Time {
	p.awaitRunning()
	setSkew(int64(p.Host.Skew / time.Second))
	defer setSkew(0)
	return time.Now()
}

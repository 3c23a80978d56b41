package delayproxy

import (
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gregor-broker/gregor/bench/machine"
	"github.com/gregor-broker/gregor/bench/s3server"
	"github.com/gregor-broker/gregor/compat-tests/harness"
)

// ProxyThreads lets the proxy read while the threads of its connections sleep.
const ProxyThreads = 32

// Proxy forwards TCP connections, and delays each direction by half a round trip. It acknowledges bytes at once, so it
// does not show the limits of TCP's windows.
type Proxy struct {
	roundTrip atomic.Int64
	// StreamRate limits each direction of each connection, in bytes per second. 0 is no limit.
	StreamRate int
	// Forwarded counts the bytes of both directions.
	Forwarded atomic.Int64
	listeners []net.Listener
}

func (p *Proxy) SetRoundTrip(d time.Duration) { p.roundTrip.Store(int64(d)) }

// Interpose gives a node an inter-broker listener behind the proxy. Clients and controllers connect directly.
func (p *Proxy) Interpose(node *harness.Broker) error {
	port, err := harness.FreePort()
	if err != nil {
		return err
	}
	inner := fmt.Sprintf("127.0.0.1:%d", port)
	outer, err := p.Listen(inner)
	if err != nil {
		return err
	}
	return node.Configure(
		"listeners=PLAINTEXT://"+node.Addr+",BROKERS://"+inner+",CONTROLLER://"+node.Controller,
		"advertised.listeners=PLAINTEXT://"+node.Addr+",BROKERS://"+outer,
		"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,BROKERS:PLAINTEXT,CONTROLLER:PLAINTEXT",
		"inter.broker.listener.name=BROKERS")
}

// Listen returns an address that leads to target.
func (p *Proxy) Listen(target string) (string, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", err
	}
	p.listeners = append(p.listeners, l)
	go func() {
		for {
			client, err := l.Accept()
			if err != nil {
				return
			}
			server, err := net.Dial("tcp", target)
			if err != nil {
				client.Close()
				continue
			}
			go p.forward(server, client)
			go p.forward(client, server)
		}
	}()
	return l.Addr().String(), nil
}

type delayedChunk struct {
	due   time.Time
	size  int
	bytes [64 << 10]byte
}

var delayedChunks = sync.Pool{New: func() any { return new(delayedChunk) }}

// forward keeps reading while earlier bytes wait, so that the delay does not limit the throughput.
func (p *Proxy) forward(to, from net.Conn) {
	defer to.Close()
	queue := make(chan *delayedChunk, 1024)
	go func() {
		defer close(queue)
		var stream s3server.StreamLimit
		for {
			chunk := delayedChunks.Get().(*delayedChunk)
			n, err := from.Read(chunk.bytes[:])
			if err != nil {
				return
			}
			chunk.size, chunk.due = n, time.Now().Add(time.Duration(p.roundTrip.Load()/2))
			p.Forwarded.Add(int64(n))
			queue <- chunk
			time.Sleep(stream.Pause(n, p.StreamRate))
		}
	}()
	for chunk := range queue {
		machine.SleepUntil(chunk.due) // Go's timers can be a millisecond late
		if _, err := to.Write(chunk.bytes[:chunk.size]); err != nil {
			from.Close()
		}
		delayedChunks.Put(chunk)
	}
}

// Close ends the listeners. The connections end with the brokers.
func (p *Proxy) Close() {
	for _, l := range p.listeners {
		l.Close()
	}
}

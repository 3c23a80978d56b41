package liveness

import (
	"context"
	"errors"
	"io"
	"net"
	"sync"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/internal/backoff"
	"github.com/gregor-broker/gregor/internal/clients"
	"github.com/gregor-broker/gregor/internal/neterr"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/controller"
)

// PortWatch detects dead processes by their closed connections, long before
// their sessions expire. The controller keeps a connection to every broker that
// is up, and the other nodes that may become controller keep a connection to the controller.
// If a connection ends and repeated attempts find no listener at the port,
// the process is gone and is declared dead. Every other failure
// (a flaky connection, a host that does not respond, a process that hangs) is left
// to the Monitor and the session timeout.
//
// With Observes, a node also keeps a connection to every other broker, only to learn how a lost broker has ended; see HasClosedConnections.
//
// One goroutine watches the metadata, and one watches each process. All of them end with ctx.
type PortWatch struct {
	Controller *controller.Controller
	NodeID     int32
	// Candidate says that this node may become controller.
	Candidate bool
	// Observes reports whether this node keeps a connection to every broker. Its result may change with the metadata.
	Observes func() bool
	// Address is where a node accepts connections of others.
	Address func(img *metadata.Image, id int32) (string, bool)
	// Gone is told of a process that is gone before it is declared dead: the
	// store may need another leader first.
	Gone func(ctx context.Context, id int32)
	// Dial connects to a node as other nodes do.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// Probe only opens a connection, without TLS or a login.
	Probe func(ctx context.Context, network, address string) (net.Conn, error)
	Log   zerolog.Logger
	// sleep passes time.
	sleep func(ctx context.Context, d time.Duration) error
	// watched are the processes watched now.
	watched map[process]context.CancelFunc

	mu sync.Mutex
	// declared are the processes that were declared dead.
	declared map[metadata.ID]bool
	// closed has the process of each node that has closed its connection, or rejected one, and has not responded since.
	closed map[int32]metadata.ID
}

// process is one life of a node.
type process struct {
	id          int32
	incarnation metadata.ID
	address     string
	// onlyObserved says that another node declares this process dead.
	onlyObserved bool
}

const (
	dialTimeout = time.Second
	retryPause  = time.Second
	// A port counts as closed when this many consecutive connections were refused.
	failedDials    = 3
	dialPause      = 20 * time.Millisecond
	unreachedPause = 400 * time.Millisecond
	// maxDeclared bounds what is remembered.
	maxDeclared = 1000
)

// Run watches until ctx ends. spawn starts a goroutine that the caller waits for.
func (d *PortWatch) Run(ctx context.Context, spawn func(func())) {
	d.sleep = backoff.Sleep
	d.watched, d.declared = map[process]context.CancelFunc{}, map[metadata.ID]bool{}
	for {
		img, observes := d.Controller.Image(), d.Observes()
		wanted := d.processes(img, observes)
		for p, stop := range d.watched {
			if !wanted[p] {
				stop()
				delete(d.watched, p)
			}
		}
		for p := range wanted {
			if d.watched[p] != nil {
				continue
			}
			watch, stop := context.WithCancel(ctx)
			d.watched[p] = stop
			if p.onlyObserved {
				spawn(func() { d.observe(watch, p) })
			} else {
				spawn(func() { d.watch(watch, p) })
			}
		}
		brokers := img.Brokers()
		err := d.Controller.Await(ctx, func(now *metadata.Image) bool {
			return now.ControllerFence() != img.ControllerFence() || !sameBrokers(now.Brokers(), brokers) || d.Observes() != observes
		})
		if err != nil {
			for _, stop := range d.watched {
				stop()
			}
			return
		}
	}
}

// sameBrokers says whether no broker changed: those that did not are the same.
func sameBrokers(a, b []*metadata.Broker) bool {
	if len(a) != len(b) {
		return false
	}
	for i := range a {
		if a[i] != b[i] {
			return false
		}
	}
	return true
}

// processes are those that this node has to watch.
func (d *PortWatch) processes(img *metadata.Image, observes bool) map[process]bool {
	out := map[process]bool{}
	added := map[int32]bool{d.NodeID: true}
	add := func(p process) {
		if address, ok := d.Address(img, p.id); ok && !added[p.id] {
			p.address = address
			out[p], added[p.id] = true, true
		}
	}
	switch {
	case img.ControllerID() == d.NodeID:
		for _, b := range img.Brokers() {
			if b.Active() {
				add(process{id: b.ID, incarnation: b.Incarnation})
			}
		}
	case d.Candidate && img.ControllerID() >= 0:
		add(process{id: img.ControllerID(), incarnation: img.ControllerIncarnation()})
	}
	for _, b := range img.Brokers() {
		if observes && !b.Fenced {
			add(process{id: b.ID, incarnation: b.Incarnation, onlyObserved: true})
		}
	}
	return out
}

// watch holds a connection to a process, and when it ends looks whether the
// process is still there.
//
// A process that was never reached may have died before it could be, or the way
// to it is closed: it is declared dead after a longer time, and only once. If it
// lives, it comes back and is left alone.
func (d *PortWatch) watch(ctx context.Context, p process) {
	// A process that dies closes its connections one after the other, and its
	// port when it likes: it stays one that was reached.
	reached := false
	for ctx.Err() == nil {
		reached = d.hold(ctx, p) || reached
		if ctx.Err() != nil {
			return
		}
		pause := dialPause
		if !reached {
			if d.isDeclared(p.incarnation) {
				_ = d.sleep(ctx, retryPause)
				continue
			}
			pause = unreachedPause
		}
		if !d.isClosed(ctx, p.address, pause) {
			_ = d.sleep(ctx, dialPause)
			continue
		}
		d.Log.Warn().Int32("node", p.id).Str("address", p.address).Msg("the process is gone; ending its session")
		d.declare(p.incarnation)
		reached = false
		d.Gone(ctx, p.id)
		if err := d.Controller.DeclareDead(ctx, p.id, p.incarnation); err != nil && ctx.Err() == nil {
			d.Log.Warn().Err(err).Int32("node", p.id).Msg("cannot end the session of a dead process; waiting for it to expire")
		}
		// The metadata tells when there is nothing left to watch.
		_ = d.sleep(ctx, retryPause)
	}
}

// observe holds a connection to a process, and declares nothing.
func (d *PortWatch) observe(ctx context.Context, p process) {
	for ctx.Err() == nil {
		d.hold(ctx, p)
		_ = d.sleep(ctx, retryPause)
	}
}

// HasClosedConnections reports whether a lost process has closed its connections, as a killed process or container does. A frozen
// process and a lost machine fall silent instead.
func (d *PortWatch) HasClosedConnections(id int32, incarnation metadata.ID) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	closed, ok := d.closed[id]
	return ok && closed == incarnation
}

func (d *PortWatch) noteClosed(p process) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.closed == nil {
		d.closed = map[int32]metadata.ID{}
	}
	d.closed[p.id] = p.incarnation
}

func (d *PortWatch) noteResponse(p process) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.closed, p.id)
}

func (d *PortWatch) isDeclared(incarnation metadata.ID) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.declared[incarnation]
}

func (d *PortWatch) declare(incarnation metadata.ID) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.declared) >= maxDeclared {
		clear(d.declared)
	}
	d.declared[incarnation] = true
}

// hold connects, sends a request so that the other side knows what kind of connection this is, and returns when the connection has
// ended. It returns false if it could not connect.
func (d *PortWatch) hold(ctx context.Context, p process) bool {
	dialing, cancel := context.WithTimeout(ctx, dialTimeout)
	conn, err := d.Dial(dialing, "tcp", p.address)
	cancel()
	if errors.Is(err, neterr.Refused) {
		d.noteClosed(p)
	}
	if err != nil {
		var unreached *net.OpError
		if !errors.As(err, &unreached) || unreached.Op != "dial" {
			_ = d.sleep(ctx, retryPause) // it is there, and does not want to talk
		}
		return false
	}
	defer func() { _ = conn.Close() }()
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	defer stop()
	format := kmsg.NewRequestFormatter(kmsg.FormatterClientID(clients.SentinelID))
	hello := kmsg.NewPtrApiVersionsRequest()
	if _, err := conn.Write(format.AppendRequest(nil, hello, 0)); err != nil {
		return true
	}
	var buf [512]byte
	responded := false
	for {
		_, err := conn.Read(buf[:])
		if err == nil {
			responded = true
			d.noteResponse(p)
			continue
		}
		// A running broker closes a connection without a response if the address has too many.
		if responded && (errors.Is(err, io.EOF) || errors.Is(err, neterr.Reset)) {
			d.noteClosed(p)
		}
		return true
	}
}

// isClosed reports whether no process listens at an address.
func (d *PortWatch) isClosed(ctx context.Context, address string, pause time.Duration) bool {
	for n := range failedDials {
		if n > 0 && d.sleep(ctx, pause) != nil {
			return false
		}
		dialing, cancel := context.WithTimeout(ctx, dialTimeout)
		conn, err := d.Probe(dialing, "tcp", address)
		cancel()
		if err == nil {
			_ = conn.Close()
			return false
		}
		if !errors.Is(err, neterr.Refused) {
			return false
		}
	}
	return true
}

package node

import (
	"context"
	"net"
	"net/http"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/internal/testutil/memnet"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// simulation is the machine of a test that runs in simulated time. The helpers below use its network and its files, so that the
// same helpers serve the tests on the real clock.
type simulation struct {
	network *memnet.Network
	files   *vfs.Mem
	// realClock is true after inMemoryOnRealClock.
	realClock bool
}

// simulations has the simulation of each running test, by the testing.TB inside its bubble.
var simulations sync.Map

// realFiles is for a test in simulated time that reads or changes a node's files with package os.
var realFiles = vfs.Volatile{FS: vfs.OS{}}

// Simulated and RunSimulated serve the tests in package node_test.
var Simulated, RunSimulated = simulated, runSimulated

// simulated runs a test in simulated time, in parallel with other tests.
func simulated(t *testing.T, test func(*testing.T)) {
	t.Parallel()
	simulatedAlone(t, test)
}

// runSimulated runs a subtest in simulated time. A bubble cannot have subtests, so each subtest gets its own.
func runSimulated(t *testing.T, name string, test func(*testing.T)) {
	t.Run(name, func(t *testing.T) { simulated(t, test) })
}

func simulatedAlone(t *testing.T, test func(*testing.T)) {
	synctest.Test(t, func(t *testing.T) {
		// The nodes' timers keep a bubble busy, so a wait without an end would otherwise last until the timeout of go test.
		limit := time.AfterFunc(20*time.Minute, func() { panic(t.Name() + " still runs after 20 simulated minutes") })
		t.Cleanup(func() { limit.Stop() })
		newSimulation(t)
		test(t)
	})
}

// inMemoryOnRealClock gives a test the network, the files and the store of a simulation, but no bubble. It is for a test in which a
// goroutine waits for a mutex that is held during a write to a hung disk, because the simulated clock would stop there.
func inMemoryOnRealClock(t *testing.T) { newSimulation(t).realClock = true }

func newSimulation(t *testing.T) *simulation {
	s := &simulation{network: memnet.New(), files: vfs.NewMem()}
	simulations.Store(t, s)
	t.Cleanup(func() { simulations.Delete(t) })
	return s
}

// simulationOf returns nil for a test on the operating system's sockets and files.
func simulationOf(t testing.TB) *simulation {
	found, _ := simulations.Load(t)
	s, _ := found.(*simulation)
	return s
}

func (s *simulation) newProcess() *memnet.Host { return s.network.Host("192.0.2.100") }

func networkOf(t testing.TB) Network {
	if s := simulationOf(t); s != nil {
		return s.newProcess()
	}
	return &sockets{}
}

// tryStartNode is Start on the test's machine.
func tryStartNode(t testing.TB, o Options) (*Node, error) {
	if o.Network == nil {
		o.Network = networkOf(t)
	}
	o.ListenHTTP = o.Network.Listen
	if s := simulationOf(t); s != nil && o.FS == nil {
		o.FS = s.files
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	return Start(ctx, o)
}

// newClient returns a client that is closed when the test ends.
func newClient(t testing.TB, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	if s := simulationOf(t); s != nil {
		opts = append([]kgo.Opt{kgo.Dialer(s.newProcess().DialContext)}, opts...)
	}
	c, err := kgo.NewClient(opts...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

// httpTransport keeps no idle connections, whose goroutines would outlive the test.
func httpTransport(t testing.TB) *http.Transport {
	return &http.Transport{DialContext: networkOf(t).DialContext, DisableKeepAlives: true}
}

func httpClient(t testing.TB) *http.Client { return &http.Client{Transport: httpTransport(t)} }

// dialTCP returns a connection that is closed when the test ends.
func dialTCP(t testing.TB, address string) net.Conn {
	t.Helper()
	c, err := networkOf(t).DialContext(t.Context(), "tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// listenTCP listens at a free port until the test ends.
func listenTCP(t testing.TB) net.Listener {
	t.Helper()
	l, err := networkOf(t).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	return l
}

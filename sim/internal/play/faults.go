package main

import (
	"math/rand/v2"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/sim/internal/world"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// fault is something that goes wrong at a machine, or everywhere, for a while.
type fault struct {
	name    string
	service service
	loss    loss
	begin   func(*machine) (end func())
}

// service is what a cluster owes while a fault is the only one.
type service int

const (
	stops                service = iota // nothing
	elsewhere                           // the partitions that other brokers lead take writes
	everywhereIfDegraded                // elsewhere in a cluster that knows no degraded replicas, and otherwise everywhere
	everywhere                          // all replicated partitions take writes
	unnoticed                           // the same, and no broker is fenced
)

// loss is what a fault does to a broker's data. Outside of a disaster, one that loses data comes alone.
type loss int

const (
	losesNothing loss = iota
	losesUnsynced
	losesFiles
)

var (
	clusterCrash = fault{"cluster-crash", stops, losesNothing, crashCluster}
	flapping     = fault{"flapping-leaders", stops, losesNothing, flapLeaders}
	bucketFaults = fault{"bucket-faults", unnoticed, losesNothing, disturbBucket}
	packetLoss   = fault{"packet-loss", stops, losesNothing, losePackets}
)

var faults = []fault{
	{"kill", everywhere, losesNothing, (*machine).kill},
	{"stop", everywhere, losesNothing, func(m *machine) func() { return maintenance()(m) }},
	{"pause", everywhere, losesNothing, pause},
	{"power-cut", everywhere, losesUnsynced, cutPowerOnceOrTwice},
	{"lost-files", everywhere, losesFiles, loseFiles},
	{"cluster-stop", stops, losesNothing, func(m *machine) func() { return m.cluster.stopAll(maintenance()) }},
	{"cluster-stop-and-lost-files", stops, losesFiles, stopClusterAndLoseFiles},
	clusterCrash,
	{"isolation", everywhere, losesNothing, func(m *machine) func() { return m.s.separate(m.host, m.s.network.Hosts()...) }},
	{"cut-from-brokers", everywhereIfDegraded, losesNothing, cutFromBrokers},
	flapping,
	{"cut-from-store", stops, losesNothing, func(m *machine) func() { return m.s.separate(m.host, m.cluster.store.Host) }},
	{"one-way-cut", stops, losesNothing, cutOneWay},
	{"slow-network", stops, losesNothing, func(m *machine) func() { return slowDown(&m.host.Latency, time.Second) }},
	packetLoss,
	bucketFaults,
	{"reset-connections", unnoticed, losesNothing, resetConnections},
	{"store-outage", everywhere, losesNothing, func(m *machine) func() { return m.s.separate(m.cluster.store.Host, m.s.network.Hosts()...) }},
	{"store-errors", stops, losesNothing, failStoreCalls},
	{"early-lease-expiry", unnoticed, losesNothing, func(m *machine) func() { m.cluster.store.ExpireLeases(); return func() {} }},
	{"slow-disk", stops, losesNothing, func(m *machine) func() { return slowDown(&m.disk.Latency, 500*time.Millisecond) }},
	{"hung-disk", everywhereIfDegraded, losesNothing, hangDisk},
	{"full-disk", everywhereIfDegraded, losesNothing, fillDisk},
	{"shared-storage", stops, losesNothing, degradeSeveralDisks},
	{"false-alarms", everywhere, losesNothing, raiseFalseAlarms},
	{"disk-errors", elsewhere, losesNothing, breakDisk},
	{"no-descriptors", stops, losesNothing, exhaustDescriptors},
}

func inTurn(steps ...func()) func() {
	return func() {
		for _, step := range steps {
			step()
		}
	}
}

// maintenance stops machines, and may do the same to the files of each.
func maintenance() func(*machine) (restart func()) {
	changes := shuffled(handiwork)[:pick(0, 1, 2)]
	return func(m *machine) func() {
		restart, orderly := m.stop()
		if orderly {
			for _, change := range changes {
				m.tamper(change)
			}
			m.mayTakeSnapshot()
		}
		return restart
	}
}

func pause(m *machine) func() {
	if m.life == nil {
		return func() {}
	}
	return m.life.process.Pause()
}

func loseFiles(m *machine) func() {
	restart, _ := m.stop()
	m.suffer(pick(mishaps...))
	return inTurn(restart, m.mayStartTwice)
}

// mayStartTwice sometimes stops or kills a node in the middle of its start, and starts it again.
func (m *machine) mayStartTwice() {
	if oneIn(2) {
		world.Sleep(rand.N(10*m.disk.Latency + 10*m.s.Latency))
		m.s.tracef("FAULT %v starts twice", m)
		pick((*machine).kill, stopNode, stopNode)(m)()
	}
}

func stopNode(m *machine) func() {
	restart, _ := m.stop()
	return restart
}

// stopAll stops one node after the other. They start again in any order, well within a session.
func (c *cluster) stopAll(stop func(*machine) func()) func() {
	var restarts []func()
	for _, m := range shuffled(c.machines) {
		restarts = append(restarts, stop(m), func() { world.Sleep(world.UpTo(time.Second)) })
		world.Sleep(world.UpTo(3 * time.Second))
	}
	return inTurn(shuffled(restarts)...)
}

func stopClusterAndLoseFiles(m *machine) func() {
	restart := m.cluster.stopAll(func(stopped *machine) func() {
		if stopped == m {
			return inTurn(stopNode(m), m.mayStartTwice)
		}
		return stopNode(stopped)
	})
	m.suffer(pick(mishaps...))
	return restart
}

// crashCluster ends all nodes at once. Mostly they lose power, if that must lose nothing or in a disaster.
func crashCluster(at *machine) func() {
	all := at.cluster.machines
	if at.s.bearsPowerCuts() && !oneIn(4) || at.cluster.disaster != nil && oneIn(2) {
		at.s.count("power cuts of all nodes with %s", at.s.syncing())
		return inTurn(endTogether(all, cutPower), func() { mayLosePowerAgain(all...) })
	}
	return endTogether(all, (*machine).kill)
}

func endTogether(machines []*machine, end func(*machine) func()) (restart func()) {
	var restarts []func()
	for _, m := range machines {
		restarts = append(restarts, end(m))
	}
	return inTurn(restarts...)
}

func (s *simulation) separate(host *world.Host, others ...*world.Host) func() {
	one := []*world.Host{host}
	return inTurn(s.network.Cut(one, others), s.network.Cut(others, one))
}

func cutFromBrokers(m *machine) func() {
	var others []*world.Host
	for _, other := range some(m.cluster.brokers()) {
		others = append(others, other.host)
	}
	return m.s.separate(m.host, others...)
}

func cutOneWay(m *machine) func() {
	sides := shuffled([][]*world.Host{{m.host}, some(m.s.network.Hosts())})
	return m.s.network.Cut(sides[0], sides[1])
}

func slowDown(latency *time.Duration, most time.Duration) func() {
	extra := rand.N(most)
	*latency += extra
	return func() { *latency -= extra }
}

// losePackets lasts long enough for the clients and the operators to meet its delays.
func losePackets(m *machine) func() {
	network, stall := &m.s.network, &world.Stall{OneIn: pick(4, 10), Most: pick(200*time.Millisecond, time.Second)}
	network.Stalls = append(network.Stalls, stall)
	world.Sleep(10 * time.Second)
	return func() {
		network.Stalls = slices.DeleteFunc(network.Stalls, func(s *world.Stall) bool { return s == stall })
	}
}

// failStoreCalls is an etcd that keeps electing leaders.
func failStoreCalls(m *machine) func() {
	store := m.cluster.store
	store.Failures = append(store.Failures, pick(metadata.ErrUnavailable, metadata.ErrLeaderChanged))
	return func() { store.Failures = store.Failures[1:] }
}

func resetConnections(m *machine) func() {
	for range pick(1, 10) {
		m.host.ResetConnections()
		world.Sleep(world.UpTo(time.Second))
	}
	return func() {}
}

func hangDisk(m *machine) func() {
	dir, over := pick(m.s.LogDirs...), make(chan struct{})
	lift := m.disk.Inject(func(op vfs.Op) *vfs.Fault {
		if !strings.HasPrefix(op.Name, dir) {
			return nil
		}
		return &vfs.Fault{Until: over}
	})
	return inTurn(lift, func() { close(over) })
}

// degradeSeveralDisks hangs or fills the disks of several brokers, one after the other, so that degraded replicas meet in an ISR.
func degradeSeveralDisks(m *machine) func() {
	var ends []func()
	all := shuffled(m.cluster.brokers())
	kinds := some([]fault{{"hung-disk", stops, losesNothing, hangDisk}, {"full-disk", stops, losesNothing, fillDisk}})
	for _, b := range all[:pick(2, len(all))] {
		ends = append(ends, m.s.begin(pick(kinds...), b))
		world.Sleep(world.UpTo(5 * time.Second))
	}
	return inTurn(ends...)
}

// breakDisk fails some or all operations in a log directory. That stays offline until the operator restarts the node.
func breakDisk(m *machine) func() {
	dir, rarity, cause := pick(m.s.LogDirs...), pick(1, 20), pick(syscall.EIO, syscall.ENOSPC)
	like := pick(vfs.Losses...)
	lift := m.disk.Inject(func(op vfs.Op) *vfs.Fault {
		takesSpace := op.Kind == vfs.OpWrite || op.Kind == vfs.OpCreate || op.Kind == vfs.OpReserve
		if m.life == nil || !strings.HasPrefix(op.Name, dir) || cause == syscall.ENOSPC && !takesSpace || !oneIn(rarity) {
			return nil
		}
		m.life.broken, m.hadDiskErrors = true, true
		// Release 0.9 trusts the page cache. COMPAT(0.9)
		return &vfs.Fault{Err: cause, Short: rand.N(60), LosesWrites: formerRelease == nil, Like: like}
	})
	return func() {
		lift()
		restart, _ := m.stop()
		restart()
	}
}

// exhaustDescriptors is a flood of connections. They go with the process, so the next one starts with free descriptors.
func exhaustDescriptors(m *machine) func() {
	if !m.serves() {
		return func() {}
	}
	flooded := m.life
	m.hadDiskErrors = true
	return m.disk.Inject(func(op vfs.Op) *vfs.Fault {
		if opens := op.Kind == vfs.OpOpen || op.Kind == vfs.OpCreate || op.Kind == vfs.OpList || op.Kind == vfs.OpSyncDir; !opens || m.life != flooded {
			return nil
		}
		return &vfs.Fault{Err: syscall.EMFILE}
	})
}

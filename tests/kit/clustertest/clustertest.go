// Package clustertest runs a cluster of unchanged nodes in simulated time, with the product's default timeouts. The network, the
// disks and the metadata store are in memory. Begin with [Run]. design/testing.md has an example.
//
//	clustertest.go  the cluster: its options, and how its nodes start, stop and fail
//	node.go         a running node and its parts; standalone nodes
//	topics.go       CreateTopic, Produce, Read and AwaitISR
//	machine.go      connections, Kafka clients and HTTP clients; admin.go does what gregor's commands do
//	coordinator.go  single requests to a group's coordinator
//	writer.go       a producer that writes all the time, and the search for its records
//	security.go     settings and nodes with TLS and SASL
//	metrics.go      the metrics of a node
//	await.go        waiting for a condition; log.go waits for log lines
package clustertest

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/node"
	"github.com/gregor-broker/gregor/storage/remote"
	"github.com/gregor-broker/gregor/storage/vfs"
	"github.com/gregor-broker/gregor/tests/kit/flakystore"
	"github.com/gregor-broker/gregor/tests/kit/memnet"
	"github.com/gregor-broker/gregor/tests/kit/netstore"
)

const (
	// LogDir is the log directory of each node, on the node's own disk.
	LogDir = "/logs"
	// ClientIP is the address of the machine on which all clients run.
	ClientIP = "192.0.2.200"
	// patience is the time after which a start, a stop or a request fails the test.
	patience = time.Minute
)

// IP is the address of a node's machine.
func IP(id int32) string { return fmt.Sprint("192.0.2.", id) }

// Options describe a cluster.
type Options struct {
	// Nodes is how many nodes run at the beginning, with ids from 1.
	Nodes int32
	// Voters, unless it is 0, gives the nodes the settings of a production cluster: nodes 1 to Voters are also controllers and have a
	// controller listener, and the other nodes are only brokers. With 0, each node has both roles and metadata.store=memory.
	Voters int32
	// SeparateRoles takes the broker role from the voters. Only the brokers know their listener, which is named INTERNAL.
	SeparateRoles bool
	// Settings are lines such as "min.insync.replicas=2", for all nodes.
	Settings []string
	// Bucket becomes remote.storage.url, unless it is nil. The nodes reach it with the latency and the failures of flakystore.
	Bucket remote.Store
	// RealClock is for a test in which a goroutine waits for a mutex that is held during a write to a hung disk. The simulated clock
	// would stop there.
	RealClock bool
	// Date is the simulated time at which Run begins. The zero value stands for the beginning of the year 2000.
	Date time.Time
}

// Cluster is a set of nodes that ends with the test.
type Cluster struct {
	// Machine is the clients' machine.
	Machine
	Network *memnet.Network
	Store   *netstore.Store
	// Settings apply to the nodes that start from now on, and NodeSettings to single nodes.
	Settings     []string
	NodeSettings map[int32][]string
	// Adjust, unless it is nil, changes the options of the nodes that start from now on, such as their clock.
	Adjust func(id int32, o *node.Options)

	options Options
	log     logLines
	disks   map[int32]*disk

	mu      sync.Mutex
	running map[int32]*Node
}

// disk is what a node keeps over a restart.
type disk struct {
	files  *vfs.Mem
	faulty *vfs.Faulty
}

func newDisk(files *vfs.Mem) *disk { return &disk{files, vfs.NewFaulty(files, nil)} }

// Run runs a test on a new cluster in simulated time, in parallel with other tests. The function's t belongs to the bubble of
// testing/synctest. Afterwards, the nodes that still run must shut down without an error.
func Run(t *testing.T, o Options, test func(t *testing.T, c *Cluster)) {
	t.Parallel()
	run := func(t *testing.T) {
		<-time.After(time.Until(o.Date))
		// The nodes' timers keep a bubble busy, so a wait without an end would otherwise last until the timeout of go test.
		limit := time.AfterFunc(20*time.Minute, func() { panic(t.Name() + " still runs after 20 minutes on its clock") })
		t.Cleanup(func() { limit.Stop() })
		c := New(t, o)
		t.Cleanup(c.StopAll)
		test(t, c)
	}
	if o.RealClock {
		run(t)
		return
	}
	synctest.Test(t, run)
}

// RunCase is Run for a subtest. A bubble cannot have subtests, so each case of a table gets its own cluster.
func RunCase(t *testing.T, name string, o Options, test func(t *testing.T, c *Cluster)) {
	t.Run(name, func(t *testing.T) { Run(t, o, test) })
}

// buckets makes the names of buckets unique in the process.
var buckets atomic.Int64

// New starts a cluster inside a bubble, such as a second cluster for a restore. Its nodes are killed when the test ends.
func New(t testing.TB, o Options) *Cluster {
	t.Helper()
	c := &Cluster{
		Network: memnet.New(), Store: netstore.New(), Settings: slices.Clone(o.Settings), NodeSettings: map[int32][]string{},
		options: o, disks: map[int32]*disk{}, running: map[int32]*Node{},
	}
	c.Machine = Machine{t, c.Network.Host(ClientIP)}
	if o.Bucket != nil {
		url, withdraw := remote.Publish(fmt.Sprint("clustertest-", buckets.Add(1)), flakystore.New(t, o.Bucket))
		t.Cleanup(withdraw)
		c.Settings = append(c.Settings, "remote.storage.url="+url)
	}
	t.Cleanup(func() {
		for _, id := range c.Running() {
			c.Kill(id)
		}
		c.check(c.Store.Close())
	})
	var voters []int32
	for id := range min(o.Nodes, o.Voters) {
		voters = append(voters, id+1)
	}
	c.StartTogether(voters)
	for id := o.Voters; id < o.Nodes; id++ {
		c.Start(id + 1)
	}
	c.AwaitBrokers(len(c.brokers()))
	return c
}

// OnThisMachine returns an empty cluster on the real clock and the operating system's sockets and files, for tests of etcd and TLS.
// Its nodes start with Launch or StandaloneWith. It has neither Network nor Store, and cannot kill a node.
func OnThisMachine(t testing.TB) *Cluster {
	c := &Cluster{Machine: Machine{t, &sockets{}}, NodeSettings: map[int32][]string{}, running: map[int32]*Node{}}
	t.Cleanup(c.StopAll)
	return c
}

// Values builds a configuration from lines such as "node.id=1". Of two lines with the same key, the later one counts.
func Values(t testing.TB, lines ...string) *config.Values {
	t.Helper()
	source := config.Source{Name: "test.properties"}
	for i, line := range lines {
		key, value, _ := strings.Cut(line, "=")
		source.Lines = append(source.Lines, config.Line{Key: key, Value: value, Line: i + 1})
	}
	values, _, err := config.Build(source)
	if err != nil {
		t.Fatal(err)
	}
	return values
}

// Config returns a node's configuration, with more settings for this node only.
func (c *Cluster) Config(id int32, settings ...string) *config.Values {
	c.t.Helper()
	lines := []string{
		fmt.Sprint("node.id=", id), "log.dirs=" + LogDir, "http.address=" + IP(id) + ":9644", "schema.registry.address=" + IP(id) + ":8081",
	}
	if c.options.RealClock {
		// On a busy machine the whole test process pauses for seconds, and its brokers would then doubt their leadership.
		lines = append(lines, "failure.detector.timeout.ms=5000")
	}
	return Values(c.t, slices.Concat(lines, c.options.roles(id), c.Settings, c.NodeSettings[id], settings)...)
}

// roles returns the settings of a node's roles and listeners.
func (o Options) roles(id int32) []string {
	var voters []string
	for voter := range o.Voters {
		voters = append(voters, fmt.Sprintf("%d@%s:9093", voter+1, IP(voter+1)))
	}
	quorum := "controller.quorum.voters=" + strings.Join(voters, ",")
	broker, controller := "PLAINTEXT://"+IP(id)+":9092", "CONTROLLER://"+IP(id)+":9093"
	switch {
	case o.Voters == 0:
		return []string{"metadata.store=memory", "listeners=" + broker}
	case id <= o.Voters && o.SeparateRoles:
		return []string{quorum, "process.roles=controller", "listeners=" + controller}
	case id <= o.Voters:
		return []string{quorum, "process.roles=broker,controller", "listeners=" + broker + "," + controller}
	case o.SeparateRoles:
		return []string{
			quorum, "process.roles=broker", "listeners=INTERNAL://" + IP(id) + ":9092", "inter.broker.listener.name=INTERNAL",
			"listener.security.protocol.map=INTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT",
		}
	}
	return []string{quorum, "process.roles=broker", "listeners=" + broker}
}

// Disk returns a node's file system, also before the node's first start. Kill replaces it.
func (c *Cluster) Disk(id int32) *vfs.Faulty {
	if c.disks[id] == nil {
		c.SetDisk(id, vfs.NewMem())
	}
	return c.disks[id].faulty
}

// SetDisk gives a node other files for its next start.
func (c *Cluster) SetDisk(id int32, files *vfs.Mem) { c.disks[id] = newDisk(files) }

// Start starts a node, with more settings for this start only. A node that ran before keeps its disk and its addresses.
func (c *Cluster) Start(id int32, settings ...string) *Node {
	c.t.Helper()
	c.StartTogether([]int32{id}, settings...)
	return c.Node(id)
}

// StartTogether starts nodes at the same time. After a restore, the start of each broker waits for the other brokers.
func (c *Cluster) StartTogether(ids []int32, settings ...string) {
	c.t.Helper()
	options := make([]node.Options, len(ids))
	for i, id := range ids {
		host := c.Network.Host(IP(id))
		options[i] = node.Options{
			Config: c.Config(id, settings...), Store: c.Store.Connect(host), Shared: true, FS: c.Disk(id), Network: host, Log: c.Logger(id),
		}
		if c.Adjust != nil {
			c.Adjust(id, &options[i])
		}
	}
	c.check(c.Launch(options...))
}

// Launch starts nodes with the given options at the same time, and returns when each node serves or has failed.
func (c *Cluster) Launch(options ...node.Options) error {
	errs := make([]error, len(options))
	var starting sync.WaitGroup
	for i, o := range options {
		starting.Go(func() {
			n, err := c.TryStart(o)
			if errs[i] = err; err == nil {
				c.mu.Lock()
				defer c.mu.Unlock()
				c.running[n.ID()] = n
			}
		})
	}
	starting.Wait()
	return errors.Join(errs...)
}

// TakeDisk gives a node the disk that the node with the same id has in another cluster. Neither node may run.
func (c *Cluster) TakeDisk(id int32, from *Cluster) { c.disks[id] = from.disks[id] }

// Stop shuts a node down in order, as SIGTERM does.
func (c *Cluster) Stop(id int32) {
	c.t.Helper()
	c.Remove(id).Stop()
}

// StopAll stops the nodes in descending order, so that the voters stop last.
func (c *Cluster) StopAll() {
	c.t.Helper()
	for _, id := range slices.Backward(c.Running()) {
		c.Stop(id)
	}
}

// Remove takes a running node off the cluster's list, for a test that closes the node itself.
func (c *Cluster) Remove(id int32) *Node {
	c.mu.Lock()
	defer c.mu.Unlock()
	n := c.running[id]
	delete(c.running, id)
	return n
}

// Kill ends a node as SIGKILL does: its connections close, its lease remains, and its disk keeps what was written so far.
// Release a disk that hangs first.
func (c *Cluster) Kill(id int32) { c.kill(id, (*vfs.Mem).KillClone) }

// CutPower ends all nodes at once. Each disk keeps a random part of what was not synced, and the metadata store keeps everything.
func (c *Cluster) CutPower(seed uint64) {
	for _, n := range c.Nodes() {
		n.process.Close()
	}
	for _, id := range c.Running() {
		c.kill(id, func(files *vfs.Mem) *vfs.Mem { return files.CrashClone(seed<<8 + uint64(id)) })
	}
}

func (c *Cluster) kill(id int32, survives func(*vfs.Mem) *vfs.Mem) {
	n := c.Remove(id)
	n.process.Close()
	c.SetDisk(id, survives(c.disks[id].files))
	ended, cancel := context.WithCancel(context.Background())
	cancel()
	_ = n.Close(ended) // only ends the goroutines, which no longer reach the network, the store or the disk
}

// Unplug cuts a node off from the other nodes, the clients and the metadata store.
func (c *Cluster) Unplug(id int32) (heal func()) { return c.Network.Unplug(IP(id)) }

// Node returns a node, or nil if the node does not run.
func (c *Cluster) Node(id int32) *Node { return c.Nodes()[id] }

// Nodes returns the running nodes by their ids.
func (c *Cluster) Nodes() map[int32]*Node {
	c.mu.Lock()
	defer c.mu.Unlock()
	return maps.Clone(c.running)
}

// brokers returns the running nodes with the broker role, in the order of their ids.
func (c *Cluster) brokers() (brokers []*Node) {
	for _, id := range c.Running() {
		if n := c.Node(id); n.Partitions != nil {
			brokers = append(brokers, n)
		}
	}
	return brokers
}

// Running returns the ids of the running nodes in ascending order.
func (c *Cluster) Running() []int32 { return slices.Sorted(maps.Keys(c.Nodes())) }

// Image returns the metadata that is in the store now. The nodes may not have applied it yet.
func (c *Cluster) Image() *metadata.Image {
	c.t.Helper()
	kvs, revision, err := c.Store.Get(context.Background(), "")
	c.check(err)
	img, err := metadata.FromKVs(kvs, revision)
	c.check(err)
	return img
}

// RealFiles is for a test in simulated time that reads or changes a node's files with package os.
var RealFiles = vfs.Volatile{FS: vfs.OS{}}

package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/compat-tests/harness"
)

// clusterNodes are in a cluster: three brokers that are controllers too, with
// three replicas of everything, of which two have to be in sync.
const clusterNodes = 3

// cluster is a cluster of one of the brokers, in which node i has the id i+1.
type cluster struct {
	name  string
	dir   string
	nodes []*harness.Broker
	// cl is for asking and ordering, not for what is measured.
	cl *kgo.Client
	// http is where each node of gregor serves profiles and metrics.
	http     []string
	profiler *profiler
	// proxy is between the brokers of distantClusters. warm tells that a distant or encrypted cluster has been warmed up.
	proxy delayProxy
	warm  bool
	// dialTLS connects to each node of encryptedClusters.
	dialTLS []func() (net.Conn, error)
}

// rotations are lists of replicas in which each node comes first once.
var rotations = [][]int32{{1, 2, 3}, {2, 3, 1}, {3, 1, 2}}

// startClusters starts a cluster of each broker, unless they run already.
func (b *bench) startClusters(setups ...func(*cluster) error) error {
	for _, name := range names(b.brokers())[len(b.clusters):] {
		c, err := b.tools.newCluster(name, b.dir, setups...)
		if err != nil {
			return fmt.Errorf("cluster of %s: %w", name, err)
		}
		b.clusters = append(b.clusters, c)
	}
	return nil
}

func (b *bench) stopClusters() {
	for _, c := range b.clusters {
		c.stop()
	}
	b.clusters = nil
}

// newCluster starts a cluster on both CPUs, with its data below dir. The setups run before the nodes start.
func (t tools) newCluster(name, dir string, setups ...func(*cluster) error) (*cluster, error) {
	dir, err := os.MkdirTemp(dir, "cluster-")
	if err != nil {
		return nil, err
	}
	c := &cluster{name: name, dir: dir, http: make([]string, clusterNodes)}
	err = onAnyCPU(func() error {
		if err := c.prepare(t.of(name)); err != nil {
			return err
		}
		for _, setup := range setups {
			if err := setup(c); err != nil {
				return err
			}
		}
		return harness.StartAll(c.nodes)
	})
	if err == nil {
		c.cl, err = kgo.NewClient(kgo.SeedBrokers(c.addrs()...), kgo.MetadataMinAge(100*time.Millisecond))
	}
	if err != nil {
		c.stop()
		return nil, err
	}
	return c, nil
}

func (c *cluster) prepare(t tools) (err error) {
	if c.name == "kafka" {
		c.nodes, err = harness.NewClusterOn("", kafkaJVM, c.dir, clusterNodes, common...)
		return err
	}
	c.profiler = t.profiler
	if c.nodes, err = harness.NewClusterOn(t.gregor, nil, c.dir, clusterNodes, slices.Concat(common, t.settings)...); err != nil {
		return err
	}
	for i, node := range c.nodes {
		if c.http[i], err = t.httpAddress(); err == nil {
			err = node.Configure("http.address=" + c.http[i])
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (c *cluster) useProxy() error {
	return forEach(0, len(c.nodes), 1, func(i int) error { return c.proxy.interpose(c.nodes[i]) })
}

func (c *cluster) addrs() []string {
	var out []string
	for _, n := range c.nodes {
		out = append(out, n.Addr)
	}
	return out
}

func (c *cluster) stop() {
	c.profiler.wait()
	if c.cl != nil {
		c.cl.Close()
	}
	for _, n := range c.nodes {
		n.Kill()
	}
	c.proxy.close()
	_ = os.RemoveAll(c.dir)
}

// subject is the cluster as a client sees it that talks to its first node
// alone.
func (c *cluster) subject() *subject {
	return &subject{name: c.name, addr: c.nodes[0].Addr, pid: c.nodes[0].Pid(), broker: c.nodes[0], nodes: c.nodes, http: c.http[0], profiler: c.profiler}
}

func withTimeout() (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.Background(), time.Minute)
}

// createTopic creates a topic with the given replicas of each partition, the
// leader first, and waits until all are in sync.
func (c *cluster) createTopic(name string, replicas [][]int32, configs ...string) error {
	ctx, cancel := withTimeout()
	defer cancel()
	if err := harness.CreateAssigned(ctx, c.cl, name, replicas, configs...); err != nil {
		return fmt.Errorf("%s: %w", c.name, err)
	}
	if err := c.awaitPartitions(name, inSync); err != nil {
		return err
	}
	ctx, cancel = withTimeout()
	defer cancel()
	for { // the metadata names leaders a moment before they have taken over
		ok, err := c.leads(ctx, name, replicas)
		if err != nil || ok {
			return err
		}
		time.Sleep(10 * time.Millisecond)
	}
}

// leads tells whether the first replica of each partition leads it.
func (c *cluster) leads(ctx context.Context, topic string, replicas [][]int32) (bool, error) {
	if ctx.Err() != nil {
		return false, fmt.Errorf("%s: topic %s has no leaders", c.name, topic)
	}
	for i, r := range replicas {
		s := &subject{name: c.name, addr: c.nodes[r[0]-1].Addr}
		if ok, err := s.leadsPartition(topic, int32(i)); err != nil || !ok {
			return false, err
		}
	}
	return true, nil
}

// inSync: all replicas are.
func inSync(p kmsg.MetadataResponseTopicPartition) bool {
	return p.ErrorCode == 0 && len(p.ISR) == len(p.Replicas)
}

// preferred: the first replica leads, too.
func preferred(p kmsg.MetadataResponseTopicPartition) bool {
	return inSync(p) && p.Leader == p.Replicas[0]
}

// awaitPartitions waits until all nodes say of all partitions of a topic what is
// wanted.
func (c *cluster) awaitPartitions(topic string, ok func(kmsg.MetadataResponseTopicPartition) bool) error {
	deadline := time.Now().Add(2 * time.Minute)
	for !c.allPartitions(topic, ok) {
		if time.Now().After(deadline) {
			return fmt.Errorf("%s: the partitions of %s do not become what they should", c.name, topic)
		}
		time.Sleep(20 * time.Millisecond)
	}
	return nil
}

// allPartitions tells whether all nodes now say of all partitions of a topic what is wanted.
func (c *cluster) allPartitions(topic string, ok func(kmsg.MetadataResponseTopicPartition) bool) bool {
	for _, n := range c.nodes {
		ps, err := (&subject{name: c.name, addr: n.Addr}).partitions(topic)
		if err != nil || len(ps) == 0 || slices.ContainsFunc(ps, func(p kmsg.MetadataResponseTopicPartition) bool { return !ok(p) }) {
			return false
		}
	}
	return true
}

// awaitRecovery waits until the first replicas lead all partitions of a topic and the quorum has
// a leader, which it returns. Elections can fail for a while after a fault, so it repeats them.
// It polls, because the protocol tells a client of no change of leaders.
func (c *cluster) awaitRecovery(topic string, partitions int32) (controller int32, err error) {
	for deadline := time.Now().Add(2 * time.Minute); time.Now().Before(deadline); time.Sleep(retryPause) {
		if err = c.electPreferred(topic, partitions); err != nil || !c.allPartitions(topic, preferred) {
			continue
		}
		if controller, err = c.controller(); err == nil && controller > 0 {
			return controller, nil
		}
	}
	return -1, errors.Join(fmt.Errorf("%s: the cluster does not recover", c.name), err)
}

// partitions are a topic's partitions as one broker knows them.
func (s *subject) partitions(topic string) ([]kmsg.MetadataResponseTopicPartition, error) {
	req := kmsg.NewPtrMetadataRequest()
	req.Version = 8
	t := kmsg.NewMetadataRequestTopic()
	t.Topic = &topic
	req.Topics = append(req.Topics, t)
	resp, err := s.do(req)
	if err != nil {
		return nil, err
	}
	if ts := resp.(*kmsg.MetadataResponse).Topics; len(ts) == 1 {
		return ts[0].Partitions, nil
	}
	return nil, errors.New("no such topic")
}

// electPreferred asks the controller to give all partitions of a topic back to their first replicas.
func (c *cluster) electPreferred(topic string, partitions int32) error {
	if err := c.awaitPartitions(topic, inSync); err != nil {
		return err
	}
	ctx, cancel := withTimeout()
	defer cancel()
	req := kmsg.NewPtrElectLeadersRequest()
	req.TimeoutMillis = 30_000
	t := kmsg.NewElectLeadersRequestTopic()
	t.Topic = topic
	for p := range partitions {
		t.Partitions = append(t.Partitions, p)
	}
	req.Topics = append(req.Topics, t)
	resp, err := req.RequestWith(ctx, c.cl)
	if err != nil {
		return err
	}
	return failed("ElectLeaders", resp.ErrorCode)
}

// controller is the node that leads the quorum.
func (c *cluster) controller() (int32, error) {
	ctx, cancel := withTimeout()
	defer cancel()
	req := kmsg.NewPtrDescribeQuorumRequest()
	t := kmsg.NewDescribeQuorumRequestTopic()
	t.Topic = "__cluster_metadata"
	t.Partitions = append(t.Partitions, kmsg.NewDescribeQuorumRequestTopicPartition())
	req.Topics = append(req.Topics, t)
	resp, err := req.RequestWith(ctx, c.cl)
	if err != nil {
		return -1, err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return -1, errors.New("DescribeQuorum: no quorum")
	}
	return resp.Topics[0].Partitions[0].LeaderID, nil
}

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
	harness.Cluster
	name string
	dir  string
	// cl is for asking and ordering, not for what is measured.
	cl *kgo.Client
	// http is where each node of gregor serves profiles and metrics.
	http     []string
	profiler *profiler
	// proxy is between the brokers of distantClusters. warm tells that an earlier scenario has warmed the cluster up.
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
		return harness.StartAll(c.Nodes)
	})
	if err == nil {
		c.cl, err = kgo.NewClient(kgo.SeedBrokers(c.Addrs()...), kgo.MetadataMinAge(100*time.Millisecond))
	}
	if err != nil {
		c.stop()
		return nil, err
	}
	return c, nil
}

func (c *cluster) prepare(t tools) (err error) {
	layout := harness.Layout{Brokers: harness.Here(clusterNodes)}
	if c.name == "kafka" {
		c.Cluster, err = harness.NewClusterOf("", kafkaJVM, c.dir, layout, common...)
		return err
	}
	c.profiler = t.profiler
	if c.Cluster, err = harness.NewClusterOf(t.gregor, nil, c.dir, layout, slices.Concat(common, t.mode(), t.settings)...); err != nil {
		return err
	}
	for i, node := range c.Nodes {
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
	return forEach(0, len(c.Nodes), 1, func(i int) error { return c.proxy.interpose(c.Nodes[i]) })
}

func (c *cluster) stop() {
	c.profiler.wait()
	if c.cl != nil {
		c.cl.Close()
	}
	c.Kill()
	c.proxy.close()
	_ = os.RemoveAll(c.dir)
}

// subject is the cluster as a client sees it that talks to its first node
// alone.
func (c *cluster) subject() *subject {
	return &subject{name: c.name, addr: c.Nodes[0].Addr, pid: c.Nodes[0].Pid(), broker: c.Nodes[0], nodes: c.Nodes, http: c.http[0], profiler: c.profiler}
}

func withTimeout() (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.Background(), time.Minute)
}

// createTopic creates a topic with the given replicas of each partition, the
// leader first, and waits until all are in sync.
func (c *cluster) createTopic(name string, replicas [][]int32, configs ...string) error {
	if err := c.CreateTopic(context.Background(), harness.Topic{Name: name, Assignment: replicas, Configs: configs}); err != nil {
		return fmt.Errorf("%s: %w", c.name, err)
	}
	return c.AwaitPartitions(context.Background(), harness.Preferred, name)
}

// awaitRecovery waits until the first replicas lead all partitions of a topic and the quorum has
// a leader, which it returns. Elections can fail for a while after a fault, so it repeats them.
func (c *cluster) awaitRecovery(topic string, partitions int32) (controller int32, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	if err := harness.Until(ctx, retryPause, func() error {
		err := c.electPreferred(topic, partitions)
		for _, broker := range c.cl.SeedBrokers() {
			if err == nil {
				_, err = harness.CheckPartitions(ctx, broker, harness.Preferred, topic)
			}
		}
		if err == nil {
			controller, err = c.Controller(ctx)
		}
		return err
	}); err != nil {
		return -1, fmt.Errorf("%s: the cluster does not recover: %w", c.name, err)
	}
	return controller, nil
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
	if err := c.AwaitISR(context.Background(), topic); err != nil {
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

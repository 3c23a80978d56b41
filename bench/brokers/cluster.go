package brokers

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

	"github.com/gregor-broker/gregor/bench/delayproxy"
	"github.com/gregor-broker/gregor/bench/machine"
	"github.com/gregor-broker/gregor/compat-tests/harness"
)

// ClusterNodes are in a cluster: three brokers that are controllers too, with
// three replicas of everything, of which two have to be in sync.
const ClusterNodes = 3

// Cluster is a cluster of one of the brokers, in which node i has the id i+1.
type Cluster struct {
	harness.Cluster
	Name string
	dir  string
	// Cl is for asking and ordering, not for what is measured.
	Cl *kgo.Client
	// HTTP is where each node of gregor serves profiles and metrics.
	HTTP     []string
	profiler *Profiler
	// Proxy is between the brokers of DistantClusters. Warm tells that an earlier scenario has warmed the cluster up.
	Proxy delayproxy.Proxy
	Warm  bool
	// DialTLS connects to each node of EncryptedClusters.
	DialTLS []func() (net.Conn, error)
}

// Rotations are lists of replicas in which each node comes first once.
var Rotations = [][]int32{{1, 2, 3}, {2, 3, 1}, {3, 1, 2}}

func (c *Cluster) prepare(t Tools) (err error) {
	layout := harness.Layout{Brokers: harness.Here(ClusterNodes)}
	if c.Name == "kafka" {
		c.Cluster, err = harness.NewClusterOf("", KafkaJVM, c.dir, layout, Common...)
		return err
	}
	c.profiler = t.Profiler
	if c.Cluster, err = harness.NewClusterOf(t.Gregor, nil, c.dir, layout, slices.Concat(Common, t.Mode(), t.Settings)...); err != nil {
		return err
	}
	for i, node := range c.Nodes {
		if c.HTTP[i], err = t.httpAddress(); err == nil {
			err = node.Configure("http.address=" + c.HTTP[i])
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (c *Cluster) UseProxy() error {
	return machine.ForEach(0, len(c.Nodes), 1, func(i int) error { return c.Proxy.Interpose(c.Nodes[i]) })
}

func (c *Cluster) Stop() {
	c.profiler.Wait()
	if c.Cl != nil {
		c.Cl.Close()
	}
	c.Kill()
	c.Proxy.Close()
	_ = os.RemoveAll(c.dir)
}

// Subject is the cluster as a client sees it that talks to its first node
// alone.
func (c *Cluster) Subject() *Subject {
	return &Subject{Name: c.Name, Addr: c.Nodes[0].Addr, PID: c.Nodes[0].Pid(), Broker: c.Nodes[0], Nodes: c.Nodes, HTTP: c.HTTP[0], Profiler: c.profiler}
}

func WithTimeout() (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.Background(), time.Minute)
}

// CreateTopic creates a topic with the given replicas of each partition, the
// leader first, and waits until all are in sync.
func (c *Cluster) CreateTopic(name string, replicas [][]int32, configs ...string) error {
	if err := c.Cluster.CreateTopic(context.Background(), harness.Topic{Name: name, Assignment: replicas, Configs: configs}); err != nil {
		return fmt.Errorf("%s: %w", c.Name, err)
	}
	return c.AwaitPartitions(context.Background(), harness.Preferred, name)
}

// AwaitRecovery waits until the first replicas lead all partitions of a topic and the quorum has
// a leader, which it returns. Elections can fail for a while after a fault, so it repeats them.
func (c *Cluster) AwaitRecovery(topic string, partitions int32) (controller int32, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	if err := harness.Until(ctx, RetryPause, func() error {
		err := c.electPreferred(topic, partitions)
		for _, broker := range c.Cl.SeedBrokers() {
			if err == nil {
				_, err = harness.CheckPartitions(ctx, broker, harness.Preferred, topic)
			}
		}
		if err == nil {
			controller, err = c.Controller(ctx)
		}
		return err
	}); err != nil {
		return -1, fmt.Errorf("%s: the cluster does not recover: %w", c.Name, err)
	}
	return controller, nil
}

// Partitions are a topic's partitions as one broker knows them.
func (s *Subject) Partitions(topic string) ([]kmsg.MetadataResponseTopicPartition, error) {
	req := kmsg.NewPtrMetadataRequest()
	req.Version = 8
	t := kmsg.NewMetadataRequestTopic()
	t.Topic = &topic
	req.Topics = append(req.Topics, t)
	resp, err := s.Do(req)
	if err != nil {
		return nil, err
	}
	if ts := resp.(*kmsg.MetadataResponse).Topics; len(ts) == 1 {
		return ts[0].Partitions, nil
	}
	return nil, errors.New("no such topic")
}

// electPreferred asks the controller to give all partitions of a topic back to their first replicas.
func (c *Cluster) electPreferred(topic string, partitions int32) error {
	if err := c.AwaitISR(context.Background(), topic); err != nil {
		return err
	}
	ctx, cancel := WithTimeout()
	defer cancel()
	req := kmsg.NewPtrElectLeadersRequest()
	req.TimeoutMillis = 30_000
	t := kmsg.NewElectLeadersRequestTopic()
	t.Topic = topic
	for p := range partitions {
		t.Partitions = append(t.Partitions, p)
	}
	req.Topics = append(req.Topics, t)
	resp, err := req.RequestWith(ctx, c.Cl)
	if err != nil {
		return err
	}
	return Failed("ElectLeaders", resp.ErrorCode)
}

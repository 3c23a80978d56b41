package brokers

import (
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/bench/machine"
	"github.com/gregor-broker/gregor/compat-tests/harness"
	"github.com/gregor-broker/gregor/compat-tests/wire"
)

// largeTopicLimit is when the creation or the removal of thousands of partitions counts as hanging.
const largeTopicLimit = 2 * time.Minute

// SmallIndexes returns a topic setting whose indexes suffice for twice the bytes of a partition, so that a full index causes no roll.
// Kafka maps sparse index files, and the first entry in each makes the kernel read ahead. With 10 MiB each, that can stall Kafka for seconds.
func SmallIndexes(partitionBytes int64) string {
	const entryBytes, interval, least, usual = 12, 4096, 4096, 10 << 20
	return fmt.Sprint("segment.index.bytes=", min(least+2*entryBytes*partitionBytes/interval, usual))
}

// CreateLargeTopic is CreateTopic for thousands of partitions on a single broker. Frequent requests about them would delay their creation.
func (s *Subject) CreateLargeTopic(t harness.Topic) error {
	resp, err := s.Do(t.Request())
	if err != nil {
		return err
	}
	if err := Failed(s.Name+": create "+t.Name, resp.(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode); err != nil {
		return err
	}
	return awaitTopic(s.Name+" to create "+t.Name, func() (bool, error) {
		// Kafka creates the directories first, and looking at them costs it nothing.
		if dirs, err := partitionDirs(s.Broker, t.Name); err != nil || s.Name == "kafka" && dirs < int(t.Partitions) {
			return false, err
		}
		return s.Leads(t.Name, t.Partitions)
	})
}

// AwaitRemoval returns when a broker has removed the files of a deleted topic.
func AwaitRemoval(node *harness.Broker, topic string) error {
	return awaitTopic(node.Name+" to remove "+topic, func() (bool, error) {
		dirs, err := partitionDirs(node, topic)
		return dirs == 0, err
	})
}

// partitionDirs also counts the directories that are renamed for their removal.
func partitionDirs(node *harness.Broker, topic string) (int, error) {
	dirs, err := filepath.Glob(filepath.Join(node.DataDir, topic+"-*"))
	return len(dirs), err
}

func awaitTopic(what string, done func() (bool, error)) error {
	began := time.Now()
	return machine.Await(what, func() (bool, error) {
		if time.Since(began) > largeTopicLimit {
			return false, fmt.Errorf("waited %s for %s", largeTopicLimit, what)
		}
		return done()
	})
}

const (
	ManyPerTopic = 100 // partitions
	// manyPerRequest is how many topics one request creates or describes.
	manyPerRequest = 20
	ManyLimit      = 3 * time.Minute
)

// CreateMany creates topics, and waits until all brokers know all replicas to be in sync.
func (c *Cluster) CreateMany(topics []string) error {
	conn, err := wire.Dial(c.Nodes[0].Addr)
	if err != nil {
		return err
	}
	defer conn.Close()
	conn.Timeout = ManyLimit
	for some := range slices.Chunk(topics, manyPerRequest) {
		req := kmsg.NewPtrCreateTopicsRequest()
		req.Version, req.TimeoutMillis = 7, int32(ManyLimit.Milliseconds())
		for _, name := range some {
			req.Topics = append(req.Topics, kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: ManyPerTopic, ReplicationFactor: ClusterNodes})
		}
		resp, err := conn.Do(req)
		if err != nil {
			return err
		}
		for _, t := range resp.(*kmsg.CreateTopicsResponse).Topics {
			if err := Failed("create "+t.Topic, t.ErrorCode); err != nil {
				return err
			}
		}
	}
	for _, node := range c.Nodes {
		if err := AwaitTopics(node.Addr, topics, harness.InSync); err != nil {
			return err
		}
	}
	return nil
}

// AwaitTopics returns when a broker has said of each partition what is wanted. It asks for a few
// topics at a time, because polling all metadata would take the CPU from the failover.
func AwaitTopics(addr string, topics []string, ok func(harness.Partition) bool) error {
	conn, err := wire.Dial(addr)
	if err != nil {
		return err
	}
	defer conn.Close()
	conn.Timeout = ManyLimit
	pending := func(t kmsg.MetadataResponseTopic) bool {
		return t.ErrorCode != 0 || slices.ContainsFunc(t.Partitions, func(p harness.Partition) bool { return !ok(p) })
	}
	deadline := time.Now().Add(ManyLimit)
	for some := range slices.Chunk(topics, manyPerRequest) {
		req := &kmsg.MetadataRequest{Version: 8}
		for _, name := range some {
			req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name})
		}
		for ; ; time.Sleep(40 * time.Millisecond) {
			resp, err := conn.Do(req)
			if err != nil {
				return err
			}
			if !slices.ContainsFunc(resp.(*kmsg.MetadataResponse).Topics, pending) {
				break
			}
			if time.Now().After(deadline) {
				return fmt.Errorf("the partitions of %v do not reach the expected state within %s", some, ManyLimit)
			}
		}
	}
	return nil
}

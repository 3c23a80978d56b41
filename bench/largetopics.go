package main

import (
	"fmt"
	"path/filepath"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/compat-tests/harness"
)

// largeTopicLimit is when the creation or the removal of thousands of partitions counts as hanging.
const largeTopicLimit = 2 * time.Minute

// smallIndexes returns a topic setting whose indexes suffice for twice the bytes of a partition, so that a full index causes no roll.
// Kafka maps sparse index files, and the first entry in each makes the kernel read ahead. With 10 MiB each, that can stall Kafka for seconds.
func smallIndexes(partitionBytes int64) string {
	const entryBytes, interval, least, usual = 12, 4096, 4096, 10 << 20
	return fmt.Sprint("segment.index.bytes=", min(least+2*entryBytes*partitionBytes/interval, usual))
}

// createLargeTopic is createTopic for thousands of partitions on a single broker. Frequent requests about them would delay their creation.
func (s *subject) createLargeTopic(t harness.Topic) error {
	resp, err := s.do(t.Request())
	if err != nil {
		return err
	}
	if err := failed(s.name+": create "+t.Name, resp.(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode); err != nil {
		return err
	}
	return awaitTopic(s.name+" to create "+t.Name, func() (bool, error) {
		// Kafka creates the directories first, and looking at them costs it nothing.
		if dirs, err := partitionDirs(s.broker, t.Name); err != nil || s.name == "kafka" && dirs < int(t.Partitions) {
			return false, err
		}
		return s.leads(t.Name, t.Partitions)
	})
}

// awaitRemoval returns when a broker has removed the files of a deleted topic.
func awaitRemoval(node *harness.Broker, topic string) error {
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
	return await(what, func() (bool, error) {
		if time.Since(began) > largeTopicLimit {
			return false, fmt.Errorf("waited %s for %s", largeTopicLimit, what)
		}
		return done()
	})
}

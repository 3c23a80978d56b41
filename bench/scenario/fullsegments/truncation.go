package fullsegments

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/bench/brokers"
	"github.com/gregor-broker/gregor/bench/clients"
	"github.com/gregor-broker/gregor/bench/machine"
	"github.com/gregor-broker/gregor/bench/suite"
)

// errNoTruncation means that the controller has fenced the frozen follower, and elected the follower with the longer log.
var errNoTruncation = errors.New("the follower had nothing to truncate")

// FollowerTruncation measures a failover in which a follower is a few batches ahead of the new leader.
func FollowerTruncation(b *suite.Bench) error {
	b.Logf("scenario 31.4: a follower truncates a half-full segment")
	rows := [][]string{{"", "read by the follower, MB", "ms from the election until acks=all succeeds"}}
	for _, name := range suite.Names(b.Brokers()) {
		read, waited, err := truncateOnce(b, name)
		for retries := 5; retries > 0 && errors.Is(err, errNoTruncation); retries-- {
			b.Logf("  %s: %v; trying again", name, err)
			read, waited, err = truncateOnce(b, name)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		rows = append(rows, figures(name, "%.1f", read, waited.Seconds()*1e3))
	}
	b.Report.Section(fmt.Sprintf("31.4 A follower truncates a few batches of an active segment of %d MiB", b.Full.Segment/2/machine.Megabyte), rows...)
	b.Report.Note("An idempotent producer has just written the segment, which is still in the page cache. One follower is frozen while the other " +
		"copies a few more batches. Then the leader is killed, and the follower that was frozen becomes the leader.")
	return nil
}

func truncateOnce(b *suite.Bench, name string) (megabytes float64, waited time.Duration, err error) {
	c, err := b.Tools.NewCluster(name, b.Dir)
	if err != nil {
		return 0, 0, err
	}
	defer c.Stop()
	controller, err := c.Controller(context.Background())
	if err != nil {
		return 0, 0, err
	}
	replicas := brokers.Rotations[controller%brokers.ClusterNodes] // the controller comes last, so it is neither killed nor frozen
	leader, successor, ahead := nodeOf(c, replicas[0]), nodeOf(c, replicas[1]), nodeOf(c, replicas[2])
	if err := c.CreateTopic(fullTopic, [][]int32{replicas}, b.Full.TopicConfig()); err != nil {
		return 0, 0, err
	}
	f, err := fillEvenly(leader, 1, b.Full.Segment/2)
	if err != nil {
		return 0, 0, err
	}
	successor.Pause()
	if err := appendUncommitted(f, leader, ahead); err != nil {
		return 0, 0, err
	}
	megabytes, err = megabytesRead(ahead.PID, func() (err error) {
		leader.Broker.Kill()
		successor.Resume()
		waited, err = firstWriteAfter(successor, leader)
		return err
	})
	if err == nil && firstSegmentBytes(ahead) >= firstSegmentBytes(leader) {
		err = errNoTruncation
	}
	return megabytes, waited, err
}

// nodeOf is one broker of the cluster.
func nodeOf(c *brokers.Cluster, id int32) *brokers.Subject {
	n := c.Nodes[id-1]
	return &brokers.Subject{Name: c.Name, Addr: n.Addr, PID: n.Pid(), Broker: n}
}

func firstSegmentBytes(s *brokers.Subject) int64 {
	return brokers.DiskSize(filepath.Join(fullPartitionDir(s, 0), fmt.Sprintf("%020d.log", 0)))
}

// appendUncommitted writes a few batches one by one, and waits only until one follower has each batch. The fetch that a frozen
// follower has left at the leader gets only the first batch.
func appendUncommitted(f clients.Filled, leader, follower *brokers.Subject) error {
	p := &clients.Producer{L: f.Load, ID: fillingProducer, Seq: []int32{int32(f.End)}}
	return machine.ForEach(1, 5, 1, func(n int) error {
		c, err := clients.DialRaw(leader.Addr) // Kafka reads no further request from a connection whose request waits
		if err != nil {
			return err
		}
		defer c.Close()
		p.Stamp(&f.Frames[0])
		if err := c.Write(f.Frames[0].Bytes); err != nil {
			return err
		}
		return machine.Await("the follower's copy", func() (bool, error) { return firstSegmentBytes(follower) >= f.Bytes+int64(n*f.BatchBytes), nil })
	})
}

// firstWriteAfter waits until s has replaced a leader, and returns how long a write with acks=all takes from then on.
func firstWriteAfter(s *brokers.Subject, former *brokers.Subject) (time.Duration, error) {
	leader := -1
	err := machine.Await("the election", func() (bool, error) {
		partitions, err := s.Partitions(fullTopic)
		if len(partitions) > 0 {
			leader = int(partitions[0].Leader)
		}
		return leader > 0 && leader != former.Broker.ID, err
	})
	if err != nil {
		return 0, err
	}
	if leader != s.Broker.ID {
		return 0, errNoTruncation
	}
	c, err := clients.DialRaw(s.Addr)
	if err != nil {
		return 0, err
	}
	defer c.Close()
	began := time.Now()
	err = machine.Await("an acknowledgement", func() (bool, error) {
		if err := c.ProduceKeys(fullTopic, 0, 1, 1, began); !kerr.IsRetriable(err) {
			return true, err
		}
		return false, nil
	})
	return time.Since(began), err
}

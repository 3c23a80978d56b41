package coordinators

import (
	"fmt"
	"time"

	"github.com/gregor-broker/gregor/bench/brokers"
	"github.com/gregor-broker/gregor/bench/clients"
	"github.com/gregor-broker/gregor/bench/machine"
	"github.com/gregor-broker/gregor/bench/stats"
	"github.com/gregor-broker/gregor/bench/suite"
)

// newCommitters makes the groups: every member joins on a connection of its own,
// as the broker answers only when the group has formed.
func newCommitters(b *suite.Bench, s *brokers.Subject, topic string, groups int) (*clients.Committers, error) {
	if err := s.CreateTopic(topic, clients.CommitPartitions); err != nil {
		return nil, err
	}
	if err := s.AwaitCoordinator(brokers.GroupCoordinator, "commit"); err != nil {
		return nil, err
	}
	c := &clients.Committers{S: s, Frames: make([][]byte, groups)}
	next := make(chan int, groups)
	for i := range groups {
		next <- i
	}
	close(next)
	err := machine.Parallel(clients.Joiners, func() error {
		for i := range next {
			m, err := clients.NewMember(s, fmt.Sprintf("commit-%d", i), topic, clients.CommitPartitions)
			if err != nil {
				return err
			}
			_, err = m.Join()
			_ = m.C.Close()
			if err != nil {
				return err
			}
			c.Frames[i] = clients.Encode(m.CommitRequest(), int32(i))
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return c, c.Dial(clients.DialRaw)
}

// Commits measures offset commits of many groups: each once a second, and as
// many as the broker takes.
func Commits(b *suite.Bench) error {
	b.Logf("scenario 10.1: %d groups commit", b.Groups)
	const topic = "committed"
	all := map[string]*clients.Committers{}
	for _, s := range b.Brokers() {
		c, err := newCommitters(b, s, topic, b.Groups)
		if err != nil {
			return fmt.Errorf("%s: %w", s.Name, err)
		}
		defer s.DeleteTopic(topic) //nolint:errcheck // the broker ends soon
		defer c.Close()
		all[s.Name] = c
	}
	echo, err := all["gregor"].Echo(b.Floor)
	if err != nil {
		return err
	}
	defer echo.Close()
	all["floor"] = echo
	if err := b.WarmUp(b.Kafka, b.Warmup*3/4, func() error { return all["kafka"].Flood(b.FloodCommits / 4) }); err != nil {
		return err
	}
	paced, flooded := map[string]*stats.Latencies{}, map[string]*stats.Floods{}
	for _, s := range b.Subjects() {
		paced[s.Name], flooded[s.Name] = &stats.Latencies{}, &stats.Floods{}
	}
	for range b.SlowReps() {
		for _, s := range b.Subjects() {
			if err := commitOnce(b, all[s.Name], paced[s.Name], flooded[s.Name]); err != nil {
				return fmt.Errorf("%s: %w", s.Name, err)
			}
		}
	}
	b.Report.Latencies(fmt.Sprintf("10.1 Offset commits of %d groups, each once a second (open loop, %d partitions a commit, %d connections), microseconds; median second",
		b.Groups, clients.CommitPartitions, clients.CommitConnections), suite.Names(b.Subjects()), paced)
	b.Report.Floods(fmt.Sprintf("10.1 Offset commits of %d groups as fast as the answers come (%d connections, %d in flight on each)",
		b.Groups, clients.CommitConnections, clients.CommitWindow), "commit", suite.Names(b.Subjects()), flooded)
	return nil
}

func commitOnce(b *suite.Bench, c *clients.Committers, paced *stats.Latencies, flooded *stats.Floods) error {
	defer b.Alone(c.S)()
	time.Sleep(b.Waits.Resumed)
	if err := c.AwaitGroups(); err != nil {
		return err
	}
	if err := c.Flood(b.FloodCommits / 10); err != nil {
		return err
	}
	m, err := c.S.Timed(int64(b.FloodCommits), func() error { return c.Flood(b.FloodCommits) })
	if err != nil {
		return err
	}
	flooded.Add(m)
	q, err := c.S.Pace(func() ([]time.Duration, error) {
		return clients.OpenLoop(b.Groups, b.LatencyTime, len(c.Conns), c.Send, c.Receive)
	})
	if err != nil {
		return err
	}
	paced.Add(q, b.Groups)
	b.Logf("  %-8s paced: %5.1f us CPU each, flood: %6.0f commits/s, %5.1f us CPU each", c.S.Name, q.CPU, m.PerSecond(), m.CPUEach())
	return nil
}

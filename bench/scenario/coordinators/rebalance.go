package coordinators

import (
	"fmt"
	"time"

	"github.com/gregor-broker/gregor/bench/brokers"
	"github.com/gregor-broker/gregor/bench/clients"
	"github.com/gregor-broker/gregor/bench/report"
	"github.com/gregor-broker/gregor/bench/stats"
	"github.com/gregor-broker/gregor/bench/suite"
)

// rebalancePartitions of the topic that the group consumes, two for each of its
// members.
func rebalancePartitions(b *suite.Bench) int32 { return int32(2 * b.Members) }

// rebalances is what one group cost, repetition by repetition.
type rebalances struct {
	joinWall, joinCPU []float64 // seconds
	moreWall, moreCPU []float64
	beatCPU           []float64 // microseconds each
	stolen            float64
}

// Rebalance measures how long a large group takes until all its members have
// their partitions: as they all come at once, and as one more comes.
func Rebalance(b *suite.Bench) error {
	const topic = "rebalanced"
	for _, s := range b.Brokers() {
		if err := s.CreateTopic(topic, rebalancePartitions(b)); err != nil {
			return err
		}
		defer s.DeleteTopic(topic) //nolint:errcheck // the broker ends soon
		if err := s.AwaitCoordinator(brokers.GroupCoordinator, "rebalance"); err != nil {
			return err
		}
	}
	for _, consume := range []bool{false, true} {
		name := "classic protocol"
		if consume {
			name = "consumer protocol (KIP-848)"
		}
		b.Logf("scenario 10.2: a group of %d members, %s", b.Members, name)
		rows := map[string]*rebalances{}
		for rep := range 2 {
			for _, s := range b.Brokers() {
				if rep == 0 && s != b.Kafka {
					continue // the first one warms the JVM up
				}
				r := rows[s.Name]
				if r == nil {
					r = &rebalances{}
				}
				if err := rebalanceOnce(b, s, topic, consume, r); err != nil {
					return fmt.Errorf("%s, %s: %w", name, s.Name, err)
				}
				n := len(r.joinWall) - 1
				b.Logf("  %-8s all join: %5.2f s, %.3f CPU-s; one more: %5.2f s, %.3f CPU-s; %.0f us CPU per heartbeat",
					s.Name, r.joinWall[n], r.joinCPU[n], r.moreWall[n], r.moreCPU[n], r.beatCPU[n])
				if rep > 0 {
					rows[s.Name] = r
				}
			}
		}
		reportRebalances(b.Report, fmt.Sprintf("10.2 One group of %d members, %s", b.Members, name), suite.Names(b.Brokers()), rows)
		if kafka := rows["kafka"]; kafka != nil {
			b.Report.Aim("start of a group against Kafka, "+name, stats.SpreadOf(rows["gregor"].joinCPU).Median/stats.SpreadOf(kafka.joinCPU).Median, 0.7)
		}
	}
	return nil
}

func rebalanceOnce(b *suite.Bench, s *brokers.Subject, topic string, consume bool, out *rebalances) (err error) {
	b.Topics++
	group := fmt.Sprintf("rebalance-%d", b.Topics)
	if err := awaitGroup(s, group); err != nil {
		return err
	}
	c := clients.NewCrowd(consume)
	defer func() {
		if leaveErr := c.Leave(); err == nil {
			err = leaveErr
		}
	}()
	var members []*clients.Member
	for i := range b.Members + 1 {
		m, err := clients.NewMember(s, group, topic, rebalancePartitions(b))
		if err != nil {
			return err
		}
		if consume {
			m.ID = clients.UUID(i + 1)
		}
		members = append(members, m)
	}
	first, last := members[:b.Members], members[b.Members]
	time.Sleep(b.Waits.Settle)
	join, err := s.Timed(0, func() error {
		for _, m := range first {
			c.Add(m)
		}
		return c.Await(rebalancePartitions(b))
	})
	if err != nil {
		return err
	}
	before := c.Beats()
	rest, err := s.Timed(0, func() error {
		time.Sleep(b.Waits.StableGroup)
		return nil
	})
	if err != nil {
		return err
	}
	beats := c.Beats() - before
	more, err := s.Timed(0, func() error {
		c.Add(last)
		return c.Await(rebalancePartitions(b))
	})
	if err != nil {
		return err
	}
	out.joinWall, out.joinCPU = append(out.joinWall, join.Wall.Seconds()), append(out.joinCPU, join.CPU.Seconds())
	out.moreWall, out.moreCPU = append(out.moreWall, more.Wall.Seconds()), append(out.moreCPU, more.CPU.Seconds())
	out.beatCPU = append(out.beatCPU, rest.CPU.Seconds()*1e6/float64(max(beats, 1)))
	out.stolen = max(out.stolen, join.Stolen, rest.Stolen, more.Stolen)
	return nil
}

func reportRebalances(r *report.Report, title string, order []string, rows map[string]*rebalances) {
	fmt.Fprintf(&r.Body, "\n## %s\n\n| | all join: s until stable | broker CPU-s | of Kafka | one more joins: s until stable | broker CPU-s | of Kafka | at rest: broker CPU per heartbeat, microseconds | of Kafka | stolen at most |\n|---|---|---|---|---|---|---|---|---|---|\n", title)
	for _, name := range order {
		x := rows[name]
		fmt.Fprintf(&r.Body, "| %s | %s | %s | %s | %s | %s | %s | %s | %s | %.1f%% |\n", name,
			stats.SpreadOf(x.joinWall).Format("%.2f"), stats.SpreadOf(x.joinCPU).Format("%.3f"), report.MedianRatio(name, x.joinCPU, report.Kafkas(rows, func(x *rebalances) []float64 { return x.joinCPU })),
			stats.SpreadOf(x.moreWall).Format("%.2f"), stats.SpreadOf(x.moreCPU).Format("%.3f"), report.MedianRatio(name, x.moreCPU, report.Kafkas(rows, func(x *rebalances) []float64 { return x.moreCPU })),
			stats.SpreadOf(x.beatCPU).Format("%.1f"), report.MedianRatio(name, x.beatCPU, report.Kafkas(rows, func(x *rebalances) []float64 { return x.beatCPU })), 100*x.stolen)
	}
}

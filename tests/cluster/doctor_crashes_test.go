package cluster

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// runUntilKilled runs a member on one machine for ten seconds, in which the member commits some records.
func (c doctorCluster) runUntilKilled(address string, records int, opts ...kgo.Opt) {
	c.t.Helper()
	machine := c.Network.Host(address)
	member := c.member("billing-app", append(opts, kgo.Dialer(machine.DialContext))...)
	c.consume(member, records)
	pass(10 * time.Second)
	machine.Close()
	pass(time.Second)
}

func (c doctorCluster) findsNo(check string) {
	c.t.Helper()
	if report := c.report(); strings.Contains(report, check) {
		c.t.Errorf("the report has %s:\n%s", check, report)
	}
}

func TestApplicationKeepsCrashing(t *testing.T) {
	for name, opts := range quickCases(map[string][]kgo.Opt{
		"classic":  nil,
		"consumer": {kgo.ServerSideBalancer()},
		"static":   {kgo.ServerSideBalancer(), kgo.InstanceID("one")},
	}, "classic") {
		t.Run(name, func(t *testing.T) {
			withDoctor(t, doctorNodes(1), func(t *testing.T, c doctorCluster) {
				c.CreateTopic("orders", 1, 1)
				c.produce(c.Client(), "orders", 10)
				for range 3 {
					c.runUntilKilled("192.0.2.70", 1, opts...)
					c.findsNo("group-crashing")
				}
				c.runUntilKilled("192.0.2.70", 1, opts...)
				c.finds("^warning group-crashing: Group billing has an application that keeps crashing: billing-app at 192.0.2.70 .* 3 times .*gregor group describe billing")
				c.findsNo("group-poison-record")
				c.findsNo("group-rebalancing")
			})
		})
	}
}

func TestPoisonRecord(t *testing.T) {
	for name, opts := range quickCases(map[string][]kgo.Opt{"classic": nil, "consumer": {kgo.ServerSideBalancer()}}, "consumer") {
		t.Run(name, func(t *testing.T) {
			withDoctor(t, doctorNodes(1), func(t *testing.T, c doctorCluster) {
				c.CreateTopic("orders", 1, 1)
				c.produce(c.Client(), "orders", 5)
				c.runUntilKilled("192.0.2.70", 2, opts...)
				c.runUntilKilled("192.0.2.70", 0, opts...)
				pass(45 * time.Second) // the next pod has another address, so the session ends first
				c.runUntilKilled("192.0.2.71", 0, opts...)
				c.findsNo("group-poison-record")
				c.finds("^warning group-poison-record: Group billing has a probable poison record at offset 2 of orders-0 . 3 owners " +
					".*gregor consume -p 0 --from 2 -n 10 -o json orders.*--group billing --topic orders:0 --reset-offsets --to-offset 3 --execute")
				c.consume(c.member("repaired", opts...), 1)
				c.findsNo("group-poison-record")
			})
		})
	}
}

// A classic static member ends in the same way in each deployment, and an application that commits rarely stays at one offset.
func TestRestartsOfAClassicStaticMemberAreNoPoisonRecord(t *testing.T) {
	withDoctor(t, doctorNodes(1), func(t *testing.T, c doctorCluster) {
		c.CreateTopic("orders", 1, 1)
		c.produce(c.Client(), "orders", 5)
		for _, records := range []int{2, 0, 0, 0} {
			c.runUntilKilled("192.0.2.70", records, kgo.InstanceID("pod"))
		}
		c.finds("group-rebalancing")
		c.findsNo("group-poison-record")
	})
}

func TestSeveralSuspectsGetNoCommandThatSkipsARecord(t *testing.T) {
	withDoctor(t, doctorNodes(1), func(t *testing.T, c doctorCluster) {
		c.CreateTopic("orders", 2, 1)
		producer := c.Client(kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
		c.produce(producer, "orders", 4)
		c.runUntilKilled("192.0.2.70", 4)
		c.produce(producer, "orders", 4)
		for range 4 {
			c.runUntilKilled("192.0.2.70", 0)
		}
		c.finds("group-poison-record: Group billing has a probable poison record in one of 2 partitions .* 2 of orders-0.* 2 of orders-1" +
			".*--topic TOPIC:PARTITION --reset-offsets --to-offset NEXT_OFFSET")
	})
}

func TestCrashesBeforeTheRecordArrived(t *testing.T) {
	withDoctor(t, doctorNodes(1), func(t *testing.T, c doctorCluster) {
		c.CreateTopic("orders", 1, 1)
		c.produce(c.Client(), "orders", 1)
		for _, records := range []int{1, 0, 0, 0} {
			c.runUntilKilled("192.0.2.70", records)
		}
		c.produce(c.Client(), "orders", 1)
		pass(time.Second)
		c.finds("^warning group-crashing")
		c.findsNo("group-poison-record")
	})
}

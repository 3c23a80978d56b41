package main

import (
	"time"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/sim/internal/world"
)

// flapLeaders cuts all brokers off from each other, for less time than a follower may lag. Meanwhile a partition gets one leader
// after the other, and most take writes. So the replicas end with leader epochs that the others have never seen.
func flapLeaders(m *machine) (end func()) {
	s, c := m.s, m.cluster
	var hosts []*world.Host
	var heal []func()
	for _, b := range c.brokers() {
		heal, hosts = append(heal, s.separate(b.host, hosts...)), append(hosts, b.host)
	}
	if among := s.partitions(plain); c == s.cluster && !s.followed() && len(among) > 0 {
		writer := &producer{client: s.newClient("flapper"), version: produceByID, id: -1}
		if controller := c.image().ControllerID(); controller > 0 && int(controller) <= s.Brokers {
			writer.bootstrap = controller // no other broker can forward its requests
		}
		for _, p := range some(among) {
			go s.work(writer.client, func() { writer.flap(p) })
		}
	}
	world.Sleep(replicaLag / 2)
	return inTurn(heal...)
}

// flap goes on until its first error at most.
func (p *producer) flap(to *partition) {
	h, t := p.cluster().historyOf(metadata.PartitionID{Topic: to.topic.id, Partition: to.index})
	for range pick(2, 4, 8) {
		if h == nil || p.cluster().stateOf(h).Reassigning() {
			return
		}
		for range pick(0, 1, 2, 5) {
			if p.writeUnreplicated(h, to) != nil {
				return
			}
		}
		order := p.cluster().stateOf(h).Replicas
		if p.assign(t, to.index, shuffled(order)) != nil || p.electPreferred() != nil {
			return
		}
		world.Sleep(100*time.Millisecond + 4*p.s.Latency)
	}
}

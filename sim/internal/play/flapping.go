package main

import (
	"fmt"
	"slices"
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
			if oneIn(2) {
				straggler := s.newProducer(fmt.Sprint("straggler-", p))
				straggler.bootstrap = writer.bootstrap
				go s.work(straggler.client, func() { straggler.straggle(p) })
			}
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

// straggle sends a new producer's first batches to a leader that cannot replicate them. It sends one more on the same connection
// when that broker has truncated its log and leads again.
func (p *producer) straggle(to *partition) {
	p.beforeLast = func() {
		first := p.leaders[to].broker
		world.Sleep(replicaLag)
		h, t := p.cluster().historyOf(metadata.PartitionID{Topic: to.topic.id, Partition: to.index})
		if h == nil || p.cluster().stateOf(h).Reassigning() {
			return
		}
		order := p.cluster().stateOf(h).Replicas
		if i := slices.Index(order, first); i >= 0 && p.assign(t, to.index, slices.Concat(order[i:], order[:i])) == nil && p.electPreferred() == nil {
			world.Sleep(time.Second)
		}
	}
	defer time.AfterFunc(replicaLag/2, func() { p.bootstrap = 0 }).Stop()
	p.writeIdempotently([]*partition{to})
}

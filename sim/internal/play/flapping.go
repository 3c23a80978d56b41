package main

import (
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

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
		flapped := some(among)
		for _, p := range among {
			if slices.Contains(flapped, p) && !oneIn(3) {
				go s.work(writer.client, func() { writer.flap(p) })
			} else {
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
			if !p.leaveUncommitted(h, to) {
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

// leaveUncommitted has the leader append a batch, and does not wait for the followers. It reports whether the leader has the batch.
func (p *producer) leaveUncommitted(h *history, to *partition) bool {
	state := p.cluster().stateOf(h)
	if state == nil || state.Leader == metadata.NoLeader {
		return false
	}
	b := p.drawBatch(to)
	req := p.request(acksAll, b)
	req.TimeoutMillis = 1
	resp, err := ask[*kmsg.ProduceResponse](p.client, state.Leader, req)
	if err == nil {
		err = p.take(b, resp, acksAll, nil)
	}
	return err == nil || isAny(err, kerr.RequestTimedOut)
}

// straggle sends a new producer's first batches to a leader that cannot replicate them. It sends one more on the same connection
// when that broker has truncated its log and leads again.
func (p *producer) straggle(to *partition) {
	p.beforeLast = func() {
		first := p.leaders[to].broker
		world.Sleep(4 * p.s.Latency)
		p.prefer(to, func(id int32) bool { return id != first })
		for attempt := 0; attempt < 30; attempt++ {
			if world.Sleep(time.Second); attempt > 7 && p.prefer(to, func(id int32) bool { return id == first }) {
				return
			}
		}
	}
	defer time.AfterFunc(replicaLag/2, func() { p.bootstrap = 0 }).Stop()
	p.writeIdempotently([]*partition{to})
}

// prefer has a chosen replica elected if it is in the ISR, and reports whether such a replica leads already.
func (c *client) prefer(to *partition, chosen func(id int32) bool) (leads bool) {
	h, t := c.cluster().historyOf(metadata.PartitionID{Topic: to.topic.id, Partition: to.index})
	if h == nil || c.cluster().stateOf(h).Reassigning() {
		return false
	}
	state := c.cluster().stateOf(h)
	i := slices.IndexFunc(state.Replicas, func(id int32) bool { return chosen(id) && slices.Contains(state.ISR, id) })
	if !chosen(state.Leader) && i >= 0 && c.assign(t, to.index, slices.Concat(state.Replicas[i:], state.Replicas[:i])) == nil {
		_ = c.electPreferred() // the caller sees the result
	}
	return chosen(state.Leader)
}

package main

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/sim/internal/world"
)

// maxForwardedBurst is how many requests a writer of the side topic may have in flight.
const maxForwardedBurst = 5

// sideForwarding is the part of the side topic that writes through the follower, without idempotence and without retries.
type sideForwarding struct {
	movedWriter *client
	// lastingWriter has a request timeout that outlasts an election at the source.
	lastingWriter *client
	// committed has each record that a leader of the mirror has committed, also if the record was truncated later.
	committed map[numberAt]bool
	// bursts has the acknowledged records of each series of requests that were in flight together.
	bursts [][]int
}

type numberAt struct {
	number int
	offset int64
}

func newSideForwarding(follower *cluster) sideForwarding {
	f := sideForwarding{
		movedWriter: follower.newClient("side-moved-writer"), lastingWriter: follower.newClient("side-lasting-writer"), committed: map[numberAt]bool{},
	}
	f.lastingWriter.timeout = 2 * time.Minute
	return f
}

// noteMirrorCommit ignores the high watermarks of all replicas but the leaders of the side topic's mirror.
func (m *machine) noteMirrorCommit(r *watchedReplica, mark int64) {
	link := m.s.migration
	if link == nil || !m.s.Link.Forward || m.cluster != link.follower || r.id.Topic != link.side.id || *r.leader != m.id {
		return
	}
	// Unlike storedLog, replicaFiles also finds the batches of a segment that is being rolled.
	h := &history{id: r.id, name: fmt.Sprint(sideName, "-", r.id.Partition), files: map[int32]*replicaFiles{}}
	for _, name := range h.filesAt(m).segments() {
		for b := range protocol.Batches(m.readFile(name)) {
			if b.BaseOffset() >= mark {
				break
			}
			link.side.committed[numberAt{numberOf(b), b.BaseOffset()}] = true
		}
	}
}

// writeThroughFollower makes one attempt with some new records.
func (t *sideTopic) writeThroughFollower(writer *client, index, count int) error {
	mirror := t.follower.image().TopicByID(t.id)
	if mirror == nil || index >= len(mirror.Partitions) || mirror.Partitions[index].Leader < 0 {
		return kerr.LeaderNotAvailable
	}
	acknowledged, err := t.writeAt(writer, mirror.Partitions[index].Leader, index, count)
	for _, number := range acknowledged {
		t.s.count("forwarded records of the side topic")
		if offset := t.sent[number].offset; !t.committed[numberAt{number, offset}] {
			t.s.failf("F8 forwarding: record %d was acknowledged at offset %d of %s-%d, and the mirror has not committed it", number, offset, sideName, index)
		}
	}
	if len(acknowledged) > 1 {
		t.bursts = append(t.bursts, acknowledged)
	}
	return err
}

// forwardSteadily keeps batches in flight, so that some of them meet an unclean election at the source.
func (t *sideTopic) forwardSteadily(index int) (stop func()) {
	var writers sync.WaitGroup
	stopped := !t.s.Link.Forward
	for range 2 {
		writers.Go(func() {
			for until := time.Now().Add(20 * time.Second); !stopped && time.Now().Before(until); {
				_ = t.writeThroughFollower(t.movedWriter, index, 1) // it may be written or not
				world.Sleep(time.Millisecond + rand.N(100*time.Millisecond))
			}
		})
	}
	return func() {
		stopped = true
		writers.Wait()
	}
}

// strikeForwardedBatches is an episode of two faults between the source's append of a batch and the mirror's fetch: a lost connection,
// and an unclean election. That interval is a few milliseconds long, so random faults miss it.
func (t *sideTopic) strikeForwardedBatches() {
	t.s.setCalm(false)
	release := t.forwardWithHeldResponses(rand.N(len(t.partitions())))
	for _, at := range t.source.brokers() {
		at.host.ResetConnections()
	}
	release()
	t.s.eventually(t.source.healthy)
	t.electUncleanly(t.forwardWithHeldResponses)
	t.s.settle()
}

// forwardWithHeldResponses has the source's leader append forwarded batches, while nothing that this leader sends reaches the follower.
// release writes directly to the source until the batches have their outcomes, so other records take any offsets that were lost.
func (t *sideTopic) forwardWithHeldResponses(index int) (release func()) {
	leader := t.source.machine(t.partitions()[index].Leader)
	// This write leaves an open connection to the source.
	if leader == nil || !awaitUpTo(10*time.Second, func() bool { return t.writeThroughFollower(t.lastingWriter, index, 1) == nil }) {
		return func() {}
	}
	t.s.tracef("FAULT the responses of %v to the follower are held back", leader)
	heal := t.s.network.Cut([]*world.Host{leader.host}, t.follower.hosts())
	first, done := len(t.sent), false
	go func() {
		_ = t.writeThroughFollower(t.lastingWriter, index, maxForwardedBurst) // they may be written or not
		done = true
	}()
	world.Sleep(time.Second)
	if slices.Contains(t.numbers(t.source, index), first) {
		t.s.count("forwarded batches that the source had and the mirror lacked during a fault")
	}
	return func() {
		t.s.tracef("FAULT the responses of %v reach the follower again", leader)
		heal()
		for !done { // at the latest at the writer's timeout
			_ = t.write(index) // it may be written or not
			world.Sleep(100 * time.Millisecond)
		}
	}
}

// auditForwarding wants a healthy link to forward, and the source to have the records once and in their order.
func (t *sideTopic) auditForwarding(index int) {
	t.within(func() error { return t.writeThroughFollower(t.movedWriter, index, maxForwardedBurst) })
	numbers := t.numbers(t.source, index)
	if len(slices.Compact(slices.Sorted(slices.Values(numbers)))) != len(numbers) {
		t.s.failf("F10 forwarding: %s-%d has a record twice, though no writer retries", sideName, index)
	}
	for _, burst := range t.bursts {
		stored := slices.DeleteFunc(slices.Clone(numbers), func(n int) bool { return !slices.Contains(burst, n) })
		if !slices.IsSorted(stored) {
			t.s.failf("F10 forwarding: %s-%d has the records of one connection in the order %v", sideName, index, stored)
		}
	}
}

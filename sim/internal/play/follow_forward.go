package main

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/node/follow"
	"github.com/gregor-broker/gregor/sim/internal/world"
)

// forwardingRisks are those of simulated clusters, which have no authentication.
var forwardingRisks = []string{"no-authentication", "no-authorizer"}

// startMovedProducers adds producers that write through the follower, before and after the cutover. The usual judges see their records.
func (m *migration) startMovedProducers() {
	for _, t := range m.s.topics {
		if t.kind != plain && t.kind != compacted && t.kind != expiring {
			continue
		}
		p := m.s.newProducer("moved-producer-" + t.name)
		p.pinned, p.process = m.follower, m.s.lookout.Spawn()
		go p.run(t.name)
	}
}

// toldToStay permits the error for a transactional producer that arrives before the cutover. A real application would restart. The
// model repeats its request, until the cutover fences it.
func (s *simulation) toldToStay(transactional bool, code *kerr.Error) []*kerr.Error {
	if transactional && s.migration != nil && s.Link.Forward && s.Link.Groups == metadata.GroupsByOffsets {
		return []*kerr.Error{code}
	}
	return nil
}

// pauseLink pauses the link for a while, under the moved producers.
func (m *migration) pauseLink() {
	set := func(paused bool) error {
		m.s.tracef("CHORE the link is paused: %v", paused)
		_, err := command(m, func(ctx context.Context, f *follow.Service) (struct{}, error) {
			return struct{}{}, f.Change(ctx, linkName, follow.Change{Paused: &paused})
		})
		return err
	}
	m.s.eventually(func() error { return set(true) })
	world.Sleep(faultLength())
	m.s.eventually(func() error { return set(false) })
}

// writeThroughFollower makes one attempt with a new record, without idempotence.
func (t *sideTopic) writeThroughFollower(index int) error {
	mirror := t.follower.image().TopicByID(t.id)
	if mirror == nil || index >= len(mirror.Partitions) || mirror.Partitions[index].Leader < 0 {
		return kerr.LeaderNotAvailable
	}
	leader := t.follower.machines[mirror.Partitions[index].Leader-1]
	number, epoch := len(t.sent), mirror.Partitions[index].LeaderEpoch
	if err := t.writeAt(t.movedWriter, leader.id, index); err != nil {
		return err
	}
	t.s.count("forwarded records of the side topic")
	// A loss at the source may take the record back while its response is under way. But the mirror gets a new leader epoch before
	// it appends another record in its place.
	offset := t.sent[number].offset
	stored := leader.storedLog(sideName, index).batches[offset]
	if stored != nil && numberOf(stored) != number && t.follower.image().TopicByID(t.id).Partitions[index].LeaderEpoch == epoch {
		t.s.failf("F8 forwarding: record %d was acknowledged at offset %d of %s-%d, where %v has record %d", number, offset, sideName, index, leader, numberOf(stored))
	}
	return nil
}

// forwardSteadily keeps batches in flight, so that some of them meet an unclean election at the source.
func (t *sideTopic) forwardSteadily(index int) (stop func()) {
	var writers sync.WaitGroup
	stopped := !t.s.Link.Forward
	for range 2 {
		writers.Go(func() {
			for until := time.Now().Add(20 * time.Second); !stopped && time.Now().Before(until); {
				_ = t.writeThroughFollower(index) // it may be written or not
				world.Sleep(time.Millisecond + rand.N(100*time.Millisecond))
			}
		})
	}
	return func() {
		stopped = true
		writers.Wait()
	}
}

// auditForwarding wants a healthy link to forward, and no record to have reached the source twice.
func (t *sideTopic) auditForwarding(index int) {
	t.within(func() error { return t.writeThroughFollower(index) })
	numbers := slices.Sorted(slices.Values(t.numbers(t.source, index)))
	if count := len(numbers); len(slices.Compact(numbers)) != count {
		t.s.failf("F10 forwarding: %s-%d has a record twice, though no writer retries", sideName, index)
	}
}

package main

import (
	"slices"
	"time"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/sim/internal/judge"
	"github.com/gregor-broker/gregor/sim/internal/world"
)

// startPurger starts a pipeline that deletes its input up to each offset that it has committed, as Kafka Streams does with a
// repartition topic. The pipeline goes on after a restore, and must still hand on each record once. That fails if a restore point
// has a later log start than committed offset.
func (s *simulation) startPurger(name string) {
	s.purger = s.startPipeline(name, s.createNarrowTopic(name+"-input", purged))
	go s.purger.feed()
}

// resumePurger starts new members in a restored cluster, under the names of the lost members.
func (s *simulation) resumePurger(lost *pipeline) {
	s.count("restores of an application that deletes what it has read")
	s.topics = append(s.topics, lost.topic, lost.output)
	g := &group{s: s, name: lost.name, topic: lost.topic, protocols: lost.protocols, grants: map[int32]grant{}, offsets: map[int32]*judge.Register{}}
	s.purger = &pipeline{group: g, output: lost.output, origins: lost.origins}
	s.purger.run()
	go s.purger.feed()
}

// feed writes so steadily that the members have something to commit and to delete after each heartbeat.
func (pl *pipeline) feed() {
	writer := pl.s.newProducer("producer-" + pl.topic.name)
	for {
		pl.s.work(writer.client, func() { writer.writeIdempotently(pl.topic.partitions) })
		world.Sleep(world.UpTo(2 * time.Second))
	}
}

// purge is a request to delete the records below an offset. It was sent after the nth commit of the cluster.
type purge struct {
	below int64
	nth   int
}

// purge deletes the records below an offset that the member has committed, if its topic is of that kind.
func (m *member) purge(p *partition, committed int64) {
	if p.topic.kind != purged {
		return
	}
	if h, _ := m.cluster().historyOf(metadata.PartitionID{Topic: p.topic.id, Partition: p.index}); h != nil {
		h.purges = append(h.purges, purge{committed, m.cluster().commits})
	}
	m.s.tracef("    %s: purges %v below %d", m, p, committed)
	_ = m.deleteBelow(p, committed) // the next purge includes these records
}

// purgedAt returns the number of commits before the first purge that can have raised the log start to an offset, or 0 if none did.
func (h *history) purgedAt(start int64) int {
	if i := slices.IndexFunc(h.purges, func(p purge) bool { return p.below >= start }); i >= 0 && start > 0 {
		return h.purges[i].nth
	}
	return 0
}

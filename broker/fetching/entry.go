package fetching

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/internal/compaction"
	"github.com/gregor-broker/gregor/replication"
)

// entry is one partition that a request or a session asks for.
type entry struct {
	topic     string
	id        [16]byte
	partition int32

	// As the client told last:
	offset, logStart       int64
	leaderEpoch, lastEpoch int32
	maxBytes               int32
	compaction             compaction.State
	// told is set until the partition is looked at with these.
	told bool
	// stoodBack is set while there is something for the reader that the last look
	// did not bring.
	stoodBack bool

	// part is nil while the partition is not known here, watch while nobody
	// has waited for it. lost is set while a session keeps it among its lost.
	part    *replication.Partition
	watch   *replication.Watch
	lost    bool
	granted Grant

	// What the last answer of the session told, -1 after an error: only what
	// differs is told again.
	toldHighWatermark, toldLogStart int64
	// toldRemoval is the removal offset in that answer. A follower needs the rest of the leader's compaction state only with records.
	toldRemoval int64
}

// newEntry is an entry of which the client was told nothing yet.
func newEntry(t *kmsg.FetchRequestTopic, p *kmsg.FetchRequestTopicPartition, state compaction.State) entry {
	e := entry{topic: t.Topic, id: t.TopicID, partition: p.Partition}
	e.forgetTold()
	e.set(p, state)
	return e
}

// set takes over what a request says about the partition. Only the position
// changes: responses that are being sent still read the rest.
func (e *entry) set(p *kmsg.FetchRequestTopicPartition, state compaction.State) {
	e.offset, e.logStart = p.FetchOffset, p.LogStartOffset
	e.leaderEpoch, e.lastEpoch = p.CurrentLeaderEpoch, p.LastFetchedEpoch
	e.maxBytes, e.compaction = p.PartitionMaxBytes, state
	e.told = true
}

// forgetTold has the next response carry the partition's offsets, whether or not they have changed.
func (e *entry) forgetTold() { e.toldHighWatermark, e.toldLogStart = -1, -1 }

// find looks the partition up unless it is known.
func (e *entry) find(engine *Engine, byID bool) (err error) {
	if e.part != nil {
		return nil
	}
	if byID {
		e.part, err = engine.Partitions.PartitionByID(e.id, e.partition)
	} else {
		e.part, err = engine.Partitions.Partition(e.topic, e.partition)
	}
	return err
}

// unwatch forgets the partition and the interest in it.
func (e *entry) unwatch() {
	if e.watch != nil {
		e.watch.Close()
	}
	e.watch, e.part = nil, nil
}

func (e *entry) name() Partition { return Partition{e.topic, e.id, e.partition} }

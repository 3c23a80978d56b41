package main

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/sim/internal/judge"
)

type topicKind string

const (
	plain     topicKind = "plain"
	compacted topicKind = "compacted"
	// An expiring topic has a retention of seconds.
	expiring topicKind = "expiring"
	// A transient topic loses records to DeleteRecords, and is deleted and created again. Clients name it by its id.
	transient topicKind = "transient"
	// A piped topic is written by an exactly-once pipeline, and by nobody else.
	piped topicKind = "piped"
	// A purged topic is read by an exactly-once pipeline, which deletes the records that it has handed on.
	purged topicKind = "purged"
)

// topic is one life of a topic.
type topic struct {
	name       string
	kind       topicKind
	id         [16]byte
	replicas   int
	retention  time.Duration
	settings   []string
	partitions []*partition
	// tiered says that replicas delete what the bucket has.
	tiered bool
	// alwaysThroughBucket says that the topic has bucket.replication.enable all its life.
	alwaysThroughBucket bool
	// deleted is set before the deletion is asked for. Nothing is promised from then on.
	deleted bool
	// deleting counts DeleteRecords requests without an answer. They name the topic by name, and may hit its next life.
	deleting int
	// survivedLoss says that the topic has had other clients, before a permitted loss.
	survivedLoss bool
	// policyChanged is when an operator last set its min.insync.replicas or its cleanup policy.
	policyChanged time.Time
	// widenings has, for each partition count that an operator has asked for, when that first happened.
	widenings map[int32]time.Time
}

type partition struct {
	judge.Log
	topic *topic
	index int32
	// leaders has the leader of each epoch that a client has heard of.
	leaders map[int32]int32
	// marks has the latest watermarks that a consumer was told by each leader.
	marks map[marksSource]watermarks
	// epochs has the offsets that consumers have found in each leader epoch.
	epochs map[int32]span
	// lostAt is the time of the last permitted loss. forgottenAt is that of the last one after which the coordinator may not have
	// known the lost markers any more.
	lostAt, forgottenAt time.Time
}

// outlastsLoss tells whether the topic is still written and judged after the next disaster with a loss.
func (t *topic) outlastsLoss() bool {
	return !t.deleted && (t.kind == plain || t.kind == compacted) && !t.survivedLoss
}

func (t *topic) addPartition() *partition {
	p := &partition{
		Log:   judge.Log{ID: rand.Uint32(), Compacted: t.kind == compacted, Retention: t.retention},
		topic: t, index: int32(len(t.partitions)), leaders: map[int32]int32{}, marks: map[marksSource]watermarks{}, epochs: map[int32]span{},
	}
	t.partitions = append(t.partitions, p)
	return p
}

// partitionOf looks up a partition that a broker has named. The models learn of added partitions that way.
func (s *simulation) partitionOf(t *topic, index int32) *partition {
	for int(index) >= len(t.partitions) {
		if added := t.addPartition(); t.widenings[added.index+1].IsZero() {
			s.failf("P27 metadata monotone: nobody has asked for %v", added)
		}
	}
	return t.partitions[index]
}

// metadataOf is what the metadata has of a partition now. It is nil if the topic is gone.
func (c *cluster) metadataOf(p *partition) *metadata.Partition {
	if t := c.image().TopicByID(p.topic.id); t != nil && int(p.index) < len(t.Partitions) {
		return t.Partitions[p.index]
	}
	return nil
}

// stillLeads tells whether a leader has had no successor.
func (c *cluster) stillLeads(p *partition, l leadership) bool {
	state := c.metadataOf(p)
	return state != nil && l == leadership{state.Leader, state.LeaderEpoch}
}

func (p *partition) name() protocol.TopicPartition {
	return protocol.TopicPartition{Topic: p.topic.name, Partition: p.index}
}

func (p *partition) String() string { return fmt.Sprint(p.topic.name, "-", p.index) }

func (s *simulation) drawTopic(name string, kind topicKind) *topic {
	t := &topic{name: name, kind: kind, replicas: replicas, widenings: map[int32]time.Time{}, settings: []string{setting("internal.segment.bytes", 8192, 30_000, 1<<20)}}
	if !s.Lossy && !s.Unclean && oneIn(4) {
		t.replicas = pick(1, 1, 2)
	}
	switch kind {
	case compacted:
		t.settings = append(t.settings, "cleanup.policy=compact", "min.cleanable.dirty.ratio=0.01")
	case expiring:
		t.retention = pick(time.Second, 3*time.Second, 20*time.Second)
		t.settings = append(t.settings, setting("retention.ms", millis(t.retention)))
		if oneIn(4) { // by size, a record of any age may go
			t.retention, t.settings[1] = time.Nanosecond, setting("retention.bytes", 1, 10_000)
		}
	}
	s.drawTiering(t)
	s.drawBucketReplication(t)
	for range pick(1, 2, 3, 6) {
		t.addPartition()
	}
	return t
}

// create makes one attempt to create a topic. When that succeeds, the other models know the topic.
func (c *client) create(t *topic) error {
	err := c.createUnknown(t)
	if err == nil {
		c.s.topics = append(c.s.topics, t)
		c.s.tracef("topic %s is %s, with %d partitions, %d replicas, %v", t.name, t.kind, len(t.partitions), t.replicas, t.settings)
	}
	return err
}

// createUnknown is create for a topic that the other models leave alone.
func (c *client) createUnknown(t *topic) error {
	want := kmsg.CreateTopicsRequestTopic{Topic: t.name, NumPartitions: int32(len(t.partitions)), ReplicationFactor: int16(t.replicas)}
	if t.replicas == replicas && oneIn(2) {
		want.ReplicationFactor = -1
	}
	for _, line := range t.settings {
		key, value, _ := strings.Cut(line, "=")
		want.Configs = append(want.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: &value})
	}
	resp, err := ask[*kmsg.CreateTopicsResponse](c, c.anyBroker(), &kmsg.CreateTopicsRequest{
		Version: 7, TimeoutMillis: millis(c.timeout), Topics: []kmsg.CreateTopicsRequestTopic{want},
	})
	if err != nil {
		return err
	}
	err = c.expect(resp, resp.Topics[0].ErrorCode, kerr.TopicAlreadyExists, kerr.InvalidReplicationFactor)
	made := c.s.image().Topic(t.name)
	if made == nil && err == nil {
		c.s.failf("P27 metadata monotone: topic %s was created and is not there", t.name)
	}
	if made == nil || err != nil && !errors.Is(err, kerr.TopicAlreadyExists) {
		return err
	}
	t.id = made.ID
	return nil
}

// successor is the next life of a topic. It has the same shape, as a late CreateTopics of the last life may be what makes it.
func (t *topic) successor() *topic {
	next := *t
	next.deleted, next.partitions = false, nil
	for _, p := range t.partitions {
		if added := next.addPartition(); t.deleting > 0 {
			added.DeleteBefore = p.DeleteBefore
		}
	}
	return &next
}

func (s *simulation) topicByID(id [16]byte) *topic {
	if i := slices.IndexFunc(s.topics, func(t *topic) bool { return t.id == id }); i >= 0 {
		return s.topics[i]
	}
	return nil
}

// topicByName is the latest life of a topic.
func (s *simulation) topicByName(name string) *topic {
	for _, t := range slices.Backward(s.topics) {
		if t.name == name {
			return t
		}
	}
	return nil
}

// partitions lists those of the topics that are not deleted: of some kinds, or of all.
func (s *simulation) partitions(kinds ...topicKind) (all []*partition) {
	for _, t := range s.topics {
		if !t.deleted && (kinds == nil || slices.Contains(kinds, t.kind)) {
			all = append(all, t.partitions...)
		}
	}
	return all
}

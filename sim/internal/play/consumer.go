package main

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/sim/internal/excuse"
	"github.com/gregor-broker/gregor/sim/internal/judge"
	"github.com/gregor-broker/gregor/sim/internal/world"
)

const (
	fetchByID = 13

	latestOffset   = -1
	earliestOffset = -2
	maxTimestamp   = -3
)

// fetchLimits are the settings of a consumer.
type fetchLimits struct {
	Version             int16
	Committed, Sessions bool
	// AnyReplica reads from all replicas at once, and names no leader epoch, like a client without KIP-320.
	AnyReplica                         bool
	MinBytes, MaxBytes, PartitionBytes int32
	MaxWait                            time.Duration
}

// consumer reads partitions that it chose itself.
type consumer struct {
	*client
	fetchLimits
	positions map[*partition]int64
	// told has what each partition's leader has last told it.
	told map[*partition]watermarks
}

// fetchSession is a client's side of KIP-227.
type fetchSession struct {
	id, epoch int32
	told      map[*partition]fetchPosition
	// passedOver has the partitions that the last response has not served, although they had a backlog.
	passedOver map[*partition]passedOver
}

// passedOver counts the responses in a row that served other partitions, since the first of their requests was sent.
type passedOver struct {
	responses int
	since     time.Time
	// loadTime is how long the broker has had to load records from the bucket, up to the last response.
	loadTime time.Duration
	last     time.Time
}

type fetchPosition struct {
	offset      int64
	leaderEpoch int32
}

func (s *simulation) startConsumer(as *client) {
	c := &consumer{client: as, positions: map[*partition]int64{}, told: map[*partition]watermarks{}, fetchLimits: fetchLimits{
		Version: pick[int16](11, 12, fetchByID, 17), Committed: oneIn(2), Sessions: !oneIn(4), AnyReplica: oneIn(4),
		MaxWait:  pick(2*time.Second, 5*time.Second),
		MinBytes: pick[int32](1, 2000), MaxBytes: pick[int32](2000, 50<<20), PartitionBytes: pick[int32](500, 2000, 1<<20),
	}}
	s.tracef("%s has %+v", c, c.fetchLimits)
	s.mayMeter(as)
	s.goals = append(s.goals, c.atEnd)
	for _, m := range s.brokers() {
		go c.follow(m.id)
	}
}

func (c *consumer) assigned() []*partition {
	if c.Version < fetchByID {
		return c.s.partitions(plain, compacted, expiring)
	}
	return c.s.partitions()
}

func (c *consumer) atEnd() error {
	for _, p := range c.assigned() {
		if r := p.Owed(c.positions[p], math.MaxInt64); r != nil {
			return fmt.Errorf("%s stands at offset %d of %v, before %v", c, c.positions[p], p, r)
		}
		if err := c.upToDate(p); err != nil {
			return err
		}
	}
	return nil
}

// sources are the partitions that the consumer reads from a broker.
func (c *consumer) sources(broker int32) map[*partition]leadership {
	if !c.AnyReplica {
		return c.ledBy(broker, c.assigned())
	}
	held := map[*partition]leadership{}
	for _, p := range c.assigned() {
		if t := c.cluster().image().TopicByID(p.topic.id); t != nil && slices.Contains(t.Partitions[p.index].Replicas, broker) {
			held[p] = leadership{broker, -1}
		}
	}
	return held
}

// follow reads from one broker. Now and then it stalls or seeks back, so that it has a backlog.
func (c *consumer) follow(broker int32) {
	var session fetchSession
	var b backoff
	for {
		led := c.sources(broker)
		if len(led) == 0 {
			world.Sleep(2 * time.Second)
			continue
		}
		if !c.s.settling && oneIn(40) {
			c.s.nap(world.UpTo(20 * time.Second))
			for _, p := range some(slices.Collect(maps.Keys(led))) {
				c.positions[p] = max(0, c.positions[p]-pick(0, 20, rand.N[int64](200)))
			}
		}
		if len(led) > 1 && oneIn(20) { // the application pauses a partition for a moment
			delete(led, pick(slices.Collect(maps.Keys(led))...))
		}
		if session.id != 0 && oneIn(100) {
			c.repeatEpoch(broker, &session)
		}
		b.after(c.fetch(broker, &session, led))
	}
}

// fetch sends one request and judges its answer.
func (c *consumer) fetch(broker int32, session *fetchSession, led map[*partition]leadership) error {
	wanted, readable := map[*partition]fetchPosition{}, map[*partition]int64{}
	for p, leader := range led {
		wanted[p], readable[p] = fetchPosition{c.positions[p], leader.epoch}, c.readableEnd(p, leader)
	}
	asked := time.Now()
	resp, err := ask[*kmsg.FetchResponse](c.client, broker, c.request(session, wanted))
	if err == nil {
		err = c.expect(resp, resp.ErrorCode)
	}
	if err == nil {
		c.judgeSession(session, resp, len(wanted))
	}
	if err != nil || resp.SessionID == 0 {
		*session = fetchSession{}
	} else {
		*session = fetchSession{resp.SessionID, session.epoch + 1, wanted, session.passedOver}
	}
	served := map[*partition]portion{}
	took := time.Since(asked)
	for _, rt := range resp.Topics {
		t := c.s.topicByID(rt.TopicID)
		if c.Version < fetchByID {
			t = c.s.topicByName(rt.Topic)
		}
		for _, rp := range rt.Partitions {
			p := c.s.partitionOf(t, rp.Partition)
			if _, ok := wanted[p]; !ok {
				c.s.failf("fetch session: %s got %v, which it has not asked for", c, p)
			}
			keepsAll := (p.topic.kind == plain || p.topic.kind == compacted) && !p.topic.survivedLoss && c.s.Link == nil
			if rp.ErrorCode == kerr.OffsetOutOfRange.Code && keepsAll && c.cluster().stillLeads(p, led[p]) {
				c.s.failf("P18 repeatable read: %s has read %v up to offset %d, which its leader says is out of range", c, p, wanted[p].offset)
			}
			batches, failure := c.take(p, wanted[p].offset, resp, &rp)
			if err = errors.Join(err, failure); failure == nil && !p.topic.deleted {
				served[p] = portion{batches, len(rp.RecordBatches)}
				c.judgeMarks(p, watermarks{led[p], time.Now(), rp.LogStartOffset, rp.LastStableOffset, rp.HighWatermark}, asked)
			}
		}
	}
	c.judgeLimits(served)
	if err != nil || !c.calmSince(asked) || c.MaxWait == 0 || !excuse.Check("fetches are not held back").Unless("quota", c.hasQuota()).Applies() {
		session.passedOver = nil
		return err
	}
	if took >= c.MaxWait {
		c.judgeWait(asked, wanted, readable)
	}
	c.judgeTurns(session, served, readable, asked)
	return nil
}

func (c *consumer) request(session *fetchSession, wanted map[*partition]fetchPosition) *kmsg.FetchRequest {
	req := kmsg.NewPtrFetchRequest()
	req.Version, req.ReplicaID, req.MaxWaitMillis, req.MinBytes, req.MaxBytes = c.Version, -1, millis(c.MaxWait), c.MinBytes, c.MaxBytes
	if c.Committed {
		req.IsolationLevel = 1
	}
	if c.Sessions {
		req.SessionID, req.SessionEpoch = session.id, session.epoch
	}
	for p, at := range wanted {
		if told, ok := session.told[p]; !ok || told != at {
			rp := kmsg.NewFetchRequestTopicPartition()
			rp.Partition, rp.FetchOffset, rp.CurrentLeaderEpoch, rp.PartitionMaxBytes = p.index, at.offset, at.leaderEpoch, c.PartitionBytes
			req.Topics = append(req.Topics, kmsg.FetchRequestTopic{Topic: p.topic.name, TopicID: p.topic.id, Partitions: []kmsg.FetchRequestTopicPartition{rp}})
		}
	}
	for p := range session.told {
		if _, ok := wanted[p]; !ok {
			req.ForgottenTopics = append(req.ForgottenTopics, kmsg.FetchRequestForgottenTopic{Topic: p.topic.name, TopicID: p.topic.id, Partitions: []int32{p.index}})
		}
	}
	return req
}

// take judges the answer for one partition, and moves on. It counts the whole batches.
func (c *consumer) take(p *partition, from int64, resp kmsg.Response, rp *kmsg.FetchResponseTopicPartition) (batches int, err error) {
	err = c.expect(resp, rp.ErrorCode, kerr.OffsetOutOfRange)
	if p.topic.deleted {
		return 0, err
	}
	if errors.Is(err, kerr.OffsetOutOfRange) {
		if c.readsShadows() && !c.AnyReplica && (p.topic.kind == plain || p.topic.kind == compacted) {
			c.s.failf("F1 shadow: %s was told that offset %d of %v is out of range, which the source has", c, from, p)
		}
		return 0, errors.Join(err, c.resetToStart(p))
	}
	if err != nil {
		return 0, err
	}
	reading := c.s.read(p, from, c.Committed, rp)
	if c.positions[p] == from {
		c.positions[p] = reading.Position
	}
	return reading.Batches, nil
}

// read judges the records and watermarks that a Fetch response has of a partition.
func (s *simulation) read(p *partition, from int64, committed bool, rp *kmsg.FetchResponseTopicPartition) judge.Reading {
	s.judgeStart(p, rp.LogStartOffset)
	reading := judge.Reading{Position: from, Committed: committed, Aborted: rp.AbortedTransactions, Now: time.Now()}
	s.check(p, excuse.Check("fetches match the history").Filter(p.Read(&reading, rp.RecordBatches)))
	limit := rp.HighWatermark
	if committed {
		limit = rp.LastStableOffset
	}
	if rp.LogStartOffset > rp.HighWatermark || rp.LastStableOffset > rp.HighWatermark || reading.Position > max(from, limit) {
		s.failf("P17 watermark order: %v starts at %d, is stable to %d, committed to %d, and was read to %d",
			p, rp.LogStartOffset, rp.LastStableOffset, rp.HighWatermark, reading.Position)
	}
	s.judgeByLedger(p, s.ledger.Stable(p.name(), rp.LastStableOffset))
	if reading.Position > from {
		p.sample(reading.Position-1, reading.LastEpoch)
	}
	return reading
}

func (c *client) readsShadows() bool {
	link := c.cluster().image().Link()
	return link != nil && link.State != metadata.LinkOwn && link.State != metadata.LinkSettling
}

// calmSince is never true at a follower, which may lag.
func (c *client) calmSince(t time.Time) bool { return c.cluster() == c.s.cluster && c.s.calmSince(t) }

func (s *simulation) judgeStart(p *partition, start int64) {
	s.check(p, p.Starts(start, time.Now().Add(s.mostSkew)))
}

// resetToStart never goes back. A consumer that is beyond the end of a log stays there, and the judge of progress finds it.
func (c *consumer) resetToStart(p *partition) error {
	if c.readsShadows() && p.topic.kind == transient { // ListOffsets may mean an earlier life
		c.positions[p] = max(c.positions[p], p.DeleteBefore)
		return nil
	}
	start, err := c.listOffset(p, earliestOffset)
	if err == nil && !p.topic.deleted {
		c.s.judgeStart(p, start.Offset)
		c.positions[p] = max(c.positions[p], start.Offset)
	}
	return err
}

// listOffset names the topic by its name. While things fail, a broker may mean an earlier life of a transient one.
func (c *client) listOffset(p *partition, timestamp int64) (none kmsg.ListOffsetsResponseTopicPartition, err error) {
	asked := time.Now()
	found, err := c.listOffsetByName(p, timestamp)
	if err == nil && p.topic.kind == transient && !c.calmSince(asked) {
		return none, errors.New("the answer may be about another topic of this name")
	}
	return found, err
}

func (c *client) listOffsetByName(p *partition, timestamp int64) (none kmsg.ListOffsetsResponseTopicPartition, err error) {
	resp, err := askLeader[*kmsg.ListOffsetsResponse](c, p, &kmsg.ListOffsetsRequest{
		Version: 7, ReplicaID: -1, Topics: []kmsg.ListOffsetsRequestTopic{{
			Topic: p.topic.name, Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Partition: p.index, CurrentLeaderEpoch: -1, Timestamp: timestamp}},
		}},
	})
	if err != nil {
		return none, err
	}
	found := resp.Topics[0].Partitions[0]
	return found, c.expect(resp, found.ErrorCode)
}

// judgeWait is for a long poll that waited to its end. It must not have had enough to answer with when it was sent.
func (c *consumer) judgeWait(asked time.Time, wanted map[*partition]fetchPosition, readable map[*partition]int64) {
	total := 0
	for p, at := range wanted {
		there := 0
		for offset := at.offset; offset < readable[p] && p.topic.kind == plain; offset++ {
			if r := p.At(offset); r != nil && r.Known.Before(asked) {
				there += r.Size
			}
		}
		if total += there; total >= int(c.MinBytes) || there > int(c.PartitionBytes) {
			c.s.failf("held back: %s waited %v, though %v had %d bytes behind offset %d", c, c.MaxWait, p, there, at.offset)
		}
	}
}

package main

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/sim/internal/excuse"
	"github.com/gregor-broker/gregor/sim/internal/world"
)

// delayedTopic is an application with a topic that has delivery.delay.ms: a writer, an operator who changes the delay, and readers.
// The other models leave the topic alone, because its high watermark may go back.
type delayedTopic struct {
	*client
	topic *topic
	// The delay that a broker may apply is between shortest and longest. Those are equal unless wanted was set since the cluster last
	// settled, or a request to set it may still be on its way, which unsure says.
	wanted, shortest, longest time.Duration
	unsure                    bool
	// sent has the time of each write. A record's value is its index here.
	sent    []time.Time
	acked   map[*partition]map[int64]delayedRecord
	readers []*delayedReader
}

type delayedRecord struct {
	serial int
	leader leadership
	at     time.Time
}

// delayedReader reads with long polls, which only the broker's timer can end in time.
type delayedReader struct {
	*consumer
	app *delayedTopic
	// got has the serial number at each offset.
	got map[*partition][]int
}

func drawDelay() time.Duration { return pick(300*time.Millisecond, 3*time.Second, 15*time.Second) }

func (s *simulation) startDelayedTopic() {
	a := &delayedTopic{client: s.newClient("delayed-writer"), wanted: drawDelay(), acked: map[*partition]map[int64]delayedRecord{}}
	a.shortest, a.longest = a.wanted, a.wanted
	a.topic = &topic{name: fmt.Sprint("delayed-", s.era), kind: plain, replicas: replicas, settings: []string{
		setting("delivery.delay.ms", millis(a.wanted)), setting("internal.segment.bytes", 2000, 1<<20), "cleanup.policy=delete",
		"retention.ms=-1", "retention.bytes=-1",
	}}
	for range pick(1, 3) {
		a.acked[a.topic.addPartition()] = map[int64]delayedRecord{}
	}
	s.eventually(func() error { return s.inspector.createUnknown(a.topic) })
	s.goals = append(s.goals, a.delivered)
	for i := range pick(1, 2) {
		a.startReader(fmt.Sprint("delayed-reader-", i))
	}
	go func() {
		for {
			s.work(a.client, a.act)
			world.Sleep(world.UpTo(pick(50*time.Millisecond, 5*time.Second)))
		}
	}()
}

func (a *delayedTopic) act() {
	if oneIn(40) {
		a.changeDelay()
	} else {
		a.write(pick(a.topic.partitions...))
	}
}

func (a *delayedTopic) changeDelay() {
	a.wanted = drawDelay()
	a.shortest, a.longest = min(a.shortest, a.wanted), max(a.longest, a.wanted)
	a.s.tracef("CHORE the delay of %s becomes %v", a.topic.name, a.wanted)
	err := a.configure(kmsg.ConfigResourceTypeTopic, a.topic.name, setting("delivery.delay.ms", millis(a.wanted)))
	a.unsure = a.unsure || err != nil
}

// write sends one record with an old timestamp, as an application does that produces a failed record again.
func (a *delayedTopic) write(p *partition) {
	state, serial := a.cluster().metadataOf(p), len(a.sent)
	if state == nil || state.Leader < 0 {
		return
	}
	leader := leadership{state.Leader, state.LeaderEpoch}
	a.sent = append(a.sent, time.Now())
	wire := protocol.AppendBatch(nil, protocol.BatchParams{BaseTimestamp: time.Now().Add(-time.Hour).UnixMilli()},
		[]protocol.Record{{Value: []byte(strconv.Itoa(serial))}})
	resp, err := ask[*kmsg.ProduceResponse](a.client, leader.broker, &kmsg.ProduceRequest{
		Version: produceByID, Acks: acksAll, TimeoutMillis: millis(a.timeout / 2),
		Topics: []kmsg.ProduceRequestTopic{{TopicID: a.topic.id, Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: p.index, Records: wire}}}},
	})
	if err != nil {
		return
	}
	if result := resp.Topics[0].Partitions[0]; a.expect(resp, result.ErrorCode) == nil {
		a.s.tracef("    %s: wrote record %d to %v at %d", a, serial, p, result.BaseOffset)
		a.acked[p][result.BaseOffset] = delayedRecord{serial, leader, time.Now()}
	}
}

// delivered wants each reader to have each acknowledged record, at its offset.
func (a *delayedTopic) delivered() error {
	for _, r := range a.readers {
		for p, records := range a.acked {
			for offset, record := range records {
				if offset >= r.positions[p] {
					return errors.Join(fmt.Errorf("%s stands at offset %d of %v, before %d", r, r.positions[p], p, offset), r.lastError)
				}
				if got := r.got[p][offset]; got != record.serial {
					a.s.failf("P3 lost-write: %s got record %d at offset %d of %v, where record %d was acknowledged", r, got, offset, p, record.serial)
				}
			}
		}
	}
	if !a.unsure {
		a.shortest, a.longest = a.wanted, a.wanted
	}
	return nil
}

func (a *delayedTopic) startReader(name string) {
	r := &delayedReader{app: a, got: map[*partition][]int{}, consumer: &consumer{
		client: a.s.newClient(name), positions: map[*partition]int64{}, fetchLimits: fetchLimits{
			Version: 17, Committed: oneIn(2), Sessions: !oneIn(4), AnyReplica: oneIn(3),
			MaxWait: 10 * time.Second, MinBytes: 1, MaxBytes: 1 << 20, PartitionBytes: 1 << 20,
		},
	}}
	a.s.tracef("%s has %+v", r, r.fetchLimits)
	a.readers = append(a.readers, r)
	for _, m := range a.s.brokers() {
		go r.follow(m.id)
	}
}

func (r *delayedReader) follow(broker int32) {
	var session fetchSession
	for b := (backoff{}); ; r.stopIfReplaced() {
		wanted := map[*partition]fetchPosition{}
		for _, p := range r.app.topic.partitions {
			if state := r.cluster().metadataOf(p); state != nil && (state.Leader == broker || r.AnyReplica && slices.Contains(state.ISR, broker)) {
				wanted[p] = fetchPosition{r.positions[p], state.LeaderEpoch}
			}
		}
		if len(wanted) == 0 {
			world.Sleep(2 * time.Second)
			continue
		}
		b.after(r.fetch(broker, &session, wanted))
	}
}

func (r *delayedReader) fetch(broker int32, session *fetchSession, wanted map[*partition]fetchPosition) error {
	asked := time.Now()
	resp, err := ask[*kmsg.FetchResponse](r.client, broker, r.request(session, wanted))
	if err == nil {
		err = r.expect(resp, resp.ErrorCode)
	}
	if err != nil || resp.SessionID == 0 {
		*session = fetchSession{}
	} else {
		*session = fetchSession{id: resp.SessionID, epoch: session.epoch + 1, told: wanted}
	}
	for _, rt := range resp.Topics {
		for _, rp := range rt.Partitions {
			// A replica that lags may not have the reader's position yet.
			err = errors.Join(err, r.expect(resp, rp.ErrorCode, kerr.OffsetOutOfRange))
			r.take(r.app.topic.partitions[rp.Partition], rp.RecordBatches)
		}
	}
	if err == nil && r.calmSince(asked) {
		for p, at := range wanted {
			r.judgeWait(p, at, broker, asked)
		}
	}
	return err
}

// take wants the offsets in order, and no record before its time. Two clocks may differ by all that any clock was off.
func (r *delayedReader) take(p *partition, records []byte) {
	a, s := r.app, r.s
	for b := range protocol.Batches(records) {
		if b.BaseOffset() < r.positions[p] {
			continue // another replica was faster
		}
		inside := b.Records(len(b))
		record, _ := inside.Next()
		serial, err := strconv.Atoi(string(record.Value))
		if err != nil || b.BaseOffset() > r.positions[p] {
			s.failf("P3 lost-write: %s stands at offset %d of %v, and got %q at %d", r, r.positions[p], p, record.Value, b.BaseOffset())
		}
		r.got[p], r.positions[p] = append(r.got[p], serial), b.LastOffset()+1
		waited := time.Since(a.sent[serial])
		if excuse.Check("delayed records are not early").Fails(waited < a.shortest-(s.mostSkew-s.leastSkew)) {
			s.failf("early: %s got offset %d of %v after %v, and the delay is at least %v", r, b.BaseOffset(), p, waited, a.shortest)
		}
	}
}

// judgeWait wants a poll at the leader to end soon after that leader's next record is due. A clock that was set may double the delay.
func (r *delayedReader) judgeWait(p *partition, from fetchPosition, broker int32, asked time.Time) {
	record, acked := r.app.acked[p][from.offset]
	if !acked || record.leader != (leadership{broker, from.leaderEpoch}) || !r.cluster().stillLeads(p, record.leader) {
		return
	}
	due := record.at.Add(r.app.longest)
	if r.s.mostSkew != r.s.leastSkew {
		due = slices.MaxFunc([]time.Time{record.at, asked}, time.Time.Compare).Add(2 * r.app.longest)
	}
	if late := min(time.Since(due), time.Since(asked)); excuse.Check("delayed records are not late").Fails(late > newsTime) {
		r.s.failf("held back: %s still waited for offset %d of %v, %v after it was due", r, from.offset, p, late)
	}
}

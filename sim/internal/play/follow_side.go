package main

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/sim/internal/world"
)

const (
	sideName           = "side"
	mostSidePartitions = 3
	uncleanKey         = "unclean.leader.election.enable"
)

// sideTopic is the topic of a source to which things happen that the other models do not bear. It gets more partitions,
// loses acknowledged records in unclean elections, and has a writer that nobody cuts off. Each batch is one numbered record.
type sideTopic struct {
	*migration
	id     metadata.ID
	writer *client
	sideForwarding
	// resting stops the writer's own pace.
	resting bool
	// sent has each record by its number. The offset is -1 unless it was acknowledged.
	sent []place
	// read is what a consumer of the shadow has of each partition, after the truncations that it was told of.
	read [mostSidePartitions][]sideRecord
	// readersRest ends these consumers.
	readersRest bool
	// lossAccepted says that the operator has let the link repeat a loss.
	lossAccepted bool
}

type sideRecord struct {
	offset int64
	epoch  int32
	number int
}

func newSideTopic(m *migration) *sideTopic {
	t := &sideTopic{migration: m, writer: m.source.newClient("side-writer"), sideForwarding: newSideForwarding(m.follower)}
	model := &topic{name: sideName, replicas: replicas, partitions: make([]*partition, 1), settings: []string{uncleanKey + "=true", "min.insync.replicas=1"}}
	m.s.eventually(func() error { return m.source.inspector.createUnknown(model) })
	t.id = model.id
	go func() {
		for {
			m.s.work(t.writer, t.act)
			world.Sleep(world.UpTo(3 * time.Second))
		}
	}()
	return t
}

func (t *sideTopic) partitions() []*metadata.Partition {
	return t.source.image().TopicByID(t.id).Partitions
}

func (t *sideTopic) act() {
	count := len(t.partitions())
	switch {
	case t.resting:
	case count < mostSidePartitions && oneIn(40):
		t.s.tracef("CHORE widening %s", sideName)
		_, _ = ask[*kmsg.CreatePartitionsResponse](t.writer, t.writer.anyBroker(), &kmsg.CreatePartitionsRequest{ // the audit goes by the metadata
			Version: 3, TimeoutMillis: millis(t.writer.timeout), Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: sideName, Count: int32(count + 1)}},
		})
	case t.s.Link.Forward && !t.s.choresRest && oneIn(2): // its records would be missing at the source after the cutover
		_ = t.writeThroughFollower(t.movedWriter, rand.N(count), pick(1, 1, maxForwardedBurst))
	default:
		_ = t.write(rand.N(count)) // it may be written or not
	}
}

// write makes one attempt with a new record.
func (t *sideTopic) write(index int) error {
	leader := t.partitions()[index].Leader
	if leader < 0 {
		return kerr.LeaderNotAvailable
	}
	_, err := t.writeAt(t.writer, leader, index, 1)
	return err
}

// writeAt sends new records on one connection, each in its own request, and returns the numbers of the acknowledged records.
func (t *sideTopic) writeAt(writer *client, leader int32, index, count int) (acknowledged []int, _ error) {
	first := len(t.sent)
	var requests []kmsg.Request
	for range count {
		requests = append(requests, t.newRequest(index, writer.timeout/2))
	}
	responses, failure := askAll[*kmsg.ProduceResponse](writer, leader, requests...)
	for i, resp := range responses {
		number, result := first+i, resp.Topics[0].Partitions[0]
		if err := writer.expect(resp, result.ErrorCode); err != nil {
			failure = err
			continue
		}
		t.sent[number].offset = result.BaseOffset
		t.s.tracef("    %s: wrote %d to %s-%d at %d", writer, number, sideName, index, result.BaseOffset)
		acknowledged = append(acknowledged, number)
	}
	return acknowledged, failure
}

// newRequest has the record with the next number.
func (t *sideTopic) newRequest(index int, timeout time.Duration) *kmsg.ProduceRequest {
	value := []byte(strconv.Itoa(len(t.sent)))
	t.sent = append(t.sent, place{int32(index), -1})
	wire := protocol.AppendBatch(nil, protocol.BatchParams{BaseTimestamp: time.Now().UnixMilli()}, []protocol.Record{{Value: value}})
	return &kmsg.ProduceRequest{
		Version: produceByID, Acks: acksAll, TimeoutMillis: millis(timeout),
		Topics: []kmsg.ProduceRequestTopic{{TopicID: t.id, Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: int32(index), Records: wire}}}},
	}
}

// electUncleanly has a leader take records alone, which the follower copies. Then a replica takes over that lacks them.
// forward is called before the first leader is killed, and the function that it returns after the election.
func (t *sideTopic) electUncleanly(forward func(index int) (stop func())) {
	index := rand.N(len(t.partitions()))
	state := func() *metadata.Partition { return t.partitions()[index] }
	before := state()
	if before.Leader < 0 {
		return
	}
	t.s.tracef("FAULT an unclean election of %s-%d begins", sideName, index)
	defer t.s.tracef("FAULT the unclean election ends")
	var restarts []func()
	for _, id := range before.Replicas {
		if id != before.Leader {
			restarts = append(restarts, t.source.machines[id-1].kill())
		}
	}
	alone := awaitUpTo(time.Minute, func() bool { return slices.Equal(state().ISR, []int32{before.Leader}) })
	taken := 0
	for range pick(1, 5, 20) {
		if alone && t.write(index) == nil {
			taken++
		}
	}
	stopForwarding := forward(index)
	world.Sleep(world.UpTo(5 * time.Second))
	defer t.source.machines[before.Leader-1].kill()()
	inTurn(restarts...)()
	if awaitUpTo(2*time.Minute, func() bool { return state().Leader >= 0 && state().Leader != before.Leader }) && taken > 0 {
		t.s.count("unclean elections that lost records of the source")
	}
	world.Sleep(world.UpTo(2 * time.Second))
	stopForwarding()
	t.resting = oneIn(2) // a log that is only cut back is no news to a long poll
	world.Sleep(faultLength())
}

// awaitUpTo gives up without a finding.
func awaitUpTo(patience time.Duration, condition func() bool) bool {
	for end := time.Now().Add(patience); !condition() && time.Now().Before(end); {
		world.Sleep(100 * time.Millisecond)
	}
	return condition()
}

// identify judges a batch: it was sent to its partition, and is where the source acknowledged it.
func (t *sideTopic) identify(index int, b protocol.Batch) sideRecord {
	n := numberOf(b)
	if n < 0 || n >= len(t.sent) || int(t.sent[n].partition) != index || t.sent[n].offset >= 0 && t.sent[n].offset != b.BaseOffset() {
		t.s.failf("F1 shadow: the source never had record %d at offset %d of %s-%d", n, b.BaseOffset(), sideName, index)
	}
	return sideRecord{b.BaseOffset(), b.LeaderEpoch(), n}
}

// stored lists the records that the leader of a partition has.
func (t *sideTopic) stored(c *cluster, index int) (all []sideRecord, err error) {
	log, err := c.leadersLog(t.id, index)
	for _, offset := range slices.Sorted(maps.Keys(log.batches)) {
		all = append(all, t.identify(index, log.batches[offset]))
	}
	return all, err
}

func (t *sideTopic) startReaders() {
	for index := range mostSidePartitions {
		reader := t.follower.newClient(fmt.Sprint("side-reader-", index))
		go func() {
			var b backoff
			for !t.readersRest {
				b.after(t.poll(reader, index))
			}
		}()
	}
}

// poll reads from the shadow as a consumer that detects truncation (KIP-320).
func (t *sideTopic) poll(reader *client, index int) error {
	shadow := t.follower.image().TopicByID(t.id)
	if shadow == nil || index >= len(shadow.Partitions) || shadow.Partitions[index].Leader < 0 {
		return kerr.LeaderNotAvailable
	}
	state, wanted := shadow.Partitions[index], kmsg.NewFetchRequestTopicPartition()
	wanted.Partition, wanted.CurrentLeaderEpoch, wanted.PartitionMaxBytes = int32(index), state.LeaderEpoch, 1<<20
	if have := t.read[index]; len(have) > 0 {
		wanted.FetchOffset, wanted.LastFetchedEpoch = int64(len(have)), have[len(have)-1].epoch
	}
	req := kmsg.NewPtrFetchRequest()
	req.Version, req.ReplicaID, req.MaxWaitMillis, req.MinBytes = fetchByID, -1, 5000, 1
	req.Topics = []kmsg.FetchRequestTopic{{TopicID: t.id, Partitions: []kmsg.FetchRequestTopicPartition{wanted}}}
	resp, err := ask[*kmsg.FetchResponse](reader, state.Leader, req)
	if err == nil {
		err = reader.expect(resp, resp.ErrorCode)
	}
	if err != nil || t.readersRest {
		return err
	}
	got := resp.Topics[0].Partitions[0]
	if err := reader.expect(resp, got.ErrorCode); err != nil {
		return err
	}
	if at := got.DivergingEpoch; at.EndOffset >= 0 {
		if !t.lossAccepted && !t.s.Lossy && !t.s.commitsUnsynced() {
			t.s.failf("F5 shadow: %s-%d was truncated to offset %d, and the operator has accepted no loss", sideName, index, at.EndOffset)
		}
		t.s.tracef("    %s: diverges at offset %d of epoch %d, and stood at %d", reader, at.EndOffset, at.Epoch, wanted.FetchOffset)
		t.read[index] = slices.DeleteFunc(t.read[index], func(r sideRecord) bool { return r.offset >= at.EndOffset || r.epoch > at.Epoch })
		return kerr.FencedLeaderEpoch
	}
	for b := range protocol.Batches(got.RecordBatches) {
		if b.BaseOffset() != int64(len(t.read[index])) {
			t.s.failf("F1 shadow: %s got offset %d, and stood at %d", reader, b.BaseOffset(), len(t.read[index]))
		}
		t.read[index] = append(t.read[index], t.identify(index, b))
	}
	return nil
}

// audit wants the consumers to end with exactly the source's records. They notice a truncation with the next record.
func (t *sideTopic) audit() {
	for index := range t.partitions() {
		if t.s.Link.Forward {
			t.auditForwarding(index)
		}
		t.s.eventually(func() error { return t.write(index) })
		t.within(func() error {
			there, err := t.stored(t.source, index)
			if err == nil && !slices.Equal(t.read[index], there) {
				return fmt.Errorf("a consumer of %s-%d has %d records that are not the source's %d", sideName, index, len(t.read[index]), len(there))
			}
			return err
		})
	}
	t.resting = false
}

// becomeSafe ends the losses, so that the switch has something to promise.
func (t *sideTopic) becomeSafe() {
	for _, line := range []string{uncleanKey + "=false", setting("min.insync.replicas", t.s.MinISR)} {
		t.s.eventually(func() error { return t.source.inspector.configure(kmsg.ConfigResourceTypeTopic, sideName, line) })
	}
}

// numbers lists the records that the leader of a partition has, wherever they are.
func (t *sideTopic) numbers(c *cluster, index int) (all []int) {
	log, _ := c.leadersLog(t.id, index) // without a leader there are none
	for _, offset := range slices.Sorted(maps.Keys(log.batches)) {
		all = append(all, numberOf(log.batches[offset]))
	}
	return all
}

// numberOf is negative for a batch that is none of the writer's.
func numberOf(b protocol.Batch) int {
	records := protocol.NewRecordReader(b.Payload(), b.Count())
	record, _ := records.Next()
	if n, err := strconv.Atoi(string(record.Value)); err == nil && b.Count() == 1 {
		return n
	}
	return -1
}

type place struct {
	partition int32
	offset    int64
}

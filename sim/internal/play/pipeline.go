package main

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/sim/internal/judge"
	"github.com/gregor-broker/gregor/sim/internal/world"
)

// pipeline is an exactly-once application (KIP-447). The members of its group read committed records. For each of them they
// write one record, and commit their offsets in the same transaction.
type pipeline struct {
	*group
	output *topic
	// origins has the input of each record that was written, by the record's label.
	origins []origin
	// draining lets the members work while the cluster settles, once the audit is over.
	draining bool
}

type origin struct {
	from   *partition
	record *judge.Record
}

func (s *simulation) startPipeline(name string, input *topic) *pipeline {
	pl := &pipeline{group: s.newGroup(name, input), output: s.createNarrowTopic(name+"-output", piped)}
	pl.run()
	return pl
}

func (s *simulation) createNarrowTopic(name string, kind topicKind) *topic {
	t := s.drawTopic(name, kind)
	t.partitions = t.partitions[:min(2, len(t.partitions))]
	s.eventually(func() error { return s.inspector.create(t) })
	return t
}

func (pl *pipeline) run() {
	pl.group.pipeline = pl
	pl.start()
	pl.s.goals = append(pl.s.goals, pl.handedOn)
}

func (pl *pipeline) outputOf(p *partition) *partition {
	return pl.output.partitions[int(p.index)%len(pl.output.partitions)]
}

// process hands on what the member's partitions have, in one transaction.
func (pl *pipeline) process(m *member) (err error) {
	if pl.draining {
		return pl.transact(m)
	}
	if !pl.s.settling {
		pl.s.work(m.client, func() { err = pl.transact(m) })
	}
	return err
}

func (pl *pipeline) transact(m *member) error {
	t := m.writer
	restarts := t.id < 0 || t.stale
	if restarts { // a new epoch ends the last transaction, on whose outcome the offsets depend
		t.chooseVersion()
		t.restart()
		clear(m.committed)
	}
	inputs := map[*partition]judge.Reading{}
	for index := range m.owned {
		// A partition that cannot be read now must not keep the member from its heartbeats.
		if reading, err := m.readInput(pl.topic.partitions[index]); err == nil && reading.Position > m.committed[index] {
			inputs[pl.topic.partitions[index]] = reading
		}
	}
	if len(inputs) == 0 {
		return nil
	}
	if restarts && pl.draining {
		if pl.s.Zones != nil {
			t.patience = transactionTimeout // fill waits for each write, which can take a second through the bucket
		}
		t.restart() // with a tiny transactional.id.expiration.ms, the id would expire during every slow read
	}
	t.begin()
	err := pl.fill(m, inputs)
	commit := err == nil && !oneIn(8)
	if err == nil || isAny(err, lostPartitions...) {
		t.txn.CommitAsked = commit
		err = t.end(commit)
	}
	if t.stale = err != nil; commit && err == nil {
		for p, reading := range inputs {
			m.committed[p.index] = reading.Position
		}
		for p, reading := range inputs {
			m.purge(p, reading.Position)
		}
	}
	return nil
}

// readInput fetches committed records, from where the group has committed.
func (m *member) readInput(p *partition) (none judge.Reading, err error) {
	if _, known := m.committed[p.index]; !known {
		got, err := m.fetchOffset(m.group.name, p)
		if err != nil {
			return none, err
		}
		if m.heardReplaced(m.group.key()) {
			return none, m.failed(kmsg.OffsetFetch.Int16(), errors.New("a replaced coordinator may answer with an old offset"))
		}
		m.committed[p.index] = max(0, got.Offset)
	}
	all := judge.Reading{Position: m.committed[p.index]}
	for range 20 { // a response may have only one batch
		reading, err := m.fetchCommitted(p, all.Position)
		if err != nil || reading.Position == all.Position {
			break
		}
		all.Position, all.Got = reading.Position, append(all.Got, reading.Got...)
	}
	return all, nil //nolint:nilerr // what was read before an error is handed on
}

func (m *member) fetchCommitted(p *partition, from int64) (none judge.Reading, err error) {
	req, wanted := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
	wanted.Partition, wanted.FetchOffset, wanted.PartitionMaxBytes = p.index, from, 20_000
	req.Version, req.ReplicaID, req.IsolationLevel = fetchByID, -1, 1
	req.Topics = []kmsg.FetchRequestTopic{{TopicID: p.topic.id, Partitions: []kmsg.FetchRequestTopicPartition{wanted}}}
	resp, err := askLeader[*kmsg.FetchResponse](m.client, p, req)
	if err == nil {
		err = m.expect(resp, resp.ErrorCode)
	}
	if err == nil {
		err = m.expect(resp, resp.Topics[0].Partitions[0].ErrorCode, kerr.OffsetOutOfRange) // a replaced leader may be behind
	}
	if err != nil {
		return none, err
	}
	return m.s.read(p, from, true, &resp.Topics[0].Partitions[0]), nil
}

// lostPartitions are the errors that tell a member to abort, because its group has gone on without it.
var lostPartitions = append([]*kerr.Error{kerr.FencedInstanceID}, expelled...)

func (pl *pipeline) fill(m *member, inputs map[*partition]judge.Reading) error {
	const batchSize = 100
	t := m.writer
	for p, reading := range inputs {
		var outputs []*judge.Record
		for _, input := range reading.Got {
			if input.Committed() {
				r := &judge.Record{Key: input.Key, Timestamp: time.Now().UnixMilli(), Label: len(pl.origins)}
				outputs, pl.origins = append(outputs, r), append(pl.origins, origin{p, input})
			}
		}
		for records := range slices.Chunk(outputs, batchSize) {
			to := pl.outputOf(p)
			if err := retry(func() error { return t.addPartition(to) }, t.fenced()...); err != nil {
				return err
			}
			if err := t.deliver([]batch{t.enqueue(t.batchOf(to, records))}, t.fenced()...); err != nil {
				return err
			}
		}
	}
	pl.stall()
	err := retry(func() error { return m.commitInTransaction(inputs) }, slices.Concat(t.fenced(), lostPartitions)...)
	pl.stall()
	return err
}

// stall is a long pause for garbage collection, in which another member may take over.
func (pl *pipeline) stall() {
	if !pl.s.settling && oneIn(25) {
		world.Sleep(world.UpTo(3 * memberSession))
	}
}

func (m *member) commitInTransaction(inputs map[*partition]judge.Reading) error {
	t := m.writer
	if err := t.addOffsets(m.group.name); err != nil {
		return err
	}
	offsets := kmsg.TxnOffsetCommitRequestTopic{Topic: m.group.topic.name}
	var successes []func()
	for p, reading := range inputs {
		offsets.Partitions = append(offsets.Partitions, kmsg.TxnOffsetCommitRequestTopicPartition{Partition: p.index, Offset: reading.Position, LeaderEpoch: -1})
		successes = append(successes, m.judgeOwnership(p))
	}
	resp, err := askCoordinator[*kmsg.TxnOffsetCommitResponse](t.client, m.group.key(), &kmsg.TxnOffsetCommitRequest{
		Version: t.versionOf(3, 5), TransactionalID: t.name, ProducerID: t.id, ProducerEpoch: t.epoch,
		Group: m.group.name, MemberID: m.id, InstanceID: m.instance, Generation: m.epoch, Topics: []kmsg.TxnOffsetCommitRequestTopic{offsets},
	})
	if err != nil {
		return err
	}
	for _, result := range resp.Topics[0].Partitions {
		err = errors.Join(err, t.expect(resp, result.ErrorCode, slices.Concat(t.fenced(), lostPartitions)...))
	}
	if err == nil {
		inTurn(successes...)()
	}
	return err
}

// handedOn wants the committed output to have each committed input once, in its order.
func (pl *pipeline) handedOn() error {
	pl.draining = true
	reader := &consumer{client: pl.s.inspector, positions: map[*partition]int64{}, fetchLimits: fetchLimits{
		Version: fetchByID, Committed: true, MaxBytes: 1 << 20, PartitionBytes: 1 << 20,
	}}
	due := map[*partition][]*judge.Record{}
	for _, p := range pl.topic.partitions {
		due[p] = committedRecords(p, p.End())
	}
	for _, out := range pl.output.partitions {
		if err := reader.readToEnd(out); err != nil {
			return err
		}
		for _, r := range committedRecords(out, reader.positions[out]) {
			got := pl.origins[r.Label]
			if len(due[got.from]) == 0 || due[got.from][0] != got.record {
				pl.s.failf("P22 exactly-once pipe: %v of %v is made of %v of %v, and next were %v", r, out, got.record, got.from, due[got.from][:min(1, len(due[got.from]))])
			}
			due[got.from] = due[got.from][1:]
		}
	}
	for p := range due {
		if len(due[p]) > 0 {
			return fmt.Errorf("P22 exactly-once pipe: %v of %v is not handed on", due[p][0], p)
		}
	}
	pl.draining = false
	return nil
}

func committedRecords(p *partition, end int64) (all []*judge.Record) {
	for offset := range end {
		if r := p.At(offset); r != nil && r.Committed() {
			all = append(all, r)
		}
	}
	return all
}

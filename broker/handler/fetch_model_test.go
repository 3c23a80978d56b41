package handler_test

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/replication"
	"github.com/gregor-broker/gregor/storage"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// fetchModel has clients of all kinds read the partitions of one topic in fetch
// sessions, while records and transactions are written to it.
type fetchModel struct {
	t   *testing.T
	rng *rand.Rand
	l   *lab
	// size is about how long a batch is.
	size int
	txns []modelTxn // the open one of each partition
	// readers: the first one is the follower that the high watermark waits for.
	readers []*modelReader
}

type modelTxn struct {
	open bool
	next int32 // sequence
}

// modelReader is one client with its session.
type modelReader struct {
	*fetcher
	m                   *fetchModel
	name                string
	replica             int32
	isolation           int8
	slow                bool // has a quota
	maxBytes, partBytes int32
	minBytes            int32
	at                  []int64 // positions
	told                []int64 // what the session knows, -1 where it does not have the partition
	passed              []int   // for how many answers a partition has waited for its turn
	withheld            bool
}

// Spend makes the client exceed its quota in about each third answer.
func (r *modelReader) Spend(int) bool {
	r.withheld = r.slow && r.m.rng.IntN(3) == 0
	return !r.withheld
}

func newFetchModel(t *testing.T, l *lab, topic string, rng *rand.Rand) *fetchModel {
	n := 1 + rng.IntN(12)
	m := &fetchModel{t: t, rng: rng, l: l, size: []int{100, 5_000, 100_000}[rng.IntN(3)], txns: make([]modelTxn, n)}
	m.create(topic)
	for i := range 5 {
		r := &modelReader{
			fetcher: newFetcher(l), m: m, name: topic, replica: -1, isolation: int8(i % 2), slow: i > 2,
			at: make([]int64, n), told: make([]int64, n), passed: make([]int, n),
		}
		if i == 0 {
			r.replica = 2
		}
		r.r.Reads = r
		r.limit()
		m.readers = append(m.readers, r)
	}
	return m
}

func (m *fetchModel) create(topic string) {
	assignment := make([]metadata.PartitionAssignment, len(m.txns))
	for i := range assignment {
		assignment[i] = metadata.PartitionAssignment{Partition: int32(i), Replicas: []int32{1, 2}}
	}
	segment := "1048576"
	for _, r := range m.l.controller.CreateTopics(m.t.Context(), []metadata.NewTopic{{
		Name: topic, Partitions: -1, ReplicationFactor: -1, Assignment: assignment, Configs: map[string]*string{"segment.bytes": &segment},
	}}, false) {
		if r.Err != nil {
			m.t.Fatal(r.Err, r.Message)
		}
	}
}

// write appends a batch somewhere, alone or in a transaction, or ends one.
func (m *fetchModel) write(topic string) {
	n := m.rng.IntN(len(m.txns))
	txn := &m.txns[n]
	if txn.open && m.rng.IntN(3) == 0 {
		m.end(topic, n)
		return
	}
	params := protocol.BatchParams{BaseTimestamp: time.Now().UnixMilli()}
	if txn.open || m.rng.IntN(4) == 0 {
		params.Transactional, params.Producer = true, &protocol.Producer{ID: int64(n), BaseSequence: txn.next}
		txn.open, txn.next = true, txn.next+1
	}
	value := make([]byte, m.rng.IntN(2*m.size))
	m.append(topic, n, protocol.AppendBatch(nil, params, []protocol.Record{{Value: value}}), storage.Client)
}

func (m *fetchModel) end(topic string, n int) {
	m.txns[n].open = false
	kind := protocol.ControlCommit
	if m.rng.IntN(2) == 0 {
		kind = protocol.ControlAbort
	}
	marker := protocol.AppendControlBatch(nil, protocol.ControlParams{TimestampMs: time.Now().UnixMilli(), ProducerID: int64(n), Type: kind})
	m.append(topic, n, marker, storage.Coordinator)
}

func (m *fetchModel) append(topic string, n int, batch []byte, origin storage.Origin) {
	if _, err := m.l.partition(topic, int32(n)).Append(batch, replication.AppendOptions{Acks: 1, Version: 13, Origin: origin}); err != nil {
		m.t.Error(err)
	}
}

// lose deletes records that some have not read yet.
func (m *fetchModel) lose(topic string) {
	p := m.l.partition(topic, int32(m.rng.IntN(len(m.txns))))
	s := p.Snapshot()
	if _, err := p.DeleteRecords(s.LogStart + m.rng.Int64N(s.HighWatermark-s.LogStart+1)); err != nil {
		m.t.Error(err)
	}
}

// anew deletes the topic and makes another of its name.
func (m *fetchModel) anew(topic string) {
	for _, r := range m.l.controller.DeleteTopics(m.t.Context(), []metadata.TopicRef{{Name: topic}}) {
		if r.Err != nil {
			m.t.Fatal(r.Err, r.Message)
		}
	}
	clear(m.txns)
	m.create(topic)
}

// lead has another broker lead a partition, or this one again.
func (m *fetchModel) lead(topic string, n int, replicas ...int32) {
	m.l.lead(topic, int32(n), replicas...)
}

// limit draws other limits: smaller than a batch, or larger than many.
func (r *modelReader) limit() {
	r.maxBytes = int32(1 + r.m.rng.IntN(r.m.size*20))
	r.partBytes = int32(1 + r.m.rng.IntN(r.m.size*6))
	r.minBytes = int32(r.m.rng.IntN(r.m.size * 3))
}

// end is how far the reader may see.
func (r *modelReader) end(n int) int64 {
	s := r.m.l.partition(r.name, int32(n)).Snapshot()
	switch {
	case r.replica >= 0:
		return s.LogEnd
	case r.isolation == 1:
		return s.LastStable
	}
	return s.HighWatermark
}

// fetchOnce asks for the partitions that want names, and reports how much it learned: how many
// batches came, and how many positions were wrong.
// Each partition with something for the reader has its turn before another has two.
func (r *modelReader) fetchOnce(wait time.Duration, want func(n int) bool) (news int) {
	req := kmsg.NewPtrFetchRequest()
	req.Version, req.ReplicaID, req.IsolationLevel = 12, r.replica, r.isolation
	req.SessionID, req.SessionEpoch = r.session, r.epoch
	req.MaxWaitMillis, req.MinBytes, req.MaxBytes = int32(wait.Milliseconds()), r.minBytes, r.maxBytes
	t, gone := kmsg.NewFetchRequestTopic(), kmsg.NewFetchRequestForgottenTopic()
	t.Topic, gone.Topic = r.name, r.name
	all := r.epoch == 0 || r.m.rng.IntN(8) == 0
	ends := make([]int64, len(r.at))
	for n, at := range r.at {
		ends[n] = r.end(n)
		switch {
		case want(n) && (all || r.told[n] != at):
			p := kmsg.NewFetchRequestTopicPartition()
			p.Partition, p.FetchOffset, p.PartitionMaxBytes = int32(n), at, r.partBytes
			t.Partitions = append(t.Partitions, p)
			if r.told[n] < 0 {
				r.passed[n] = 0
			}
			r.told[n] = at
		case !want(n) && r.told[n] >= 0:
			gone.Partitions = append(gone.Partitions, int32(n))
			r.told[n] = -1
		}
	}
	if len(t.Partitions) > 0 {
		req.Topics = append(req.Topics, t)
	}
	if len(gone.Partitions) > 0 {
		req.ForgottenTopics = append(req.ForgottenTopics, gone)
	}
	r.withheld = false
	resp := r.fetch(req)
	if resp.ErrorCode != 0 {
		r.m.t.Fatalf("fetch: %+v", resp)
	}
	if resp.SessionID != r.session || resp.SessionID == 0 {
		r.session, r.epoch = resp.SessionID, 0
	}
	if r.session != 0 {
		r.epoch++
	} else {
		clear(r.passed)
		for n := range r.told {
			r.told[n] = -1
		}
	}
	got := make([]bool, len(r.at))
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			switch p.ErrorCode {
			case 0:
			case kerr.OffsetOutOfRange.Code:
				r.at[p.Partition], got[p.Partition] = r.m.l.partition(r.name, p.Partition).Snapshot().LogStart, true
				news++
				continue
			case kerr.NotLeaderForPartition.Code:
				got[p.Partition] = true
				continue
			default:
				r.m.t.Fatalf("partition %d: %v", p.Partition, kerr.ErrorForCode(p.ErrorCode))
			}
			for rest := p.RecordBatches; len(rest) > 0; {
				b, after, err := protocol.NextBatch(rest)
				if err != nil {
					break // it was cut
				}
				if b.BaseOffset() != r.at[p.Partition] {
					r.m.t.Fatalf("partition %d goes on with %d at %d", p.Partition, b.BaseOffset(), r.at[p.Partition])
				}
				r.at[p.Partition], got[p.Partition], rest = b.LastOffset()+1, true, after
				news++
			}
		}
	}
	for n := range r.at {
		switch {
		case got[n] || r.told[n] < 0 || r.told[n] >= ends[n]:
			r.passed[n] = 0
		case !r.withheld:
			if r.passed[n]++; r.passed[n] > len(r.at) {
				r.m.t.Fatalf("replica %d, isolation %d: partition %d has something at %d and did not get it with %d answers", r.replica, r.isolation, n, r.at[n], r.passed[n])
			}
		}
	}
	return news
}

// drain reads to the end. An answer without records is right only where nothing is left.
func (r *modelReader) drain() {
	for {
		behind := false
		for n, at := range r.at {
			behind = behind || at != r.end(n) // or above it, in a topic that was made anew
		}
		got := r.fetchOnce(0, func(int) bool { return true })
		if !behind {
			return
		}
		if got == 0 && !r.withheld {
			r.m.t.Fatalf("replica %d, isolation %d: nothing comes at %v", r.replica, r.isolation, r.at)
		}
	}
}

// TestWhoKeepsFetchingReachesTheEnd: whatever the limits, whatever is written, forgotten
// and asked for again meanwhile, no partition of a session is passed over.
func TestWhoKeepsFetchingReachesTheEnd(t *testing.T) {
	seed := testutil.Seed(t)
	l := newPair(t).first
	for round := range testutil.Size(2, 12) {
		topic := fmt.Sprintf("t%d", round)
		m := newFetchModel(t, l, topic, rand.New(rand.NewPCG(seed, uint64(round))))
		if round%2 == 0 {
			m.run(topic, m.change)
		} else {
			synctest.Test(t, func(t *testing.T) {
				m.t = t
				m.run(topic, m.waitAndSee)
			})
		}
		if t.Failed() {
			return
		}
	}
}

// A session that names topics by name outlives a topic that is deleted and created again. Its partitions keep their
// places in the queue, whether the session finds them at their turn or because a follower has named them.
func TestPartitionsOfARecreatedTopicKeepTheirTurn(t *testing.T) {
	l := newPair(t).first
	for round := range uint64(20) {
		topic := fmt.Sprintf("t%d", round)
		m := newFetchModel(t, l, topic, rand.New(rand.NewPCG(1, round)))
		m.size = 100
		for _, r := range m.readers {
			r.limit()
			r.maxBytes = int32(1 + round%2*250) // full with one batch, or without room for the next
			r.drain()
		}
		m.anew(topic)
		for range 6 * len(m.txns) {
			m.write(topic)
		}
		for _, r := range m.readers {
			r.drain()
		}
	}
}

// change has things happen that sessions outlive.
func (m *fetchModel) change(topic string) time.Duration {
	switch m.rng.IntN(50) {
	case 0, 1, 2:
		m.lose(topic)
	case 3:
		m.anew(topic)
	case 4:
		n := m.rng.IntN(len(m.txns))
		m.lead(topic, n, 2, 1)
		for _, r := range m.readers {
			r.fetchOnce(0, func(int) bool { return true })
		}
		m.lead(topic, n, 1, 2)
	}
	return 0
}

// waitAndSee has several partitions get something at once while a client waits.
func (m *fetchModel) waitAndSee(topic string) time.Duration {
	time.Sleep(2 * time.Second) // all that was to be written is
	synctest.Wait()
	burst := m.rng.IntN(2 * len(m.txns))
	time.AfterFunc(time.Duration(m.rng.IntN(2000))*time.Millisecond, func() {
		for range burst {
			m.write(topic)
		}
	})
	return time.Duration(m.rng.IntN(2)) * time.Second
}

func (m *fetchModel) run(topic string, meanwhile func(topic string) time.Duration) {
	for range 100 {
		for range m.rng.IntN(4) {
			m.write(topic)
		}
		r := m.readers[m.rng.IntN(len(m.readers))]
		if m.rng.IntN(10) == 0 {
			r.limit()
		}
		paused := m.rng.IntN(4 * len(m.txns)) // none, mostly
		r.fetchOnce(meanwhile(topic), func(n int) bool { return n != paused })
	}
	meanwhile(topic)
	for n := range m.txns {
		if m.txns[n].open {
			m.end(topic, n)
		}
	}
	for _, r := range m.readers {
		r.drain()
	}
	for n := range m.txns {
		if s := m.l.partition(topic, int32(n)).Snapshot(); s.HighWatermark != s.LogEnd {
			m.t.Errorf("partition %d: the high watermark is %d, the end %d", n, s.HighWatermark, s.LogEnd)
		}
	}
}

package handler_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/coordinator/share"
	"github.com/gregor-broker/gregor/coordinator/share/sharepartition"
	"github.com/gregor-broker/gregor/coordinator/share/sharepartition/leader"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/replication"
	"github.com/gregor-broker/gregor/storage"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// noStates is a share coordinator that knows nothing and agrees to all.
type noStates struct{}

func (noStates) Read(context.Context, share.Key, int32) (*share.State, error) {
	return &share.State{Start: sharepartition.Unknown}, nil
}

func (noStates) Write(context.Context, share.Key, *share.Update) error { return nil }

// sharer is one member of a share group.
type sharer struct {
	t       *testing.T
	m       *leader.Manager
	id      string
	session *leader.Session
	epoch   int32
	topic   metadata.ID
	// passed counts for how many answers each partition of the topic has waited for its turn.
	passed []int
}

// shareLeader has what the partitions of a lab need for share groups.
func shareLeader(l *lab, committed bool) *leader.Manager {
	return leader.New(leader.Options{
		Partitions: l.partitions, Persister: noStates{}, MaxSessions: 100, Patience: time.Minute, Now: time.Now, Log: zerolog.Nop(),
		Settings: func(string) leader.Settings {
			return leader.Settings{Limits: sharepartition.Limits{Locks: 200, Deliveries: 1000, Lock: time.Hour}, Reset: leader.ResetEarliest, ReadCommitted: committed}
		},
	})
}

func (s *sharer) fetch(f leader.Fetch) []leader.Fetched {
	s.t.Helper()
	c := leader.Change{Group: "g", Member: s.id, Epoch: s.epoch}
	if s.epoch == leader.EpochOpen {
		for n := range int32(len(s.passed)) {
			c.Add = append(c.Add, leader.PartitionID{Topic: s.topic, Partition: n})
		}
	}
	session, parts, err := s.m.Open(c)
	if err != nil {
		s.t.Fatal(err)
	}
	s.session = session
	s.epoch++
	f.Member, f.Draining = s.id, s.t.Context()
	return s.m.Fetch(s.t.Context(), session, parts, f)
}

// acknowledge says the same about all records that came, and returns how many these are.
func (s *sharer) acknowledge(got []leader.Fetched, verdict sharepartition.Verdict) (records int) {
	s.t.Helper()
	for _, g := range got {
		if g.Err != nil {
			s.t.Fatal(g.Err)
		}
		g.Records.Release()
		var acks []sharepartition.Acknowledgement
		for _, d := range g.Deliveries {
			acks = append(acks, sharepartition.Acknowledgement{First: d.First, Last: d.Last, Verdicts: []int8{int8(verdict)}})
			records += int(d.Last - d.First + 1)
		}
		if err := s.m.Acknowledge(s.session.Key(g.Partition), s.id, acks, false).Wait(s.t.Context()); err != nil {
			s.t.Fatal(err)
		}
	}
	return records
}

// turns checks who had his turn, of the partitions that had something.
func (s *sharer) turns(got []leader.Fetched, free []int) {
	s.t.Helper()
	for p := range s.passed {
		switch {
		case free[p] == 0 || slices.ContainsFunc(got, func(g leader.Fetched) bool { return g.Partition.Partition == int32(p) }):
			s.passed[p] = 0
		case len(got) > 0: // else there is less than the member wants
			if s.passed[p]++; s.passed[p] >= len(s.passed) {
				s.t.Fatalf("partition %d waits for longer than %d answers", p, s.passed[p])
			}
		}
	}
}

func (l *lab) appendOf(topic string, n int32, size int) {
	l.t.Helper()
	batch := protocol.AppendBatch(nil, protocol.BatchParams{BaseTimestamp: time.Now().UnixMilli()}, []protocol.Record{{Value: make([]byte, size)}})
	if _, err := l.partition(topic, n).Append(batch, replication.AppendOptions{Acks: 1, Version: 13}); err != nil {
		l.t.Fatal(err)
	}
}

// TestShareMembersReachTheEnd: whatever the limits, each partition has its turn.
func TestShareMembersReachTheEnd(t *testing.T) {
	seed := testutil.Seed(t)
	l := newLab(t)
	for round := range 10 {
		rng := rand.New(rand.NewPCG(seed, uint64(round)))
		topic, n := fmt.Sprintf("t%d", round), 1+rng.IntN(8)
		l.create(topic, int32(n), map[string]string{"segment.bytes": "1048576"})
		id := metadata.ID(l.partition(topic, 0).TopicID())
		synctest.Test(t, func(t *testing.T) {
			m := shareLeader(l, false)
			defer m.Close()
			var members []*sharer
			for i := range 3 {
				members = append(members, &sharer{t: t, m: m, id: fmt.Sprint(i), topic: id, passed: make([]int, n)})
			}
			// A partition misses its turns while its state is loading, and the scheduler decides
			// how long that takes. A fetch from the empty topic starts every load.
			members[0].fetch(leader.Fetch{Demand: sharepartition.Demand{Most: 1, Size: 1}, MaxBytes: 1})
			synctest.Wait()
			free, left := make([]int, n), 300
			for i := 0; i < left || slices.Max(free) > 0; i++ {
				if i < left {
					p := rng.IntN(n)
					l.appendOf(topic, int32(p), rng.IntN(50_000))
					free[p]++
				} else if i > 10*left {
					t.Fatalf("%v records do not come", free)
				}
				s := members[rng.IntN(len(members))]
				got := s.fetch(leader.Fetch{
					Demand:   sharepartition.Demand{Most: 1 + rng.IntN(5), Size: 10, Exact: rng.IntN(2) == 0},
					MaxBytes: 1 + rng.IntN(200_000), MinBytes: rng.IntN(100_000), MaxWait: time.Duration(rng.IntN(2)) * time.Second,
				})
				s.turns(got, free)
				if rng.IntN(4) == 0 {
					s.acknowledge(got, sharepartition.Release)
					continue
				}
				for _, g := range got {
					free[g.Partition.Partition] -= s.acknowledge([]leader.Fetched{g}, sharepartition.Accept)
				}
			}
		})
	}
}

// TestShareMinBytesAtTheEndOfASegment: a member that wants many bytes waits only where there are
// not as many.
func TestShareMinBytesAtTheEndOfASegment(t *testing.T) {
	l := newLab(t)
	l.create("t", 1, map[string]string{"segment.bytes": "1048576"})
	const records = 40
	for range records {
		l.appendOf("t", 0, 100_000)
	}
	id := metadata.ID(l.partition("t", 0).TopicID())
	synctest.Test(t, func(t *testing.T) {
		m := shareLeader(l, false)
		defer m.Close()
		s := &sharer{t: t, m: m, id: "m", topic: id, passed: make([]int, 1)}
		begin := time.Now()
		for had := 0; had < records; {
			if d := time.Since(begin); d != 0 {
				t.Fatalf("waited %v before record %d", d, had)
			}
			had += s.acknowledge(s.fetch(leader.Fetch{
				Demand: sharepartition.Demand{Most: 500, Size: 500}, MaxBytes: 50 << 20, MinBytes: 1 << 20, MaxWait: time.Minute,
			}), sharepartition.Accept)
		}
	})
}

// TestShareMembersGetPastAbortedRecords: more of them than a window holds, in one batch and in
// many, before and after what is committed.
func TestShareMembersGetPastAbortedRecords(t *testing.T) {
	l := newLab(t)
	l.create("t", 1, nil)
	id := metadata.ID(l.partition("t", 0).TopicID())
	now, sequence := time.Now().UnixMilli(), int32(0)
	transact := func(kind protocol.ControlType, batches, records int) {
		for range batches {
			batch := protocol.AppendBatch(nil, protocol.BatchParams{
				BaseTimestamp: now, Transactional: true, Producer: &protocol.Producer{ID: 7, BaseSequence: sequence},
			}, slices.Collect(func(yield func(protocol.Record) bool) {
				for i := range records {
					yield(protocol.Record{OffsetDelta: int32(i)})
				}
			}))
			sequence += int32(records)
			if _, err := l.partition("t", 0).Append(batch, replication.AppendOptions{Acks: 1, Version: 13}); err != nil {
				t.Fatal(err)
			}
		}
		marker := protocol.AppendControlBatch(nil, protocol.ControlParams{TimestampMs: now, ProducerID: 7, Type: kind})
		if _, err := l.partition("t", 0).Append(marker, replication.AppendOptions{Acks: 1, Version: 13, Origin: storage.Coordinator}); err != nil {
			t.Fatal(err)
		}
	}
	for range 3 {
		transact(protocol.ControlAbort, 1, 500)
		transact(protocol.ControlCommit, 10, 10)
		transact(protocol.ControlAbort, 500, 1)
	}
	synctest.Test(t, func(t *testing.T) {
		m := shareLeader(l, true)
		defer m.Close()
		s := &sharer{t: t, m: m, id: "m", topic: id, passed: make([]int, 1)}
		const committed, markers = 300, 3 // the abort markers would come without a record
		had := 0
		for range 100 {
			got := s.fetch(leader.Fetch{Demand: sharepartition.Demand{Most: 50, Size: 50}, MaxBytes: 10_000, MaxWait: time.Second})
			if len(got) == 0 {
				break
			}
			had += s.acknowledge(got, sharepartition.Accept)
		}
		if had != committed+markers {
			t.Errorf("%d records and markers came, not %d", had, committed+markers)
		}
	})
}

// TestShareStateIsReadAnewInEachEpoch: only of the partition whose leader changed, and each time.
// The share coordinator of this test forgets all, so that members get their records again.
func TestShareStateIsReadAnewInEachEpoch(t *testing.T) {
	p := newPair(t)
	p.create("t", 1)
	p.create("other", 1)
	l := p.first
	m := shareLeader(l, false)
	defer m.Close()
	log := l.partition("t", 0)
	l.appendOf("t", 0, 100)
	s := &sharer{t: t, m: m, id: "m", topic: metadata.ID(log.TopicID()), passed: make([]int, 1)}
	f := leader.Fetch{Demand: sharepartition.Demand{Most: 1}, MaxBytes: 1000, MaxWait: time.Minute}
	now := f
	now.MaxWait = 0
	for epoch := range 3 {
		if n := s.acknowledge(s.fetch(f), sharepartition.Accept); n != 1 {
			t.Fatalf("epoch %d: %d records", epoch, n)
		}
		m.Leadership(replication.LeadershipChange{Partition: l.partition("other", 0)})
		if got := s.fetch(now); len(got) != 0 {
			t.Fatalf("epoch %d: %+v", epoch, got)
		}
		m.Leadership(replication.LeadershipChange{Partition: log})
		if n := m.Stats().Partitions; n != 0 {
			t.Fatalf("epoch %d: %d partitions are left", epoch, n)
		}
	}
}

package main

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/sim/internal/excuse"
	"github.com/gregor-broker/gregor/sim/internal/judge"
	"github.com/gregor-broker/gregor/storage"
)

// auditReplicaStates looks at all replicas of all topics while nobody writes. Each broker must know what its own files say, and
// the files must agree. Otherwise a fault would show only if that replica led, and a client asked it the right thing.
func (c *cluster) auditReplicaStates() {
	for h := range c.eachPartition {
		c.sim.within(recoveryBound, "P19 log matching", func() error { return c.compareReplicas(h) })
	}
}

// replicaState is one replica at one moment.
type replicaState struct {
	*judge.Replica
	m          *machine
	live       *watchedReplica
	start, end int64
}

func (c *cluster) compareReplicas(h *history) error {
	state := c.stateOf(h)
	if state == nil {
		return nil
	}
	var all []replicaState
	for _, id := range state.ISR {
		m := c.machine(id)
		if !m.serves() {
			return fmt.Errorf("%v does not serve", m)
		}
		if replicaManager(m.life.node) == nil {
			continue // a former release
		}
		r, err := m.replicaState(h)
		if err == nil {
			err = r.judgeView(h)
		}
		if err != nil {
			return fmt.Errorf("%v at %v: %w", h, m, err)
		}
		all = append(all, r)
	}
	for i := 1; i < len(all); i++ {
		if err := all[0].agreesWith(all[i], h); err != nil {
			return fmt.Errorf("%v at %v and at %v: %w", h, all[0].m, all[i].m, err)
		}
	}
	for _, r := range all {
		if err := r.judgeIndexes(); err != nil {
			return fmt.Errorf("%v at %v: %w", h, r.m, err)
		}
	}
	return nil
}

func (m *machine) replicaState(h *history) (r replicaState, err error) {
	if r.m, r.live = m, m.replicaOf(h); r.live == nil {
		return r, errors.New("the broker has no log")
	}
	log := r.live.log.Load()
	r.start, r.end = log.LogStartOffset(), log.LogEndOffset()
	if r.Replica, err = judge.Replay(h.filesAt(m).wholeBatches(), r.start, h.compacted); err != nil {
		return r, err
	}
	stored := h.filesAt(m).read()
	if stored.End != r.end || log.HighWatermark() != r.end {
		return r, fmt.Errorf("the log ends at %d, its files at %d, and the high watermark is %d", r.end, stored.End, log.HighWatermark())
	}
	epochs := excuse.Check("C2 epochs keep a batch").Unless("old compaction", !m.cluster.compactsByRules())
	if err := epochs.Filter(h.EpochsBegin(stored, r.start)); err != nil {
		return r, err
	}
	if err := r.judgeOpenTransactions(h, log.LastStableOffset()); err != nil {
		return r, err
	}
	for _, b := range r.Batches {
		if epoch := log.EpochAt(b.LastOffset()); epoch != b.LeaderEpoch() {
			return r, fmt.Errorf("offset %d has the leader epoch %d, and the broker believes %d", b.LastOffset(), b.LeaderEpoch(), epoch)
		}
	}
	return r, r.judgeProducers(log, h.compacted)
}

// judgeOpenTransactions wants every transaction to have ended, both in the files and for the broker.
func (r replicaState) judgeOpenTransactions(h *history, lastStable int64) error {
	open := slices.Collect(maps.Values(r.Open))
	if lastStable != r.end {
		open = append(open, lastStable)
	}
	belowLoss := len(open) > 0 && slices.Max(open) < min(h.lostBelow, r.end)
	if excuse.Check("P26 transactions end").Unless("old compaction", belowLoss && h.compacted && *r.live.leader != r.m.id).Fails(len(open) > 0) {
		return fmt.Errorf("a transaction does not end: the last stable offset is %d of %d, and the files have no marker for %v", lastStable, r.end, r.Open)
	}
	return nil
}

// judgeView wants the broker to have applied the partition's metadata and its topic's settings (rule 10).
func (r replicaState) judgeView(h *history) error {
	c := r.m.cluster
	view, cfg := r.live.Snapshot(), r.live.log.Load().Config()
	t := c.image().TopicByID(h.id.Topic)
	if t == nil {
		return nil
	}
	if state := t.Partitions[h.id.Partition]; view.Leader != state.Leader || view.PartitionEpoch != state.PartitionEpoch || !slices.Equal(view.Replicas, state.Replicas) {
		return fmt.Errorf("rule 10: the metadata has %+v, and the broker believes %+v", *state, view)
	}
	for key, applied := range map[string]any{
		"min.insync.replicas": view.MinISR, "segment.ms": cfg.SegmentMs, "flush.ms": cfg.FlushMs, "file.delete.delay.ms": cfg.FileDeleteDelayMs,
	} {
		if wanted := c.topicSetting(t, key); wanted != "" && wanted != fmt.Sprint(applied) {
			return fmt.Errorf("rule 10: %s is %s, and the broker believes %v", key, wanted, applied)
		}
	}
	if s := c.sim; cfg.WriteCaching != s.WriteCaching || s.Flush && cfg.FlushMessages != 1 {
		return fmt.Errorf("rule 10: the seed runs with %s, and the broker believes %+v", s.syncing(), cfg)
	}
	if policy := t.Configs["cleanup.policy"]; cfg.Compact != strings.Contains(policy, "compact") && t.Link == "" {
		return fmt.Errorf("rule 10: cleanup.policy is %q, and the broker believes %+v", policy, cfg)
	}
	return nil
}

func (r replicaState) judgeProducers(log *storage.Log, compacted bool) error {
	for _, id := range slices.Sorted(maps.Keys(r.Last)) {
		known, last := log.Producer(id), r.Last[id]
		switch {
		case !excuse.Check("P21 replicas know producers").Unless("compacted batch", compacted && (known.LastOffset < 0 || known.LastOffset > last.LastOffset())).
			Unless("forgotten producer", known.LastOffset < 0 && r.m.life.sets("producer.id.expiration.ms")).Applies():
		case known.ProducerEpoch != r.Epochs[id] && !compacted:
			return fmt.Errorf("producer %d has the epoch %d, and the broker believes %+v", id, r.Epochs[id], known)
		case known.ProducerEpoch != last.ProducerEpoch():
		case known.LastOffset != last.LastOffset() || known.LastSequence != last.LastSequence():
			return fmt.Errorf("producer %d wrote sequence %d at offset %d, and the broker believes %+v", id, last.LastSequence(), last.LastOffset(), known)
		}
	}
	return nil
}

func (r replicaState) agreesWith(other replicaState, h *history) error {
	from := max(r.start, other.start)
	switch {
	case r.end != other.end:
		return fmt.Errorf("they end at %d and %d", r.end, other.end)
	case h.inBucket > 0: // each replica deletes by its own segments
	case *r.live.leader == r.m.id && other.start < r.start, *r.live.leader == other.m.id && r.start < other.start:
		return fmt.Errorf("they start at %d and %d, and the leader's start is the higher one", r.start, other.start)
	case h.compacted:
		belowLoss := h.lostBelow > from && r.SameKeys(other.Replica, h.lostBelow) == nil
		return excuse.Check("P19 replicas have the same keys").Unless("old compaction", belowLoss).Filter(r.SameKeys(other.Replica, from))
	}
	return r.SameBatches(other.Replica, from)
}

// readAtEndOf reads from the last offset of a batch. A consumer may be taken past a batch that has lost records, so such a batch is
// read as a follower reads it.
func (r replicaState) readAtEndOf(b protocol.Batch) ([]byte, error) {
	if b.Count() > b.LastOffsetDelta() {
		data, _, err := r.live.ReadBytes(nil, b.LastOffset(), 1)
		return data, err
	}
	s, err := r.live.log.Load().Read(b.LastOffset(), 1, r.end, true)
	if err != nil {
		return nil, err
	}
	defer s.Release()
	return s.AppendTo(nil)
}

// judgeIndexes reads some batches through the broker, as a consumer would that begins there. Time passes meanwhile.
func (r replicaState) judgeIndexes() error {
	log := r.live.log.Load()
	// A further attempt must read the same batches, or it would pass sooner or later.
	sample := rand.New(rand.NewPCG(uint64(r.end), uint64(r.m.id))).Perm(len(r.Batches))
	for _, i := range sample[:min(6, len(sample))] {
		b := r.Batches[i]
		data, err := r.readAtEndOf(b)
		if err != nil {
			return err
		}
		if got, _, err := protocol.NextBatch(data); err != nil || got.BaseOffset() != b.BaseOffset() {
			return fmt.Errorf("a read from offset %d does not begin with that batch", b.LastOffset())
		}
		if b.Count() == 0 || b.IsControl() || b.BaseOffset() < r.start {
			continue
		}
		found, ok, err := log.OffsetForTimestamp(b.MaxTimestamp(), r.end)
		if err != nil {
			return err
		}
		if !ok || found.Offset > b.LastOffset() || found.Timestamp < b.MaxTimestamp() {
			return fmt.Errorf("the search for the timestamp of the batch at offset %d finds %+v", b.BaseOffset(), found)
		}
	}
	for _, b := range r.Batches {
		aborted, ended := r.Aborted[b.BaseOffset()]
		if !ended {
			continue
		}
		slice, err := log.Read(b.LastOffset(), 1, b.LastOffset()+1, true)
		if err != nil {
			return err
		}
		listed, err := slice.Aborted()
		if slice.Release(); err != nil {
			return err
		}
		if slices.ContainsFunc(listed, func(t storage.AbortedTxn) bool { return t.ProducerID == b.ProducerID() }) != aborted {
			return fmt.Errorf("the transaction at offset %d has aborted=%t, and the broker lists %v as aborted", b.BaseOffset(), aborted, listed)
		}
	}
	return nil
}

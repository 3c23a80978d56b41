package main

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/replication"
	"github.com/gregor-broker/gregor/sim/internal/excuse"
	"github.com/gregor-broker/gregor/sim/internal/judge"
	"github.com/gregor-broker/gregor/sim/internal/world"
)

// history is what has happened to one partition of any topic, as the brokers and the metadata store show it.
type history struct {
	judge.Committed
	id    metadata.PartitionID
	name  string
	files map[int32]*replicaFiles
	// changedAt is when the metadata got the partition's present state.
	changedAt time.Time
	// comparedIn is the leader epoch of the last election by log comparison. comparedAt was committed then.
	comparedIn int32
	comparedAt int64
	// losses counts the permitted losses. Without rules C1 to C6, replicas may have compacted records below lostBelow for lost records.
	losses    int
	lostBelow int64
	// dropped counts the replicas that reassignments have removed. removed has those that have not been in the ISR since.
	dropped int
	removed []int32
	// compacted says that the topic has had cleanup.policy=compact at some time.
	compacted bool
	// inBucket is the end of the records that the bucket has as a part of the log. No replica needs to have them.
	inBucket int64
	// commits are the moves of End.
	commits []commit
	// purges are the requests of an application to delete the records that it has read.
	purges []purge
	// keptStarts has the last acknowledged purge of each replica.
	keptStarts map[int32]keptStart
	// stable is the highest last stable offset of a leader.
	stable int64
	// replacedAt is when each former leader got its successor.
	replacedAt map[int32]time.Time
	// ends are the log ends of the present leader, each with a time at which the leader had reached it.
	ends []leaderEnd
	handover
}

type leaderEnd struct {
	offset int64
	at     time.Time
}

func (h *history) String() string { return h.name }

// historyOf is nil for a partition that is gone, and for one that may lose records at any time: a mirror topic's, or the side topic's.
func (c *cluster) historyOf(id metadata.PartitionID) (*history, *metadata.Topic) {
	img := c.image()
	t := img.TopicByID(id.Topic)
	if t == nil || int(id.Partition) >= len(t.Partitions) || t.Name == sideName || t.Link != "" && img.Link() != nil && img.Link().State != metadata.LinkOwn {
		return nil, nil
	}
	return c.anyHistoryOf(t, id.Partition), t
}

func (c *cluster) anyHistoryOf(t *metadata.Topic, partition int32) *history {
	id := metadata.PartitionID{Topic: t.ID, Partition: partition}
	if c.histories[id] == nil {
		c.histories[id] = &history{
			id: id, name: fmt.Sprint(t.Name, "-", partition),
			files: map[int32]*replicaFiles{}, replacedAt: map[int32]time.Time{}, keptStarts: map[int32]keptStart{},
		}
	}
	h := c.histories[id]
	h.compacted = t.Internal || c.sim.everCompacted[t.ID]
	return h
}

// eachLog yields all partitions, for their files. The histories of those that may lose records at any time have no commits.
func (c *cluster) eachLog(yield func(*history) bool) {
	for _, t := range c.image().Topics() {
		for n := range t.Partitions {
			if !yield(c.anyHistoryOf(t, int32(n))) {
				return
			}
		}
	}
}

// eachPartition yields the partitions that have a history, with their present states.
func (c *cluster) eachPartition(yield func(*history, *metadata.Partition) bool) {
	for _, t := range c.image().Topics() {
		for n, state := range t.Partitions {
			if h, _ := c.historyOf(metadata.PartitionID{Topic: t.ID, Partition: int32(n)}); h != nil && !yield(h, state) {
				return
			}
		}
	}
}

// stateOf is nil once the topic is deleted.
func (c *cluster) stateOf(h *history) *metadata.Partition {
	if t := c.image().TopicByID(h.id.Topic); t != nil {
		return t.Partitions[h.id.Partition]
	}
	return nil
}

// watchedReplica is a replica in a running node, with the offsets that it last showed as a leader.
type watchedReplica struct {
	replicaView
	id                           metadata.PartitionID
	epoch                        int32
	start, stable, highWatermark int64
	// syncedAt is when the replica was last seen as a new leader, or with all committed records on its disk.
	syncedAt time.Time
	// unsureAt is when the replica was last seen in doubt whether it still leads.
	unsureAt time.Time
}

func (r *watchedReplica) noteIfUnsure() {
	if r.isUnsureOfLeading() {
		r.unsureAt = time.Now()
	}
}

// replicaOf is nil unless the machine's process has a replica of the partition.
func (m *machine) replicaOf(h *history) *watchedReplica {
	if m.life == nil {
		return nil
	}
	i := slices.IndexFunc(m.life.replicas, func(r *watchedReplica) bool { return r.id == h.id && r.isPresent() && r.log.Load() != nil })
	if i < 0 {
		return nil
	}
	return m.life.replicas[i]
}

// watchReplicas judges each move of a high watermark in one life of a machine, and looks at its leaders twice a second.
func (m *machine) watchReplicas(l *life) {
	manager := replicaManager(l.node)
	if l.watched = manager == nil; l.watched {
		return
	}
	defer m.planTrialCuts(l)()
	watch := func(p *replication.Partition) {
		if slices.ContainsFunc(l.replicas, func(r *watchedReplica) bool { return r.Partition == p }) {
			return
		}
		r, moved := &watchedReplica{replicaView: viewOf(p), id: metadata.PartitionID{Topic: p.TopicID(), Partition: p.Index()}, epoch: -1}, false
		l.replicas = append(l.replicas, r)
		p.OnHighWatermark(func(mark int64) {
			// A follower begins with the high watermark of its checkpoint, and has not compared its log yet.
			if m.life == l && (moved || *r.leader == m.id) {
				m.noteMirrorCommit(r, mark)
				m.judgeCommit(r, mark)
			}
			moved = true
		})
	}
	manager.OnLeadership(func(change replication.LeadershipChange) {
		if change.Leader {
			watch(change.Partition)
		}
	})
	for ; m.life == l; world.Sleep(500 * time.Millisecond) {
		present := slices.Collect(manager.Partitions)
		l.replicas = slices.DeleteFunc(l.replicas, func(r *watchedReplica) bool { return !slices.Contains(present, r.Partition) })
		for _, r := range l.replicas {
			m.judgeLeader(r)
			r.noteIfUnsure()
		}
		for _, p := range present {
			watch(p)
		}
		l.watched = true
	}
}

// judgeCommit takes a high watermark for the claim that all below it is committed. The replica's own log must not contradict an
// earlier claim, and all replicas that could be elected without a log comparison must have the records already.
func (m *machine) judgeCommit(r *watchedReplica, mark int64) {
	c := m.cluster
	h, t := c.historyOf(r.id)
	if h == nil {
		return
	}
	if *r.leaderEpoch < h.comparedIn {
		if *r.leader == m.id && mark > h.comparedAt {
			c.judgeLateCommit(h, t, m, mark)
		}
		return
	}
	m.judgeLeader(r)
	delete(m.torn, h) // the replica may have been created again beside an offline directory
	files := h.filesAt(m)
	if agreed := files.agreed(mark); agreed < min(mark, h.End) {
		m.s.failf("P19 log matching: %v has the high watermark %d in %v, and lacks the committed record at offset %d", m, mark, h, agreed)
	}
	if mark > h.End {
		m.judgeSyncedCommit(h, r, mark)
		from := h.End
		h.Extend(files.readRange(from, mark), mark)
		c.commits++
		h.commits = append(h.commits, commit{mark, c.commits})
		c.enterCommitted(t, files, from, mark)
		c.judgeRanks(h, t)
	}
}

// judgeLeader wants a leader's offsets in order, and none of them to move back within its epoch.
func (m *machine) judgeLeader(r *watchedReplica) {
	log := r.log.Load()
	h, t := m.cluster.historyOf(r.id)
	if h != nil && log != nil && r.isPresent() {
		m.judgeLocalStart(h, t, log.LogStartOffset())
	}
	if h == nil || log == nil || !r.isPresent() || *r.leader != m.id || t.Partitions[r.id.Partition].LeaderEpoch != *r.leaderEpoch {
		return
	}
	start, stable, mark := log.LogStartOffset(), log.LastStableOffset(), log.HighWatermark()
	if mark > log.LogEndOffset() || r.epoch == *r.leaderEpoch && (start < r.start || max(stable, start) < r.stable || mark < r.highWatermark) {
		m.s.failf("P17 watermark order: log start, last stable offset and high watermark of %v at %v went from %v to %v, and the log ends at %d",
			h, m, []int64{r.start, r.stable, r.highWatermark}, []int64{start, stable, mark}, log.LogEndOffset())
	}
	if limit := log.Config().RetentionBytes; r.epoch == *r.leaderEpoch && start > r.start && log.Size() < limit && t.Configs["remote.storage.enable"] != "true" && !m.s.deletesRecords(t) {
		m.s.failf("P18 repeatable read: retention has left %d bytes of %v at %v, with retention.bytes=%d", log.Size(), h, m, limit)
	}
	if t.Configs["remote.storage.enable"] != "true" { // otherwise the tier key has the log start
		m.judgeKeptStart(h, start)
	}
	m.judgeInheritedRecords(h, r)
	r.epoch, r.start, r.stable, r.highWatermark = *r.leaderEpoch, start, stable, mark
	h.Start, h.stable = max(h.Start, start), max(h.stable, stable)
	if len(h.ends) == 0 || h.ends[len(h.ends)-1].offset != *r.logEnd {
		h.ends = append(h.ends, leaderEnd{*r.logEnd, time.Now()})
	}
}

// deletesRecords tells whether an operator has asked to delete records of a topic.
func (s *simulation) deletesRecords(t *metadata.Topic) bool {
	known := s.topicByID(t.ID)
	return known == nil || slices.ContainsFunc(known.partitions, func(p *partition) bool { return p.DeleteBefore > 0 })
}

// judgeRanks wants all committed records on the disks of the ISR and the ELR (rules 5 to 7).
func (c *cluster) judgeRanks(h *history, t *metadata.Topic) {
	state := t.Partitions[h.id.Partition]
	complete := state.ISR
	if len(state.ELR) > 0 && len(state.ISR) < state.RequiredISR(c.minISR(t)) { // otherwise min.insync.replicas was just lowered
		complete = slices.Concat(state.ISR, state.ELR)
	}
	for _, id := range complete {
		m := c.machine(id)
		agreed := h.filesAt(m).agreed(h.End)
		if excuse.Check("P20 ISR and ELR are complete").Unless("unknown damage", !m.accountedFor()).
			Unless("emptying log", agreed < h.End && m.isEmptying(h)).Fails(agreed < h.End) {
			c.sim.failf("P20 lost on disk: %v is committed up to offset %d, and %v has it up to %d%s: %+v", h, h.End, m, agreed, m.lastDamage(), *state)
		}
	}
}

// isEmptying tells whether a replica has no segments while all committed records have expired. A truncation to the log start replaces
// all segments, and the replica has none for a moment. A follower's retention may run before its leader's.
func (m *machine) isEmptying(h *history) bool {
	r := m.replicaOf(h)
	return (h.Start == h.End || r != nil && r.log.Load().LogStartOffset() == h.End) && !h.filesAt(m).exists()
}

// minISR is min.insync.replicas as the metadata has it, or 1 if each broker has its own.
func (c *cluster) minISR(t *metadata.Topic) int {
	n, _ := strconv.Atoi(c.topicSetting(t, "min.insync.replicas")) // 0 if it is not set
	return max(n, 1)
}

func (c *cluster) topicSetting(t *metadata.Topic, key string) string {
	if value, own := t.Configs[key]; own {
		return value
	}
	return c.image().Config(metadata.ConfigResource{Type: metadata.ConfigBroker})[key]
}

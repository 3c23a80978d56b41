package metadata_test

import (
	"fmt"

	"github.com/gregor-broker/gregor/metadata"
)

// set has a bit for each of the brokers, or records, 1 to 3.
type set uint8

func one(id uint8) set          { return 1 << id }
func (s set) has(id uint8) bool { return s&one(id) != 0 }

func (s set) ids() (ids []int32) {
	for id := uint8(1); id <= 3; id++ {
		if s.has(id) {
			ids = append(ids, int32(id))
		}
	}
	return ids
}

func setOf(ids []int32) (s set) {
	for _, id := range ids {
		s |= one(uint8(id))
	}
	return s
}

// part is a metadata.Partition without its epochs. Leader 0 is none.
type part struct {
	order                                   [3]uint8
	leader                                  uint8
	isr, elr, lke, adding, removing, former set
	givingBack                              bool
}

func (p part) replicas() set { return (one(p.order[0]) | one(p.order[1]) | one(p.order[2])) &^ 1 }

func (p part) metadata() *metadata.Partition {
	m := &metadata.Partition{
		Leader: metadata.NoLeader, ISR: p.isr.ids(), ELR: p.elr.ids(), LastKnownELR: p.lke.ids(), Adding: p.adding.ids(), Removing: p.removing.ids(),
		GivingBack: p.givingBack, FormerLeaders: p.former.ids(),
	}
	if p.leader != 0 {
		m.Leader = int32(p.leader)
	}
	for _, id := range p.order {
		if id != 0 {
			m.Replicas = append(m.Replicas, int32(id))
		}
	}
	return m
}

// history has all records that were ever written, numbered from 1. A record names the one before
// it, so that a log is the number of its last record, and 0 is the empty log.
type history struct{ before, epoch, length [4]uint8 }

func (h *history) prefix(log, n uint8) uint8 {
	for h.length[log] > n {
		log = h.before[log]
	}
	return log
}

func (h *history) has(log, other uint8) bool { return h.prefix(log, h.length[other]) == other }

func (h *history) records(log uint8) (all set) {
	for ; log != 0; log = h.before[log] {
		all |= one(log)
	}
	return all
}

func (h *history) common(a, b uint8) uint8 {
	for !h.has(b, a) {
		a = h.before[a]
	}
	return a
}

type disk struct {
	log, start uint8
	noEpoch    bool // it does not know the epoch of the record before its start
}

// degraded are the brokers with a degraded replica. One kind can hand over and stays in the ISR, as a replica
// on probation does too (TestProbationOnlyMovesTheLeadership). The other kind does neither.
type degraded struct{ maintained, stalled set }

func (d degraded) health(id int32) metadata.Degradation {
	switch {
	case d.stalled.has(uint8(id)):
		return metadata.Stalled
	case d.maintained.has(uint8(id)):
		return metadata.InMaintenance
	}
	return metadata.Healthy
}

func (s *state) dispensable(id uint8) bool {
	return s.stalled.has(id) && metadata.Health(s.health).Dispensable(int32(id), isrs[s.isr], s.requiredISR())
}

type state struct {
	part
	history
	disks  [4]disk
	hw     [4]uint8
	synced [4]uint8 // with scenario.syncs: how many records a power cut leaves at least
	cut    [4]uint8 // with mayRestoreHot: the log before its last truncation in this run

	bucket uint8 // the log that the bucket has

	// offline are the brokers that are up and have lost the directory of the log.
	up, fenced, unregistered, clean, offline set

	degraded

	// The leader's memory: the offset of each follower's last fetch plus 1, who has caught up
	// within replica.lag.time.max.ms, and whether its epoch has a record.
	fetched    [4]uint8
	caughtUp   set
	epochStart uint8
	wrote      bool

	// Only the judge knows these. committed is the log up to the highest high watermark, acked those
	// of its records that the leader committed which appended them. kafka is Kafka's last known leader.
	acked                   set
	committed, kafka        uint8
	written, crashes, moves uint8

	minISR uint8
}

func (s *state) requiredISR() int {
	return (&metadata.Partition{Replicas: isrs[s.replicas()], Adding: isrs[s.adding]}).RequiredISR(int(s.minISR))
}

func (s *state) end(id uint8) uint8 { return s.length[s.disks[id].log] }
func (s *state) leads() bool        { return s.up.has(s.leader) }

func (s state) String() string {
	logs := ""
	for id := uint8(1); id <= 3; id++ {
		var records []string
		for n := range s.end(id) {
			r := s.prefix(s.disks[id].log, n+1)
			records = append(records, fmt.Sprintf("%c%d", map[bool]uint8{false: 'a', true: 'A'}[n < s.disks[id].start]+r-1, s.epoch[r]))
		}
		logs += fmt.Sprint(" ", records)
	}
	return fmt.Sprintf("leader %d ISR %v ELR %v last known %v logs%s committed %d", s.leader, s.isr.ids(), s.elr.ids(), s.lke.ids(), logs, s.length[s.committed])
}

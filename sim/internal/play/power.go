package main

import (
	"maps"
	"math/rand/v2"
	"path"
	"slices"
	"time"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/sim/internal/judge"
	"github.com/gregor-broker/gregor/sim/internal/world"
	"github.com/gregor-broker/gregor/storage/journal"
)

const powerCut = "a power cut"

// cutPower closes no connection. The others hear nothing until the machine is back.
func cutPower(m *machine) func() {
	synced := m.syncedOffsets()
	end := inTurn(m.s.separate(m.host, m.s.network.Hosts()...), m.end((*world.Process).Vanish))
	m.losePower(synced)
	return end
}

// cutPowerOnceOrTwice sometimes cuts the power again while the node starts.
func cutPowerOnceOrTwice(m *machine) func() {
	return inTurn(cutPower(m), func() { mayLosePowerAgain(m) })
}

func mayLosePowerAgain(machines ...*machine) {
	if !oneIn(3) {
		return
	}
	world.Sleep(rand.N(pick[time.Duration](10, 100) * machines[0].disk.Latency))
	machines[0].s.tracef("FAULT the power of %v fails again", machines)
	endTogether(machines, cutPower)()
}

// syncedOffsets say what a running node takes for durable: the records below recoveryPoint in their segments, and those below durable
// there or in the journal.
type syncedOffsets struct{ recoveryPoint, durable int64 }

func (m *machine) syncedOffsets() map[*history]syncedOffsets {
	synced := map[*history]syncedOffsets{}
	for h := range m.cluster.eachLog {
		if r := m.replicaOf(h); r != nil && r.log.Load().Err() == nil {
			synced[h] = syncedOffsets{r.log.Load().RecoveryPoint(), r.log.Load().Durable()}
		}
	}
	return synced
}

// tornLog is a log of which a power cut has taken a tail.
type tornLog struct {
	// intact is the first offset that the segments have lost. The journal has the batches that follow, as far as they were synced.
	intact    int64
	journaled []judge.Span
}

// recovered is what a start has to make of the files.
func (t tornLog) recovered(files judge.Stored) judge.Stored {
	files.Batches = slices.DeleteFunc(files.Batches, func(b judge.Span) bool { return b.First >= t.intact })
	if files.End = min(files.End, t.intact); files.End == t.intact && len(t.journaled) > 0 {
		files.Batches, files.End = append(files.Batches, t.journaled...), t.journaled[len(t.journaled)-1].End
	}
	return files
}

// losePower tears what was not synced, and notes how much of each log is left.
func (m *machine) losePower(synced map[*history]syncedOffsets) {
	before, starts := map[*history][]protocol.Batch{}, map[*history]int64{}
	for h := range m.cluster.eachLog {
		before[h], starts[h] = h.filesAt(m).wholeBatches(), h.filesAt(m).start()
	}
	m.lostPower = true
	if m.disk.LosePower(); !m.s.Flush {
		m.damage(powerCut)
	}
	if m.torn == nil {
		m.torn = map[*history]tornLog{}
	}
	journals := map[string]judge.Journal{}
	for _, dir := range m.s.LogDirs {
		journals[dir] = judge.ReadJournal(m.journalFiles(dir))
	}
	for h := range m.cluster.eachLog {
		if _, earlier := m.torn[h]; earlier {
			continue // what has survived one power cut is durable
		}
		files, left := h.filesAt(m), map[judge.Span]bool{} // a torn sector may have changed a base offset, which no CRC covers
		for _, b := range files.wholeBatches() {
			left[spanOf(b)] = true
		}
		kept := slices.IndexFunc(before[h], func(b protocol.Batch) bool { return !left[spanOf(b)] })
		if kept < 0 {
			kept = len(before[h])
		}
		t := tornLog{intact: starts[h]}
		if kept > 0 { // compaction may have left a gap before the next batch
			t.intact = before[h][kept-1].LastOffset() + 1
		}
		t.journaled = journals[files.logDir()].Continue(h.id.Topic, h.id.Partition, t.intact)
		if offsets, runs := synced[h]; runs {
			m.judgePowerCut(h, before[h][kept:], t.journaled, offsets)
		}
		if kept < len(before[h]) {
			m.torn[h] = t
		}
	}
}

// judgePowerCut wants the journal to have the batches that the segments have lost, up to Log.Durable at least, and no others.
func (m *machine) judgePowerCut(h *history, lost []protocol.Batch, journaled []judge.Span, synced syncedOffsets) {
	if len(lost) > 0 && lost[0].BaseOffset() < synced.recoveryPoint {
		m.s.failf("P20 lost on disk: a power cut took offset %d of %v from %v, below the recovery point %d", lost[0].BaseOffset(), h, m, synced.recoveryPoint)
	}
	for i, b := range journaled {
		if b.End > synced.recoveryPoint && (i >= len(lost) || b != spanOf(lost[i])) {
			m.s.failf("P20 journal: after a power cut, %v would get back the batch %+v of %v, which a truncation has removed", m, b, h)
		}
	}
	if n := len(journaled); n < len(lost) && lost[n].BaseOffset() < synced.durable {
		m.s.failf("P20 lost on disk: a power cut took offset %d of %v from %v, which was durable up to %d", lost[n].BaseOffset(), h, m, synced.durable)
	}
	if len(journaled) > 0 {
		m.s.count("logs whose tail only the journal had after a power cut")
	}
}

// forgetTorn is called when a node has recovered its logs, except for those in offline directories.
func (m *machine) forgetTorn() {
	maps.DeleteFunc(m.torn, func(h *history, _ tornLog) bool { return !slices.Contains(m.life.offlineDirs, h.filesAt(m).logDir()) })
}

func (m *machine) journalFiles(dir string) (contents [][]byte) {
	for _, name := range append(journal.Files[:], "gregor.journal.0", "gregor.journal.1") { // the latter are those of release 0.9.0
		if info, err := m.disk.Files.Stat(path.Join(dir, name)); err == nil && !info.Dir {
			contents = append(contents, m.readFile(path.Join(dir, name)))
		}
	}
	return contents
}

func (m *machine) hasJournal() bool {
	return slices.ContainsFunc(m.s.LogDirs, func(dir string) bool {
		has, err := journal.NeedsReplay(m.disk.Files, dir)
		return has || err != nil
	})
}

// judgeSyncedCommit wants a leader to commit only what it has on its disk.
func (m *machine) judgeSyncedCommit(h *history, r *watchedReplica, mark int64) {
	if durable := r.log.Load().Durable(); !m.s.WriteCaching && *r.leader == m.id && durable < mark {
		m.s.failf("P20 not on disk: %v has committed %v up to offset %d, and has synced it up to %d", m, h, mark, durable)
	}
}

// judgeInheritedRecords wants a new leader with a sound disk to sync the committed records soon, even if nobody writes.
func (m *machine) judgeInheritedRecords(h *history, r *watchedReplica) {
	const longestSync = 3 * time.Second
	log := r.log.Load()
	if r.epoch != *r.leaderEpoch || log.Durable() >= log.HighWatermark() || m.s.WriteCaching || m.hadDiskErrors || !m.wellSince(r.syncedAt) {
		r.syncedAt = time.Now()
	} else if time.Since(r.syncedAt) > longestSync {
		m.s.failf("P20 not on disk: %v has inherited %v up to offset %d, and has synced it up to %d", m, h, log.HighWatermark(), log.Durable())
	}
}

package main

import (
	"bytes"
	"context"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/sim/internal/judge"
	"github.com/gregor-broker/gregor/sim/internal/world"
	"github.com/gregor-broker/gregor/storage"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// A real power cut takes the cluster a minute to get over, so a seed has few of them, and they rarely meet the short moments in which a
// wrong order of writes would lose records. A trial cut only copies a running broker's disk as a power cut would leave it, and opens the
// logs of that copy. The cluster does not notice.

// trialCutPause bounds the cost of a machine's trial cuts.
const trialCutPause = 400 * time.Millisecond

// cutsPerCollection bounds the memory of the copies of disks.
const cutsPerCollection = 25

// planTrialCuts has trial cuts follow some of the disk's operations until the life ends, above all those that rename, truncate or remove.
func (m *machine) planTrialCuts(l *life) (end func()) {
	var next time.Time
	return m.disk.Inject(func(op vfs.Op) *vfs.Fault {
		isSegment, isJournal := strings.HasSuffix(op.Name, ".log") || strings.HasSuffix(op.Name, ".next"), strings.Contains(op.Name, "gregor.journal")
		cuts := 0
		switch {
		case isSegment && op.Kind == vfs.OpTruncate: // rare, so it does not wait for the pause
			cuts = 6
		case time.Now().Before(next):
		case (isSegment || isJournal) && (op.Kind == vfs.OpRemove || op.Kind == vfs.OpRename) && oneIn(2),
			op.Kind == vfs.OpSync && (isSegment || strings.HasSuffix(op.Name, "partition.metadata")) && oneIn(4),
			op.Kind == vfs.OpSync && isJournal && oneIn(20):
			cuts, next = 1+rand.N(2), time.Now().Add(trialCutPause)
		}
		for range cuts {
			time.AfterFunc(world.UpTo(pick[time.Duration](1, 3, 10, 50)*m.disk.Latency+time.Millisecond), func() {
				if m.life == l && !m.hadDiskErrors {
					m.cutOnTrial()
				}
			})
		}
		return nil
	})
}

// promisedLog is what a running broker has of a log.
type promisedLog struct {
	h       *history
	name    storage.TopicPartition
	start   int64
	batches map[judge.Span]protocol.Batch
	syncedOffsets
}

// cutOnTrial does not block before it has the copy of the disk.
func (m *machine) cutOnTrial() {
	var promised []promisedLog
	for h := range m.cluster.eachLog {
		if r := m.replicaOf(h); r != nil && r.log.Load().Err() == nil && !r.log.Load().Closed() {
			log := r.log.Load()
			synced := syncedOffsets{log.RecoveryPoint(), log.Durable()}
			if synced.durable > log.LogEndOffset() {
				m.s.failf("P20 not on disk: %v takes %v for durable up to %d, but it ends at %d", m, h, synced.durable, log.LogEndOffset())
			}
			promised = append(promised, promisedLog{h, log.TopicPartition(), log.LogStartOffset(), m.batchesOn(m.disk.Files, h), synced})
		}
	}
	disk := m.disk.Files.CrashClone(rand.Uint64())
	killed := oneIn(4)
	if killed {
		disk = m.disk.Files.KillClone()
	}
	disk.SetCapacity(1 << 40)
	untouched := disk.KillClone()
	if killed || oneIn(3) {
		disk = m.cutDuringOrAfterStart(disk)
	}
	logs := m.openOnTrial(disk)
	defer closeWithoutFlush(logs)
	for _, p := range promised {
		m.judgeTrialCut(p, logs.Log(p.name), m.batchesOn(untouched, p.h), m.batchesOn(disk, p.h))
	}
	m.s.count("trial power cuts")
	if m.s.trialCuts++; m.s.trialCuts%cutsPerCollection == 0 {
		world.CollectSoon()
	}
}

func (m *machine) cutDuringOrAfterStart(disk *vfs.Mem) (left *vfs.Mem) {
	syncs := rand.N(pick(4, 40, 400))
	defer closeWithoutFlush(m.openOnTrial(vfs.NewFaulty(disk, func(op vfs.Op) *vfs.Fault {
		if op.Kind == vfs.OpSync || op.Kind == vfs.OpSyncDir {
			if syncs--; syncs < 0 && left == nil {
				left = disk.CrashClone(rand.Uint64())
			}
		}
		return nil
	})))
	if left == nil {
		left = disk.CrashClone(rand.Uint64())
	}
	return left
}

func (m *machine) openOnTrial(disk vfs.FS) *storage.Manager {
	logs, err := storage.Open(storage.Options{FS: disk, Dirs: m.s.LogDirs, NodeID: m.id, RecoveryThreads: 1})
	if err != nil {
		m.s.failf("P20 lost on disk: after a power cut, %v would not start: %v", m, err)
	}
	return logs
}

func closeWithoutFlush(logs *storage.Manager) {
	ended, cancel := context.WithCancel(context.Background())
	cancel()
	_ = logs.Close(ended) // it reports that it has flushed nothing
}

// batchesOn reads a replica from a disk that may be a copy.
func (m *machine) batchesOn(disk *vfs.Mem, h *history) map[judge.Span]protocol.Batch {
	reader := &machine{s: m.s, cluster: m.cluster, id: m.id, disk: &world.Disk{Files: disk}}
	files, batches := &replicaFiles{m: reader, h: h, disk: disk, headers: map[string]*segmentHeaders{}}, map[judge.Span]protocol.Batch{}
	for _, b := range files.wholeBatches() {
		batches[spanOf(b)] = b
	}
	return batches
}

// judgeTrialCut compares a log after the start with the running broker's. The cleaner may be at work below the recovery point, and the
// segments may still have what a truncation is just removing. log is nil if the start has not found it.
func (m *machine) judgeTrialCut(p promisedLog, log *storage.Log, inSegments, recovered map[judge.Span]protocol.Batch) {
	for span, b := range p.batches {
		if span.End <= p.start || span.End > p.durable {
			continue
		}
		if log == nil || log.LogEndOffset() < span.End || span.First >= p.recoveryPoint && !bytes.Equal(recovered[span], b) {
			m.s.failf("P20 lost on disk: a power cut would take the batch %+v of %v from %v, which is durable up to %d", span, p.h, m, p.durable)
		}
	}
	for span, b := range recovered {
		if span.End > p.recoveryPoint && !bytes.Equal(p.batches[span], b) && inSegments[span] == nil {
			m.s.failf("P20 journal: after a power cut, %v would get back the batch %+v of %v, which a truncation has removed", m, span, p.h)
		}
	}
}

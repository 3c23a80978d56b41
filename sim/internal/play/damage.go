package main

import (
	"path"
	"slices"
	"strings"

	"github.com/gregor-broker/gregor/sim/internal/excuse"
	"github.com/gregor-broker/gregor/sim/internal/world"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// diskHistory is what has happened to the disks of a machine, and how much of that the controller can know.
type diskHistory struct {
	// damages are the events that may have taken committed records from the disks.
	damages []string
	// damagesAtStart counts those before the start of each process, and accounted those before the last one that got a broker epoch.
	damagesAtStart map[*world.Process]int
	accounted      int
	// settledDamages counts those before the cluster last settled.
	settledDamages int
	// fileLosses counts those that are no power cuts, and settledFileLosses those of them before the cluster last settled.
	fileLosses, settledFileLosses int
	// checkpointRemovals lose no record, but after a clean stop only a checkpoint has a log start that lies within a segment.
	checkpointRemovals int
	// outdated says that a disk has gone back in time since then, or has outlasted the registration of its broker.
	outdated bool
	// registered is the process that registered last, and granted the last one that got a broker epoch.
	registered, granted *world.Process
	// shutDown are the processes that may have left the proof of a clean shutdown.
	shutDown []*world.Process
	// grantedEpoch is the broker's last epoch, servedEpoch the last one in which it was not fenced.
	grantedEpoch, servedEpoch int64
	// lostPower says that the machine has had a power cut. With flush.messages=1 that is no damage, but can take a log without records.
	lostPower bool
	// torn has the logs of which a power cut has taken a tail, until a node has recovered them.
	torn     map[*history]tornLog
	snapshot *snapshot
	// unmounted is a log directory whose disk is not mounted, or "".
	unmounted string
}

type snapshot struct {
	files   *vfs.Mem
	epoch   int64
	foreign []string
}

// accountedFor tells whether the ranks of the machine's replicas take all damage into account.
func (d *diskHistory) accountedFor() bool { return d.accounted == len(d.damages) }

// hasLostFiles tells whether the machine has suffered more than power cuts since the cluster last settled.
func (d *diskHistory) hasLostFiles() bool { return d.fileLosses > d.settledFileLosses }

// lastDamage explains a finding.
func (d *diskHistory) lastDamage() string {
	if len(d.damages) == 0 {
		return ""
	}
	return " (after " + d.damages[len(d.damages)-1] + ")"
}

func (m *machine) damage(what string) {
	m.s.tracef("%v suffers %s", m, what)
	if m.damages = append(m.damages, what); what != powerCut {
		m.fileLosses++
	}
}

// forgetDiskFaults ends their excuses when the cluster has recovered.
func (c *cluster) forgetDiskFaults() {
	for _, m := range c.machines {
		m.outdated, m.settledFileLosses = false, m.fileLosses
		m.settledDamages, m.hadDiskErrors = len(m.damages), m.hadDiskErrors && (!m.serves() || len(m.life.offlineDirs) > 0)
	}
}

// mishaps lose some or all records of a broker that is down.
var mishaps = []func(*machine){(*machine).replaceDisks, (*machine).loseLogs, (*machine).restoreSnapshot}

func (m *machine) suffer(mishap func(*machine)) {
	if m.unmounted == "" {
		m.tamper(mishap)
	}
}

func (m *machine) replaceDisks() {
	if !m.cluster.disaster.mayEmpty(m) {
		return
	}
	if int(m.id) <= m.s.Brokers && m.cluster.image().Broker(m.id) == nil {
		m.damage("a replacement of the unregistered machine")
	} else {
		m.damage("a replacement of its disks")
	}
	m.disk.Files, m.foreign, m.torn, m.snapshot, m.outdated = vfs.NewMem(), nil, nil, nil, false
}

// loseLogs removes the segments of some partitions, or their whole directories.
func (m *machine) loseLogs() {
	m.damage("a removal of logs")
	whole := oneIn(2)
	for h := range m.cluster.eachPartition {
		if oneIn(2) {
			continue
		}
		m.remove("the segments of "+h.String(), func(name string) bool { return strings.Contains(name, "/"+h.String()+"/0") })
		for _, dir := range m.s.LogDirs {
			if whole {
				m.s.check(m, m.disk.Files.RemoveAll(path.Join(dir, h.String())))
			}
		}
	}
}

// mayTakeSnapshot sometimes copies the disks, whether or not the node runs.
func (m *machine) mayTakeSnapshot() {
	if m.unmounted == "" && len(m.torn) == 0 && (m.s.Lossy || m.s.Disasters) && (m.snapshot == nil || oneIn(3)) {
		m.snapshot = &snapshot{m.disk.Files.KillClone(), m.grantedEpoch, slices.Clone(m.foreign)}
	}
}

// restoreSnapshot removes the stamps, as docs/emergencies/failed-disk.md says, unless gregor promises to notice the snapshot by itself.
func (m *machine) restoreSnapshot() {
	if m.snapshot == nil || !m.cluster.disaster.mayEmpty(m) {
		m.loseLogs()
		return
	}
	m.damage("a restore of a snapshot")
	m.disk.Files, m.foreign, m.torn, m.outdated = m.snapshot.files.KillClone(), slices.Clone(m.snapshot.foreign), nil, true
	if m.servedEpoch <= m.snapshot.epoch || oneIn(4) {
		m.remove("its stamps", func(name string) bool { return path.Base(name) == "gregor.stamp" })
	}
}

// unmountedPrefix is where the files of a disk are while it is not mounted.
const unmountedPrefix = "/unmounted"

// unmountDisk restarts a node without one of its disks. What the node writes to the bare mount point is hidden by the next mount.
func unmountDisk(m *machine) func() {
	restart, _ := m.stop()
	defer restart()
	dir := pick(m.s.LogDirs...)
	if _, err := m.disk.Files.Stat(dir); err != nil || m.unmounted != "" || !m.cluster.disaster.mayEmpty(m) {
		return func() {}
	}
	m.damage("a start without its disk " + dir)
	m.unmounted, m.foreign = dir, nil
	m.tamper(func(m *machine) {
		m.s.check(m, m.disk.Files.MkdirAll(unmountedPrefix))
		m.s.check(m, m.disk.Files.Rename(dir, unmountedPrefix+dir))
	})
	return func() {
		restart, _ := m.stop()
		defer restart()
		m.damage("the return of its disk " + dir)
		m.unmounted, m.foreign, m.outdated = "", nil, true
		m.tamper(func(m *machine) {
			m.s.check(m, m.disk.Files.RemoveAll(dir))
			m.s.check(m, m.disk.Files.Rename(unmountedPrefix+dir, dir))
		})
	}
}

// noteStoredLogs is called before a node starts. It returns the judge of the start, which must keep all committed records that
// the disks had.
func (m *machine) noteStoredLogs() (judgeRecovery func()) {
	type storedLog struct {
		h               *history
		agreed          int64
		losses, dropped int
	}
	var had []storedLog
	for h, state := range m.cluster.eachPartition {
		if slices.Contains(state.Replicas, m.id) {
			had = append(had, storedLog{h, h.filesAt(m).agreed(h.End), h.losses, h.dropped})
		}
	}
	strays := m.strays()
	return func() {
		newStrays := slices.DeleteFunc(m.strays(), func(name string) bool { return slices.Contains(strays, name) })
		for _, was := range had {
			h := was.h
			setAside := slices.ContainsFunc(newStrays, func(name string) bool { return strings.HasPrefix(name, h.String()+".") })
			if was.agreed <= h.Start || m.cluster.stateOf(h) == nil || h.dropped != was.dropped {
				continue
			}
			has := h.filesAt(m).agreed(was.agreed)
			if excuse.Check("P20 a start keeps the logs").Unless("stray", setAside).Unless("loss", h.losses != was.losses).
				Unless("old compaction", h.compacted && h.losses > 0 && !m.cluster.compactsByRules()).Fails(has < was.agreed) {
				m.s.failf("P20 lost on disk: %v had %v up to offset %d before its start, and has it up to %d%s", m, h, was.agreed, has, m.lastDamage())
			}
		}
	}
}

func (m *machine) strays() (names []string) {
	for _, dir := range m.s.LogDirs {
		entries, _ := m.disk.Files.List(dir) // a new disk has no directories
		for _, e := range entries {
			if strings.HasSuffix(e.Name, "-stray") {
				names = append(names, e.Name)
			}
		}
	}
	return names
}

package replication

import (
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/internal/diskwatch"
	"github.com/gregor-broker/gregor/metadata"
)

// This file is what a broker does about its own degraded log directories: it reports their replicas
// to the cluster, and rejects the requests that would hang.

// errStalled sends clients to look for another leader.
var errStalled = fmt.Errorf("%w: the log directory is stalled", kerr.NotLeaderForPartition)

// Stalled says that the replica's log directory hangs now, so that any other method may block.
func (p *Partition) Stalled() bool {
	h := p.dirHealth.Load()
	return h != nil && h.rejects.Load()
}

// unlessStalled is the result of a lookup.
func unlessStalled(p *Partition) (*Partition, error) {
	if p.Stalled() {
		return nil, errStalled
	}
	return p, nil
}

// watchDir makes the dirHealth of a worker.
func (m *Manager) watchDir(l *logDirWorker) *dirHealth {
	log := m.opts.Log.With().Str("dir", l.dir).Logger()
	return newDirHealth(m.opts.Logs.Watch(l.dir), dirEvents{
		timeout: func() time.Duration { return m.opts.Config.Duration("log.dir.stall.timeout.ms") },
		full:    func() bool { return m.opts.Logs.Space(l.dir).Full },
		probe: func() {
			if err := m.opts.Logs.Probe(l.dir); err != nil { // an error is a response too
				log.Debug().Err(err).Msg("probe the log directory")
			}
		},
		stallChanged: func(stalled bool) {
			if stalled {
				m.stallBegan(l.health) // first, because the broker's log file may be on the same disk
				log.Warn().Msg("the log directory is stalled; its replicas are degraded")
			} else {
				log.Info().Msg("the stalled log directory responds again; while it is probed, its replicas lead only if no other replica can")
				m.stallEnded(l.health)
			}
		},
		onRecovery: func(over bool) {
			if over {
				log.Info().Msg("the log directory has recovered from its stall")
			}
			m.reportDegraded()
		},
	})
}

// stallBegan reports the directory, and sends away whoever waits for one of its replicas. The clients
// of a single broker have nowhere else to go, so they keep waiting.
func (m *Manager) stallBegan(h *dirHealth) {
	img := m.image.Load()
	h.rejects.Store(img != nil && len(img.Brokers()) > 1)
	m.reportDegraded()
	if !h.rejects.Load() {
		return
	}
	for _, p := range m.replicasIn(h) {
		go p.fail(errStalled) // with open transactions even Partition.mu can wait for the log
	}
	if m.opts.Stalled != nil {
		m.opts.Stalled()
	}
}

func (m *Manager) stallEnded(h *dirHealth) {
	h.rejects.Store(false)
	for _, p := range m.replicasIn(h) {
		go p.resumeAfterStall()
	}
}

func (m *Manager) replicasIn(h *dirHealth) []*Partition {
	return slices.DeleteFunc(m.all(), func(p *Partition) bool { return p.dirHealth.Load() != h })
}

// resumeAfterStall gives the followers in the ISR a full lag period, because a stalled leader served no fetch.
func (p *Partition) resumeAfterStall() {
	p.role.RLock()
	defer p.role.RUnlock()
	l, err := p.leads()
	if err != nil || p.env.mayGrow == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for i := range l.followers {
		if r := &l.followers[i]; slices.Contains(p.state.isr, r.ID) {
			r.CaughtUpMs = p.env.clockMs()
		}
	}
	p.env.mayGrow(p) // for what was not proposed meanwhile
}

func (m *Manager) healthOf(dir string) *dirHealth {
	for _, l := range m.workers {
		if l.dir == dir {
			return l.health
		}
	}
	return nil
}

// BulkInDir runs one step of bulk work that writes to a log directory, and does not use the network. A step that hangs counts as a stall,
// also if no client uses the directory.
func (m *Manager) BulkInDir(dir string, step func() error) error {
	defer m.opts.Logs.Watch(dir).Begin(diskwatch.Bulk).End()
	return step()
}

// Stalled says whether a log directory hangs now.
func (m *Manager) Stalled() bool {
	return slices.ContainsFunc(m.workers, func(l *logDirWorker) bool { return l.health.Stalled() })
}

// DirDegradation says why the replicas of a log directory are degraded.
func (m *Manager) DirDegradation(dir string) metadata.Degradation {
	if h := m.healthOf(dir); h != nil {
		return h.degradation()
	}
	return metadata.Healthy
}

// reportDegraded tells which replicas are degraded, if they are not the ones told last.
func (m *Manager) reportDegraded() {
	if m.opts.Degraded == nil || m.image.Load() == nil {
		return // the first Apply reports
	}
	m.degradedMu.Lock()
	defer m.degradedMu.Unlock()
	now := m.degradedReplicas()
	if m.env.stops.slow.Load() {
		now.All = now.All.Or(metadata.InMaintenance)
	}
	if !now.Equal(m.degraded) {
		m.degraded = now
		m.opts.Degraded(now)
	}
}

// degradedReplicas reports for all replicas the reason of the best directory that is online, which is the best that a new replica can
// get, and lists the replicas in worse directories. It goes by the placement, which also has the replicas whose creation hangs.
func (m *Manager) degradedReplicas() metadata.DegradedReplicas {
	reasons := make(map[*dirHealth]metadata.Degradation, len(m.workers))
	var best, worst metadata.Degradation
	for _, l := range m.workers {
		if m.opts.Logs.DirErr(l.dir) != nil {
			continue // its replicas are reported as offline
		}
		reason := l.health.degradation()
		if len(reasons) == 0 || reason.Or(best) != reason {
			best = reason
		}
		reasons[l.health], worst = reason, worst.Or(reason)
	}
	if best == worst {
		return metadata.DegradedReplicas{All: best}
	}
	img := m.image.Load()
	some := map[metadata.Degradation]metadata.Replicas{}
	m.placement.each(func(topic string, n int32, l *logDirWorker) {
		h, t := l.health, img.Topic(topic)
		if p := m.host(topic).partition(n); p != nil {
			h = p.dirHealth.Load() // it may have been moved
		}
		if reason := reasons[h]; reason != metadata.Healthy && reason != best && t != nil {
			if some[reason] == nil {
				some[reason] = metadata.Replicas{}
			}
			some[reason][t.ID] = append(some[reason][t.ID], n)
		}
	})
	for _, replicas := range some {
		for _, partitions := range replicas {
			slices.Sort(partitions)
		}
	}
	return metadata.DegradedReplicas{All: best, Some: some}
}

// ownDegradation is what this broker knows of its own replica, whether or not the metadata shows that yet.
func (p *Partition) ownDegradation() metadata.Degradation {
	d := p.degradation(p.env.nodeID)
	if h := p.dirHealth.Load(); h != nil {
		return d.Or(h.degradation())
	}
	return d
}

// DegradedReplicas counts the degraded replicas of this broker by their reason.
func (m *Manager) DegradedReplicas() map[metadata.Degradation]int {
	counts := map[metadata.Degradation]int{}
	for _, p := range m.all() {
		if reason := p.ownDegradation(); reason != metadata.Healthy {
			counts[reason]++
		}
	}
	return counts
}

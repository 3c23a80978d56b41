package replication

import (
	"math"
	"slices"
	"sync"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/storage"
)

// placement knows which worker has each replica of this broker. Apply's goroutine decides that, and the workers look it up.
//
// A place is kept under the partition's name until the worker has finished the turn in which the metadata removed the
// replica. A replica that returns earlier gets the same place, whatever its topic id. Logs that are being set aside as stray
// logs keep their places until that is done.
type placement struct {
	mu     sync.Mutex
	places map[string]map[int32]*place
	// leaving are the places that metadata has no replica for any more.
	leaving []storage.TopicPartition
}

type place struct {
	worker *logDirWorker
	// since is the turn in which the place was given. In earlier turns, the replica was not on
	// this broker, or it was in another worker, which applies those turns to it.
	since int64
	// left is the turn in which metadata took the replica away, 0 if it is there.
	left int64
}

// workerOf returns the worker of a partition, or nil if no turn up to this one has placed the partition on this broker.
func (pl *placement) workerOf(tp storage.TopicPartition, turn int64) *logDirWorker {
	pl.mu.Lock()
	defer pl.mu.Unlock()
	if p := pl.places[tp.Topic][tp.Partition]; p != nil && p.since <= turn {
		return p.worker
	}
	return nil
}

// workersOf returns the workers in which a topic has places.
func (pl *placement) workersOf(topic string) []*logDirWorker {
	pl.mu.Lock()
	defer pl.mu.Unlock()
	var workers []*logDirWorker
	for _, p := range pl.places[topic] {
		if !slices.Contains(workers, p.worker) {
			workers = append(workers, p.worker)
		}
	}
	return workers
}

// each calls visit with every replica that the metadata has.
func (pl *placement) each(visit func(topic string, partition int32, l *logDirWorker)) {
	pl.mu.Lock()
	defer pl.mu.Unlock()
	for topic, places := range pl.places {
		for n, p := range places {
			if p.left == 0 {
				visit(topic, n, p.worker)
			}
		}
	}
}

// place follows a turn: replicas that come get a place, and those that go lose it
// when their worker has done with them.
func (m *Manager) place(t *turn, first bool) {
	pl := &m.placement
	pl.mu.Lock()
	defer pl.mu.Unlock()
	pl.free()
	for _, d := range t.delta.Topics {
		if d.New == nil {
			for n := range d.Old.Partitions {
				pl.leave(storage.TopicPartition{Topic: d.Old.Name, Partition: int32(n)}, t.number)
			}
		}
	}
	come := func(known bool) {
		for _, d := range t.delta.Topics {
			if d.New != nil {
				m.placeTopic(d, t, first, known)
			}
		}
	}
	if first {
		come(true) // so that all that is there counts where the rest goes
	}
	come(false)
	if first {
		m.placeStrays(t)
	}
}

// placeStrays places the logs found at start that metadata has no replica for: their
// names are taken until the workers have set them aside. The caller holds placement.mu.
func (m *Manager) placeStrays(t *turn) {
	pl := &m.placement
	for _, log := range m.opts.Logs.Logs() {
		if tp := log.TopicPartition(); pl.places[tp.Topic][tp.Partition] == nil {
			pl.give(tp, m.workerAt(log.Dir()), t.number)
			pl.leave(tp, t.number)
		}
	}
}

// placeTopic places the replicas of a topic that came, or with known only those of
// which there is a log. The caller holds placement.mu.
func (m *Manager) placeTopic(d metadata.TopicDelta, t *turn, first, known bool) {
	pl := &m.placement
	for _, n := range d.Partitions {
		tp := storage.TopicPartition{Topic: d.New.Name, Partition: n}
		if !slices.Contains(d.New.Partitions[n].Replicas, m.opts.NodeID) {
			pl.leave(tp, t.number)
			continue
		}
		if p := pl.places[tp.Topic][n]; p != nil {
			p.left = 0
			continue
		}
		log := m.opts.Logs.Log(tp)
		if known && log == nil {
			continue
		}
		var l *logDirWorker
		if log != nil {
			l = m.workerAt(log.Dir())
		} else {
			l = m.choose(tp, !first && !hadReplica(d.Old, n, m.opts.NodeID), slices.Contains(d.New.Partitions[n].Adding, m.opts.NodeID))
		}
		pl.give(tp, l, t.number)
	}
}

// give places a replica. The caller holds mu.
func (pl *placement) give(tp storage.TopicPartition, l *logDirWorker, turn int64) {
	if pl.places[tp.Topic] == nil {
		pl.places[tp.Topic] = map[int32]*place{}
	}
	pl.places[tp.Topic][tp.Partition] = &place{worker: l, since: turn}
	l.placed++
}

// workerAt returns the worker of a log directory.
func (m *Manager) workerAt(dir string) *logDirWorker {
	i := slices.IndexFunc(m.workers, func(l *logDirWorker) bool { return l.dir == dir })
	return m.workers[i] // a log is in one of the directories
}

// choose is the worker of a replica without a log: the one that was asked for (MoveReplica), else the one with the fewest, of
// those whose directory can be used. A directory that is cordoned, short of space or known to hang is left out where another can be
// had. A replica that is not new may be on a directory that is offline, and gets its place there. A replica that a reassignment
// is adding brings its records, so only the directories with the most room count: the balancer has checked that room. The caller holds
// placement.mu.
func (m *Manager) choose(tp storage.TopicPartition, isNew, isAdded bool) *logDirWorker {
	offline := func(l *logDirWorker) bool { return m.opts.Logs.DirErr(l.dir) != nil }
	if !isNew {
		if i := slices.IndexFunc(m.workers, offline); i >= 0 {
			return m.workers[i]
		}
	}
	if dir := m.opts.Logs.Preferred(tp); dir != "" && m.opts.Logs.DirErr(dir) == nil {
		return m.workerAt(dir)
	}
	cordoned := func(l *logDirWorker) bool { return m.opts.Config.Cordoned(l.dir) }
	least := func(bad func(*logDirWorker) bool) (best *logDirWorker) {
		usable := slices.DeleteFunc(slices.Clone(m.workers), bad)
		if isAdded {
			usable = m.roomiest(usable)
		}
		for _, l := range usable {
			if best == nil || l.placed < best.placed {
				best = l
			}
		}
		return best
	}
	space := func(l *logDirWorker) storage.DirSpace { return m.opts.Logs.Space(l.dir) }
	for _, bad := range []func(*logDirWorker) bool{
		func(l *logDirWorker) bool {
			return offline(l) || cordoned(l) || l.hangs() || space(l).Full || space(l).High
		},
		func(l *logDirWorker) bool { return offline(l) || cordoned(l) || l.hangs() || space(l).Full },
		func(l *logDirWorker) bool { return offline(l) || cordoned(l) || l.hangs() },
		func(l *logDirWorker) bool { return offline(l) || cordoned(l) },
		func(l *logDirWorker) bool { return offline(l) || l.hangs() },
		offline,
	} {
		if l := least(bad); l != nil {
			return l
		}
	}
	return m.workers[0]
}

// roomiest returns the workers whose directories have the most room below the high mark, give or take a hundredth of their volumes. So
// small replicas still spread over equal disks. A volume of unknown size is always among them.
func (m *Manager) roomiest(workers []*logDirWorker) []*logDirWorker {
	high := float64(m.opts.Config.Int("log.dir.high.percent")) / 100
	atMost, most := map[*logDirWorker]float64{}, math.Inf(-1)
	for _, l := range workers {
		atMost[l] = math.Inf(1)
		if s := m.opts.Logs.Space(l.dir); s.TotalBytes > 0 {
			total := float64(s.TotalBytes)
			freeBytes := float64(s.FreeBytes) - max(total*(1-high), 2*float64(s.ReserveBytes))
			atMost[l], most = freeBytes+total/100, max(most, freeBytes)
		}
	}
	return slices.DeleteFunc(workers, func(l *logDirWorker) bool { return atMost[l] < most })
}

// leave notes that metadata took a replica away in a turn. The caller holds mu.
func (pl *placement) leave(tp storage.TopicPartition, turn int64) {
	p := pl.places[tp.Topic][tp.Partition]
	if p == nil || p.left != 0 {
		return
	}
	p.left = turn
	pl.leaving = append(pl.leaving, tp)
}

// free gives up the places of replicas that their workers have taken away. The caller
// holds mu.
func (pl *placement) free() {
	pl.leaving = slices.DeleteFunc(pl.leaving, func(tp storage.TopicPartition) bool {
		p := pl.places[tp.Topic][tp.Partition]
		if p.left == 0 {
			return true // it came back
		}
		if done, _ := p.worker.reached(p.left); !done {
			return false
		}
		delete(pl.places[tp.Topic], tp.Partition)
		if len(pl.places[tp.Topic]) == 0 {
			delete(pl.places, tp.Topic)
		}
		p.worker.placed--
		return true
	})
}

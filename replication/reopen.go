package replication

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/internal/backoff"
	"github.com/gregor-broker/gregor/metadata"
)

// unopened are a worker's replicas whose log could not be opened though the directory is
// in order, as in a moment without file descriptors. That is tried again, each time
// after a longer pause. A directory that failed, or that is not there, stays so until
// the process ends.
type unopened struct {
	// isNew holds the replicas, and whether metadata had just brought them: then no
	// directory can have a log of theirs.
	isNew map[*Partition]bool
	pause backoff.Backoff
	// waits says that a pause is under way.
	waits bool
}

const (
	firstReopen = 100 * time.Millisecond
	lastReopen  = 10 * time.Second
)

// reopenLater has reopen called after a pause if there is something for it.
func (l *logDirWorker) reopenLater() {
	u := &l.unopened
	switch {
	case len(u.isNew) == 0:
		u.pause.Reset()
	case !u.waits:
		u.waits = true
		time.AfterFunc(u.pause.Next(), l.tryAgain)
	}
}

// tryAgain has the worker's goroutine call reopen.
func (l *logDirWorker) tryAgain() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return
	}
	l.again = true
	if !l.running {
		l.running = true
		go l.run()
	}
}

// close ends the attempts to open logs.
func (l *logDirWorker) close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.closed = true
}

func (l *logDirWorker) isClosed() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.closed
}

// reopen tries once more to open the logs that could not be opened. A replica whose log
// opens is made anew, as the metadata applied last has it.
func (l *logDirWorker) reopen() {
	l.unopened.waits = false
	opened := false
	for p, isNew := range l.unopened.isNew {
		t := l.applied.img.TopicByID(metadata.ID(p.id))
		part, cfg := t.Partitions[p.index], l.m.opts.Config.Topic(t.Configs)
		log, err := l.openLog(p.TopicPartition(), p.id, withTopicRules(l.applied.img, t, logConfig(cfg)), isNew, part)
		if err != nil {
			continue
		}
		l.m.opts.Log.Info().Stringer("partition", p.TopicPartition()).Msg("partition is online: its log could be opened now")
		l.discard(p, kerr.NotLeaderForPartition)
		l.assign(l.newReplica(t, p.index, &cfg, log, nil), part, l.applied)
		l.step()
		opened = true
	}
	if opened {
		l.m.reportOffline()
	}
}

package replication

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/storage"
)

// DeleteToHighWatermark asks DeleteRecords to delete all that is committed.
const DeleteToHighWatermark = -1

// DeleteRecords makes the records below before unreadable on this replica, the
// leader, at once; the returned wait ends when the other replicas followed. In a tiered
// partition they become unreadable when the tier key has the new start.
//
// Errors: OFFSET_OUT_OF_RANGE (negative or above the high watermark),
// POLICY_VIOLATION (a topic that is only compacted, or a shadow), INVALID_TOPIC_EXCEPTION
// (internal), NOT_LEADER_OR_FOLLOWER, LEADER_NOT_AVAILABLE (a new leader that cannot
// tell yet whether the offset is committed), KAFKA_STORAGE_ERROR.
func (p *Partition) DeleteRecords(before int64) (*LowWatermarkWait, error) {
	defer p.beginLongCall().End()
	if p.internal {
		return nil, fmt.Errorf("%w: cannot delete records of internal topic %s", kerr.InvalidTopicException, p.topic)
	}
	p.role.RLock()
	defer p.role.RUnlock()
	l, err := p.leads()
	if err != nil {
		return nil, err
	}
	return l.deleteRecords(before, storage.Client)
}

// Prune is DeleteRecords for the coordinator of an internal topic, which knows the log as it is in the given leader epoch.
func (p *Partition) Prune(epoch int32, before int64) error {
	defer p.beginLongCall().End()
	p.role.RLock()
	defer p.role.RUnlock()
	l, err := p.leads()
	if err != nil {
		return err
	}
	if p.state.leaderEpoch != epoch {
		return kerr.NotLeaderForPartition
	}
	w, err := l.deleteRecords(before, storage.Coordinator)
	if err == nil {
		l.dropLow(w)
	}
	return err
}

// deleteRecords raises the log start, and tells the followers. The caller holds role.
func (l *leadership) deleteRecords(before int64, origin storage.Origin) (*LowWatermarkWait, error) {
	p, log := l.Partition, l.log.Load()
	// As with appends, coordinators are let in before clients.
	if link := p.state.link; link != nil && (p.state.ofSource() || origin == storage.Client) {
		return nil, fmt.Errorf("%w: %s follows the link %s", kerr.PolicyViolation, p.topic, link.Name)
	}
	if cfg := log.Config(); cfg.Compact && !cfg.Delete {
		return nil, fmt.Errorf("%w: the cleanup policy of %s does not delete", kerr.PolicyViolation, p.TopicPartition())
	}
	hw := p.highWatermark()
	if hw < l.epochStart && l.awaitsFirstFetches() && (before == DeleteToHighWatermark || hw < before && before <= log.LogEndOffset()) {
		return nil, fmt.Errorf("%w: the new leader of %s does not know its high watermark yet", kerr.LeaderNotAvailable, p.TopicPartition())
	}
	if before == DeleteToHighWatermark {
		before = hw
	}
	if before < 0 {
		return nil, fmt.Errorf("%w: %d is no offset", kerr.OffsetOutOfRange, before)
	}
	if err := l.raiseStart(log, before); err != nil {
		return nil, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for n := p.watches; n != nil; n = n.next {
		n.w.push(n, 0, false) // the next response carries the new log start
	}
	w := &LowWatermarkWait{leadership: l, target: before, done: make(chan struct{})}
	l.lows = append(l.lows, w)
	l.lowMoved()
	return w, nil
}

// awaitsFirstFetches reports whether the high watermark is about to rise to what the previous leader had committed. Otherwise it may stand
// still until a broker returns or a full disk is freed, and DeleteRecords must not wait for that. The caller holds role.
func (l *leadership) awaitsFirstFetches() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return !l.state.underMinISR() && slices.ContainsFunc(l.followers, func(r Replica) bool {
		return r.LogEnd == Unknown && l.countedISR().InMaximal(r.ID)
	})
}

// LowWatermarkWait waits until no replica that is up has records below an
// offset any more.
type LowWatermarkWait struct {
	// leadership may have ended. Its tenure has the wait, unless the wait is done.
	leadership *leadership
	target     int64
	// done is closed, under Partition.mu, after low and err were set.
	done chan struct{}
	low  int64
	err  error
}

// Wait returns the low watermark, the smallest log start offset among the
// replicas that are up, once that has reached what was deleted up to. If ctx
// ends first it is REQUEST_TIMED_OUT; the records are deleted all the same.
func (w *LowWatermarkWait) Wait(ctx context.Context) (int64, error) {
	if err := w.syncStart(); err != nil {
		w.leadership.dropLow(w)
		return Unknown, err
	}
	select {
	case <-w.done: // the timeout may be 0
		return w.low, w.err
	default:
	}
	select {
	case <-w.done:
	case <-ctx.Done():
		w.leadership.dropLow(w)
		return Unknown, kerr.RequestTimedOut
	}
	return w.low, w.err
}

// syncStart is a part of the wait, so that the partitions of a request share one fsync.
func (w *LowWatermarkWait) syncStart() error {
	defer w.leadership.beginRequest().End()
	return w.leadership.log.Load().SyncStart()
}

func (w *LowWatermarkWait) finish(low int64, err error) {
	w.low, w.err = low, err
	close(w.done)
}

// lowMoved ends the waits that the low watermark has reached. The caller holds
// role and mu.
func (l *leadership) lowMoved() {
	if len(l.lows) == 0 {
		return
	}
	log := l.log.Load()
	if l.startsInKey(log) && !l.Tier().IsTiered() {
		return // the first tier key is on its way, and must have the new start
	}
	low := min(log.LogStartOffset(), l.tierStart(log))
	for _, r := range l.followers {
		// A member of the ISR may be elected however degraded it is, and would bring the records back.
		if l.eligible(r.ID) || l.isUp(r.ID) && l.countedISR().InMaximal(r.ID) {
			low = min(low, r.LogStart)
		}
	}
	l.lows = slices.DeleteFunc(l.lows, func(w *LowWatermarkWait) bool {
		if low < w.target {
			return false
		}
		w.finish(low, nil)
		return true
	})
}

func (l *leadership) dropLow(w *LowWatermarkWait) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lows = slices.DeleteFunc(l.lows, func(x *LowWatermarkWait) bool { return x == w })
}

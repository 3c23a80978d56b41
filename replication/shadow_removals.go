package replication

import (
	"errors"
	"slices"

	"github.com/gregor-broker/gregor/storage"
)

// The leader of a shadow can miss tombstones and markers as a follower can (removals.go), and starts empty in the same way.
// Two things differ. The source keeps nothing for a link that lags. And the shadow's own followers have the same stale
// records, in the source's leader epochs, so they notice no divergence once the leader has copied beyond their log ends.

var errAwaitsFollowers = errors.New("the partition waits for its followers to report an empty log")

// laggedPastRemoval reports whether a shadow that was complete has lagged for delete.retention.ms, and now meets a gap.
// A first copy does not count, because a second one would take as long. The caller holds role.
func (l *leadership) laggedPastRemoval(log *storage.Log, f *Fetched) bool {
	l.mu.Lock()
	wasWhole, lag := l.copying.wasWhole, l.env.elapsed()-l.copying.caughtUp
	l.mu.Unlock()
	if !wasWhole || log.LatestEpoch() == NoEpoch || lag.Milliseconds() < log.Config().DeleteRetentionMs {
		return false
	}
	gap, found := storage.FirstGap(f.Records, log.LogEndOffset())
	return found && gap < f.HighWatermark
}

// copyAgain sets the log of a shadow's leader aside. The source has lost nothing, so no record counts as truncated. The new leader
// epoch makes coordinators replay the log again. The caller holds role exclusively.
func (l *leadership) copyAgain(log *storage.Log) error {
	l.mu.Lock()
	c := l.copying
	c.startsOver = true
	l.mu.Unlock()
	err := l.cut(log, func() error { return log.SetAsideAndStartAt(0) })
	l.mu.Lock()
	defer l.mu.Unlock()
	if c.startsOver = false; err == nil {
		c.wasWhole, c.recopies, c.wantsEpoch = false, c.recopies+1, max(c.wantsEpoch, l.state.leaderEpoch+1)
		l.env.source.tell()
	}
	return err
}

// followersAreEmpty reports whether all in-sync followers have fetched from the end of the leader's empty log. Any leader
// of an empty shadow waits for that, since its predecessor may have started over. The caller holds role.
func (l *leadership) followersAreEmpty() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return !slices.ContainsFunc(l.followers, func(r Replica) bool { return l.countedISR().InMaximal(r.ID) && r.LogEnd != l.logEnd })
}

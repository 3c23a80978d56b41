package replication

import (
	"errors"
	"slices"

	"github.com/gregor-broker/gregor/internal/compaction"
	"github.com/gregor-broker/gregor/storage"
)

// The leader of a shadow starts over if it may have missed tombstones or markers (mirror_clock.go). The shadow's own followers have the
// same stale records, in the source's leader epochs, so they notice no divergence once the leader has copied beyond their log ends. So the
// leader waits for the members of the ISR to be empty, and its new origin makes the other followers start over (rule C4).

var errAwaitsFollowers = errors.New("the partition waits for its followers to report an empty log")

// copyAgain sets the log of a shadow's leader aside. The source has lost nothing, so no record counts as truncated. The new leader
// epoch makes coordinators replay the log again. The caller holds role exclusively.
func (l *leadership) copyAgain(log *storage.Log, reason compaction.Reason) error {
	if err := l.newOrigin(log); err != nil {
		return err
	}
	l.mu.Lock()
	c := l.copying
	c.startsOver = true
	l.mu.Unlock()
	err := l.emptyLog(log, reason, true)
	l.mu.Lock()
	defer l.mu.Unlock()
	if c.startsOver = false; err == nil {
		c.wasWhole, c.recopies, c.wantsEpoch = false, c.recopies+1, max(c.wantsEpoch, l.state.leaderEpoch+1)
		l.env.source.tell()
	}
	return err
}

// newOrigin is called whenever the leader begins a copy from the source: when it empties its log, and before the first append to an
// empty log. The clock only vouches for records that this log has had. The caller holds role.
func (l *leadership) newOrigin(log *storage.Log) error {
	return log.ChangeCompaction(func(s compaction.State) compaction.State { return s.NewOrigin(l.state.leaderEpoch) })
}

// copyAgainIfCompacted is called when the source has taken records back. This cluster's cleaner or the source's may have removed older
// records in their favor, and the source's new leader may still have those older records. Pruning has the same effect.
// The caller holds role exclusively.
func (l *leadership) copyAgainIfCompacted(log *storage.Log) error {
	if l.isPruned() {
		return l.copyAgain(log, compaction.LostBasis)
	}
	s := log.Compaction()
	if s == nil || !log.Config().Compact || log.LogEndOffset() <= log.LogStartOffset() {
		return nil
	}
	if s.Basis.Offset <= log.LogEndOffset() {
		if hasGap, err := log.HasGap(); err != nil || !hasGap {
			return err
		}
	}
	return l.copyAgain(log, compaction.LostBasis)
}

// followersAreEmpty reports whether all in-sync followers have fetched from the end of the leader's empty log. Any leader
// of an empty shadow waits for that, since its predecessor may have started over. The caller holds role.
func (l *leadership) followersAreEmpty() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return !slices.ContainsFunc(l.followers, func(r Replica) bool { return l.countedISR().InMaximal(r.ID) && r.LogEnd != l.logEnd })
}

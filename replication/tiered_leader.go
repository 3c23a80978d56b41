package replication

import (
	"github.com/gregor-broker/gregor/internal/compaction"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/storage"
)

// Led is a partition that this broker leads, as the copier sees it at one moment. The copier reads Log without the partition's
// locks (rule T5). That is safe below Stable, and the controller accepts the result only while the broker leads in Epoch.
type Led struct {
	Log   *storage.Log
	Epoch int32
	// Key is nil if the partition has none.
	Key *metadata.Tier
	// Start is the start of the local log, and Stable the last stable offset.
	Start, Stable int64
	// WantedStart is the log start that DeleteRecords or the source of a mirror topic has asked for.
	WantedStart int64
	// Mirror says that the records come from another cluster. CutTo is the lowest offset to which the source has cut the log back
	// since ForgetCut, or above all offsets.
	Mirror bool
	CutTo  int64
}

// Led reports false unless this broker leads the partition and can use its log.
func (p *Partition) Led() (Led, bool) {
	p.role.RLock()
	defer p.role.RUnlock()
	l, err := p.leads()
	if err != nil {
		return Led{}, false
	}
	log := p.log.Load()
	led := Led{
		Log: log, Epoch: p.state.leaderEpoch, Key: p.Tier(), Start: log.LogStartOffset(), Stable: log.LastStableOffset(),
		Mirror: p.state.ofSource(), CutTo: offsetAt(&l.truncatedTo),
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	led.WantedStart = l.wantedStart
	return led, true
}

// LogDir is the log directory of the replica, or "" if it has none. It takes no lock.
func (p *Partition) LogDir() string { return p.dir() }

// ContinuesTier says whether the objects of the tier key, followed by the log from the key's End on, are this partition's log.
// Otherwise the copier has to begin a new series.
func (l Led) ContinuesTier() bool {
	key, compacts := l.Key, l.Log.Config().Compact
	if key == nil {
		return true
	}
	if l.CutTo < key.End || !continues(l.Log, key) {
		return false
	}
	return key.Tiered || key.Start == key.End || compacts == key.Compacted && (!compacts || l.Log.CleanedBelow() <= key.End)
}

// ForgetCut says that the tier key accounts for a cut to Led.CutTo. A lower cut that has happened since is kept.
func (p *Partition) ForgetCut(truncatedTo int64) {
	l := p.leadership.Load()
	if l == nil {
		return
	}
	if noted := l.truncatedTo.Load(); noted != nil && *noted == truncatedTo {
		l.truncatedTo.CompareAndSwap(noted, nil)
	}
}

// noteTruncation is called when the leader of a mirror topic has truncated its log. The caller holds role exclusively, and
// mu.
func (l *leadership) noteTruncation(to int64) {
	if l.env.tiering != nil {
		l.wantedStart = 0
		l.truncatedTo.Store(new(min(to, offsetAt(&l.truncatedTo))))
	}
}

// CopyFromSourceAgain has the leader of a mirror topic set its log aside, and copy the whole partition from the source.
func (p *Partition) CopyFromSourceAgain(epoch int32) error {
	defer p.beginLongCall().End()
	p.role.Lock()
	defer p.role.Unlock()
	log, err := p.follows(epoch)
	if err != nil {
		return err
	}
	l := p.leadership.Load()
	if l == nil {
		return errNotFollowing
	}
	return l.copyAgain(log, compaction.LostBasis)
}

// KeepRemovalsForCopy has the cleaner keep the tombstones and markers from an offset on, until the returned function is called or
// another offset is given.
func (p *Partition) KeepRemovalsForCopy(offset int64) (release func()) {
	p.tier.removalsFrom.Store(&offset)
	return func() { p.tier.removalsFrom.CompareAndSwap(&offset, nil) }
}

// GapHasExpired says that retention had deleted the offsets between the key and the log before the topic became tiered.
func (l Led) GapHasExpired() bool { return gapHasExpired(l.Log, l.Key, l.Start) }

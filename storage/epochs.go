package storage

import (
	"math"
	"path"
	"slices"
	"sort"

	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// epochCache knows where each leader epoch began (KIP-101). It is a plain value guarded by Log.epochMu; the file is written
// outside of it, and before the recovery point passes a record of an epoch. Epochs of which there is no record are not in the
// file: each start begins one in every log, and would cost an fsync for each. The epoch of the record before the first
// segment stays, so that a log whose records have all expired can still be compared with other replicas.
type epochCache struct {
	entries []EpochStart // ascending in both columns
	inFile  int          // how many entries the file has; -1: it has to be written whatever they are
	same    int          // how many of the first entries are as in the file
}

// unsaved returns what the file of a log that ends at end has to say, if that is not in it. It is taken for written then;
// lost says that it was not.
func (c *epochCache) unsaved(end int64) ([]EpochStart, bool) {
	n := c.before(end)
	if n == c.inFile && n <= c.same {
		return nil, false
	}
	c.inFile, c.same = n, n
	return slices.Clone(c.entries[:n]), true
}

func (c *epochCache) lost() { c.inFile = -1 }

// before counts the epochs that began before end.
func (c *epochCache) before(end int64) int {
	n := len(c.entries)
	for n > 0 && c.entries[n-1].StartOffset >= end {
		n--
	}
	return n
}

func (c *epochCache) latest() int32 {
	if n := len(c.entries); n > 0 {
		return c.entries[n-1].Epoch
	}
	return -1
}

// assign notes that epoch begins at start. Entries that this contradicts go: the log was truncated since.
func (c *epochCache) assign(epoch int32, start int64) {
	if epoch < 0 || start < 0 {
		return
	}
	n := len(c.entries)
	if n > 0 && epoch == c.entries[n-1].Epoch && start >= c.entries[n-1].StartOffset {
		return
	}
	for n > 0 && (c.entries[n-1].Epoch >= epoch || c.entries[n-1].StartOffset >= start) {
		n--
	}
	c.entries = append(c.entries[:n], EpochStart{Epoch: epoch, StartOffset: start})
	c.same = min(c.same, n)
}

// endOffset returns the largest epoch that is not above epoch and has records between the ends of the log, and its end;
// (-1, -1) if there is no answer. Segments that are partly deleted keep their epochs, of which this says nothing any more.
func (c *epochCache) endOffset(epoch int32, logStart, logEnd int64) (int32, int64) {
	if epoch < 0 || len(c.entries) == 0 {
		return -1, -1
	}
	if epoch == c.latest() {
		return epoch, logEnd
	}
	left := c.entries[max(0, sort.Search(len(c.entries), func(i int) bool { return c.entries[i].StartOffset > logStart })-1):]
	higher := sort.Search(len(left), func(i int) bool { return left[i].Epoch > epoch })
	if higher == len(left) {
		return -1, -1 // an epoch this log has not heard of
	}
	if higher == 0 {
		return epoch, max(left[0].StartOffset, logStart) // before everything that is left: it ended where the log begins
	}
	return left[higher-1].Epoch, left[higher].StartOffset
}

// truncateFromEnd drops the epochs that began at end or later.
func (c *epochCache) truncateFromEnd(end int64) {
	n := c.before(end)
	c.entries = c.entries[:n]
	c.same = min(c.same, n)
}

// at returns the epoch of the record at an offset, or -1.
func (c *epochCache) at(offset int64) int32 {
	if i := sort.Search(len(c.entries), func(i int) bool { return c.entries[i].StartOffset > offset }); i > 0 {
		return c.entries[i-1].Epoch
	}
	return -1
}

// truncateFromStart forgets the epochs of the offsets below first, except for that of the last such offset.
func (c *epochCache) truncateFromStart(first int64) {
	start := first - 1
	i := sort.Search(len(c.entries), func(i int) bool { return c.entries[i].StartOffset > start })
	if i == 0 || (i == 1 && c.entries[0].StartOffset == start) {
		return
	}
	kept := append([]EpochStart(nil), c.entries[i-1:]...)
	kept[0].StartOffset = start
	c.entries = kept
	c.same = 0
}

func (c *epochCache) clear() {
	c.entries, c.same = nil, 0
}

// EpochAt returns the leader epoch of the record at an offset, or -1 if the log does not know it.
func (l *Log) EpochAt(offset int64) int32 {
	l.epochMu.RLock()
	defer l.epochMu.RUnlock()
	return l.epochs.at(offset)
}

// ClosestEpochAt returns the leader epoch that an offset may have had, and that is closest to a wanted epoch. That is EpochAt, unless
// the offset is in a gap before the first record of an epoch. A replica that fetched a compacted log sees an epoch begin at the first
// record that is left, so replicas disagree on the epochs in such a gap. ClosestEpochAt may read the disk if wanted is above EpochAt.
func (l *Log) ClosestEpochAt(offset int64, wanted int32) int32 {
	known := l.EpochAt(offset)
	if known < 0 || wanted <= known {
		return known
	}
	_, epochs := l.RecordEpochs(math.MaxInt)
	n := sort.Search(len(epochs), func(i int) bool { return epochs[i].StartOffset > offset })
	if n == len(epochs) {
		return known
	}
	rest, err := l.Read(max(offset, l.LogStartOffset()), 1, epochs[n].StartOffset, true)
	defer rest.Release()
	if err != nil || rest.Len > 0 {
		return known
	}
	return min(wanted, epochs[n].Epoch)
}

// RecordEpochs returns the log end offset and the last leader epochs that have records below it, the oldest first.
func (l *Log) RecordEpochs(most int) (end int64, epochs []EpochStart) {
	end = l.LogEndOffset()
	l.epochMu.RLock()
	defer l.epochMu.RUnlock()
	n := l.epochs.before(end)
	return end, slices.Clone(l.epochs.entries[max(0, n-most):n])
}

// SetPreviousEpoch durably tells a log that was just emptied the leader epoch of the record before its start.
func (l *Log) SetPreviousEpoch(epoch int32) error {
	l.housekeepingMu.Lock()
	defer l.housekeepingMu.Unlock()
	if err := l.inService(); err != nil {
		return err
	}
	return l.setPreviousEpoch(epoch)
}

// setPreviousEpoch is called under housekeepingMu.
func (l *Log) setPreviousEpoch(epoch int32) error {
	end := l.LogEndOffset()
	if epoch < 0 || end == 0 || end != l.LogStartOffset() {
		return nil
	}
	l.epochMu.Lock()
	l.epochs.assign(epoch, end-1)
	l.epochMu.Unlock()
	if err := l.writeEpochs(); err != nil {
		return l.dir.failOpen(err)
	}
	return nil
}

// removeEpochs makes a log without segments forget its epochs. It removes the file, because an empty file may find no space.
// Under housekeepingMu.
func (l *Log) removeEpochs() error {
	l.epochMu.Lock()
	l.epochs = epochCache{}
	l.epochMu.Unlock()
	return vfs.RemoveDurably(l.fs, path.Join(l.path, format.EpochFile))
}

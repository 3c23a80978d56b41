package backup

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage"
)

// A log that is on a disk when a restore begins takes part only if it knows all that the restore point knows: its topic still existed, it has
// all records of the cut, and it has none of the deleted records. A log that falls short is completed (complete.go) or replaced (build.go).
// If neither is possible, the log becomes a stray.

func (r *Restorer) lacksTopicOf(l *storage.Log) bool {
	return l.ID() != storage.TopicID{} && r.point.image.TopicByID(metadata.ID(l.ID())) == nil
}

// isOfLaterTopic says that the topic of a log was created after the restore point. The stamp of the disk tells: a disk that has seen the
// metadata of the restore point has no topic that was deleted before, and a disk that has seen only older metadata has no later topic.
func (r *Restorer) isOfLaterTopic(l *storage.Log) bool {
	return r.lacksTopicOf(l) && l.MetadataWrite() >= max(r.point.image.WriteNumber(), 1)
}

// setOutdatedTopicsAside makes strays of the topics that were deleted before the restore point, while this broker or a disk was down. An
// earlier restore may also have built the logs of such a topic, whatever the stamp says, so the earlier restore points are searched too.
func (r *Restorer) setOutdatedTopicsAside(ctx context.Context) error {
	later := map[metadata.ID]bool{}
	for _, l := range r.o.Logs.Logs() {
		if r.lacksTopicOf(l) && (l.MetadataWrite() == 0 || r.isOfLaterTopic(l)) {
			later[idOf(l).Topic] = true
		}
	}
	if err := r.dropEarlierTopics(ctx, later); err != nil {
		return err
	}
	for _, l := range r.o.Logs.Logs() {
		if r.lacksTopicOf(l) && !later[idOf(l).Topic] {
			r.o.Log.Warn().Stringer("partition", l.TopicPartition()).Msg("setting a log aside: its topic was deleted before the restore point")
			if err := r.o.Logs.StrayLog(l.TopicPartition()); err != nil {
				return err
			}
		}
	}
	return r.o.Logs.SyncStrays()
}

// dropEarlierTopics removes the topics from a set that an earlier restore point has. The search may miss a topic that has lived only briefly
// (see lastWith), so it begins with the restore point from which the bucket's last cluster was restored. An unfinished restore leaves
// no such trace, and no stamp on a new disk. The search then goes on with all restore points.
func (r *Restorer) dropEarlierTopics(ctx context.Context, topics map[metadata.ID]bool) error {
	if len(topics) == 0 {
		return nil
	}
	listed, err := listPoints(ctx, r.bucket, r.o.ClusterID, 0)
	if err != nil {
		return err
	}
	if newest, err := readPoint(ctx, r.bucket, r.o.ClusterID, r.restore.Source.Newest); err == nil {
		if last, err := metadata.ReadRestore(newest.Metadata.KVs); err == nil && last.Source.Point != "" {
			listed = append(listed, Listed{Name: last.Source.Point})
		}
	} else if !isUnusable(err) {
		return err
	}
	listed = slices.DeleteFunc(listed, func(l Listed) bool { return l.Name >= r.point.Name })
	r.o.Log.Info().Int("topics", len(topics)).Msg("searching earlier restore points for the topics that this broker has and the restore point lacks")
	search := func(i int) bool {
		if len(topics) == 0 || err != nil {
			return false
		}
		if p, readErr := listed[i].read(ctx, r.bucket, r.o.ClusterID); readErr == nil {
			maps.DeleteFunc(topics, func(id metadata.ID, _ bool) bool { return p.image.TopicByID(id) != nil })
		} else if !isUnusable(readErr) {
			err = readErr
		}
		return false
	}
	if lastWith(len(listed), search); r.o.Logs.MetadataWrite() == 0 {
		for i := len(listed) - singleSteps - 1; i >= 0; i-- {
			search(i)
		}
	}
	return err
}

// incompleteLogs returns the logs that lack records of the restore point.
func (r *Restorer) incompleteLogs(missing map[metadata.PartitionID][]metadata.MissingOffsets) map[*storage.Log]bool {
	incomplete := map[*storage.Log]bool{}
	for _, l := range r.o.Logs.Logs() {
		if c, found := r.ranges[idOf(l)]; found && (r.lacksRecords(l, c) || r.wasBuiltWithout(l, c, missing[c.PartitionID])) {
			incomplete[l] = true
		}
	}
	return incomplete
}

// lacksRecords says whether a log lacks records of a cut. The log end alone does not tell. A deposed leader may have records that were never
// committed at the same offsets. A log that was restored from an earlier restore point has skipped the offsets of the later records, or has
// given them to other records.
func (r *Restorer) lacksRecords(l *storage.Log, c Cut) bool {
	if r.isLeftOut(c) {
		return false // an empty log would take the place of its records
	}
	if l.LogEndOffset() < c.End {
		return true
	}
	t := r.point.image.TopicByID(c.Topic)
	// The log of a mirror topic has the leader epochs of its source.
	current, ownEpochs := t.Partitions[c.Partition].LeaderEpoch, !r.point.image.IsShadow(t)
	if end, epoch := r.point.lastKnownEpoch(c); epoch >= 0 {
		// Another epoch is that of a deposed leader, unless an unclean election after the restore point has brought it.
		if has := l.ClosestEpochAt(end-1, epoch); 0 <= has && has < epoch || ownEpochs && epoch < has && has < current {
			return true
		}
	}
	return ownEpochs && restoredBetween(l, current, l.EpochAt(c.End-1))
}

// lastKnownEpoch returns the leader epoch of the record before an offset of a cut, or -1. That offset is the end of the cut, unless
// release 0.4.0 has written a cut that needs bundles. STORED(0.4)
func (p *Point) lastKnownEpoch(c Cut) (end int64, epoch int32) {
	if c.Epoch != nil {
		return c.End, *c.Epoch
	}
	if key := p.image.Tier(c.Topic, c.Partition); key != nil && key.End <= c.End {
		return key.End, key.Epoch
	}
	return 0, -1
}

// isRestored says that a log has been through a restore which the restore point does not know.
func (r *Restorer) isRestored(l *storage.Log, c Cut) bool {
	return restoredBetween(l, r.point.image.TopicByID(c.Topic).Partitions[c.Partition].LeaderEpoch, l.LatestEpoch())
}

// restoredBetween says whether a restore has given a log one of its leader epochs above known, up to last. Two restores that do not know
// of each other have epochs that are close together, and only the jump within the log then tells the later restore from an election.
func restoredBetween(l *storage.Log, known, last int32) bool {
	epochs := l.EpochEntries()
	for i := 1; i < len(epochs); i++ {
		if epoch := epochs[i].Epoch; known < epoch && epoch <= last && metadata.RestoredSince(epochs[i-1].Epoch, epoch) {
			return true
		}
	}
	return metadata.RestoredSince(known, last)
}

// keepsAllOffsets says that a partition's log has a record at each offset, apart from the gaps of restores, and has our leader epochs.
func (r *Restorer) keepsAllOffsets(c Cut) bool {
	t := r.point.image.TopicByID(c.Topic)
	return !r.o.Config.Topic(t.Configs).Compact && !r.point.image.IsShadow(t) && !r.isLeftOut(c)
}

// wasBuiltWithout says that an earlier restore has built a log without offsets that this restore does not give up. A log that has got new
// records since then is kept in any case.
func (r *Restorer) wasBuiltWithout(l *storage.Log, c Cut, missing []metadata.MissingOffsets) bool {
	if !r.isRestored(l, c) || !r.keepsAllOffsets(c) {
		return false
	}
	if end, err := endOfRecords(l); err != nil || end > c.End {
		return false
	}
	for _, g := range r.point.image.Gaps(c.PartitionID) {
		missing = append(slices.Clip(missing), metadata.MissingOffsets{From: g.From, To: g.To})
	}
	var data []byte
	for next := max(l.LogStartOffset(), c.Start); next < c.End; {
		s, err := l.Read(next, runBytes, l.LogEndOffset(), true)
		if err == nil {
			data, err = s.AppendTo(data[:0])
			s.Release()
		}
		if size, _ := wholeBatches(data); err != nil || size == 0 {
			return true
		}
		for b := range protocol.Batches(data) {
			if next >= c.End {
				break
			}
			upTo := b.BaseOffset()
			if b.Count() == 0 {
				upTo = b.LastOffset() + 1
			}
			if next < upTo && !slices.ContainsFunc(missing, func(m metadata.MissingOffsets) bool { return m.From <= next && upTo <= m.To }) {
				return true
			}
			next = b.LastOffset() + 1
		}
	}
	return false
}

// setAside makes strays of the logs that no build has replaced. Such a log might otherwise lead, and the next restore points would then have
// its state in the place of the records that it lacks.
func (r *Restorer) setAside(incomplete map[*storage.Log]bool) error {
	for _, l := range r.o.Logs.Logs() {
		if incomplete[l] {
			r.o.Log.Warn().Stringer("partition", l.TopicPartition()).Msg("setting a log aside: it lacks records of the restore point")
			if err := r.o.Logs.StrayLog(l.TopicPartition()); err != nil {
				return err
			}
		}
	}
	return r.o.Logs.SyncStrays()
}

// raiseLogStarts deletes the records that were deleted before the restore point, while this broker or a disk was down.
func (r *Restorer) raiseLogStarts() error {
	raised := false
	for _, l := range r.o.Logs.Logs() {
		c, found := r.ranges[idOf(l)]
		if !found || c.Start == c.End && c.Behind != "" { // such a cut may be from a time when the topic was left out
			continue
		}
		t, start := r.point.image.TopicByID(c.Topic), r.point.firstOffset(c)
		// An unclean election after the restore point may have given these offsets to other records.
		if start <= l.LogStartOffset() || start > l.LogEndOffset() || !r.point.image.IsShadow(t) && l.EpochAt(start-1) > t.Partitions[c.Partition].LeaderEpoch {
			continue
		}
		l.SetHighWatermark(max(l.HighWatermark(), start))
		if err := l.SetLogStartOffset(start); err != nil {
			return fmt.Errorf("%s: %w", l.TopicPartition(), err)
		}
		raised = true
	}
	if !raised {
		return nil
	}
	return r.o.Logs.CheckpointLogStarts()
}

// warnOfLaterLogs names the logs that keep a later state than the restore point: they have got new records, or deleted old ones. The
// controller notices such a log only if another replica of the same partition was built.
func (r *Restorer) warnOfLaterLogs() {
	var later []string
	for _, l := range r.o.Logs.Logs() {
		c, found := r.ranges[idOf(l)]
		if found && (l.LogEndOffset() > c.End || l.LogStartOffset() > r.point.newReading(c, nil).Start) {
			later = append(later, l.TopicPartition().String())
		}
	}
	if len(later) > 0 {
		r.o.Log.Warn().Int("partitions", len(later)).Strs("first", later[:min(len(later), 5)]).
			Msg("this broker keeps logs that begin or end later than in the restore point; for the exact state of the restore point, restore on empty directories")
	}
}

package compaction

// This file has the model's cleaner, which follows storage/compactstate.go and storage/cleaner/filter.go.

// cleanJob is one run of a cleaner.
type cleanJob struct {
	// upTo is the end of the dirty part. The log is rewritten below done, which is less than upTo if the broker crashes.
	upTo, done uint8
	// expired says that delete.retention.ms has passed for all tombstones and markers.
	expired bool
	// lowestClean is the argument of Held.
	lowestClean uint8
}

// clean does nothing if no high watermark allows the job.
func (m *model) clean(c *cluster, r *replica, job cleanJob) {
	highWatermark := job.upTo // the lowest that allows the job gives the lowest basis, which is the hardest case
	for highWatermark <= r.end && r.lastStableOffset(highWatermark) < job.upTo {
		highWatermark++
	}
	if highWatermark > c.agreed(r) || r.stale && highWatermark > c.staleCommitted {
		return
	}
	c.committed = max(c.committed, highWatermark)
	if r.legacy {
		m.rewrite(r, job, 0, legacyKeepFrom(c, r), highWatermark)
		return
	}
	s := r.state.unpack()
	s.Foreign = m.endOfForeignGaps(&r.log, s)
	s = m.beforeClean(m.held(s, int64(job.lowestClean)), r.position(highWatermark), r.position(job.upTo))
	m.rewrite(r, job, min(uint8(s.Clean), job.upTo), m.keepFrom(s), highWatermark)
	if job.done == job.upTo {
		s = m.afterClean(s, int64(job.upTo))
	}
	r.state = pack(s)
}

// legacyKeepFrom is the offset from which a cleaner without the rules keeps tombstones and markers. Such a leader keeps them for
// some minutes after a follower's last fetch. The model assumes that a response takes less time, and that a leader and a follower
// disagree on the feature for less time.
func legacyKeepFrom(c *cluster, r *replica) uint8 {
	keepFrom := r.end
	for i := range c.replicas {
		if follower := &c.replicas[i]; r.leads && (follower.inFlight.stage == responded || !follower.legacy && follower.beganEmpty) {
			keepFrom = min(keepFrom, follower.end)
		}
	}
	return keepFrom
}

// endOfForeignGaps lowers the foreign offset to the gaps that exist.
func endOfForeignGaps(l *log, s State) int64 {
	if s.Foreign <= s.Clean || s.Foreign > int64(l.end) {
		return s.Foreign
	}
	end := s.Foreign
	for end > s.Clean && !l.batches[end-1].isMissing() {
		end--
	}
	return end
}

// rewrite compacts a log by the keys in [dirtyFrom, job.upTo). It also empties a marker that ends the job, which is a harder case
// than the broker's keeping it whole.
func (m *model) rewrite(r *replica, job cleanJob, dirtyFrom, keepFrom, highWatermark uint8) {
	if !job.expired {
		keepFrom = 0
	}
	old := r.log
	isAborted := func(offset uint8) bool {
		return old.batches[offset].isTransactional() && old.outcome(offset, highWatermark) == abortMarker
	}
	var latest [2]uint8
	for offset := dirtyFrom; offset < job.upTo; offset++ {
		if b := old.batches[offset]; b.isData() && !isAborted(offset) {
			latest[b.key()] = offset
		}
	}
	transactionHasBatches, lastEpoch := false, m.epochBeforeFirstBatch(&old)
	for offset := range job.done {
		b, goes := old.batches[offset], true
		switch {
		case b == gap:
			continue
		case b.isMarker():
			goes, transactionHasBatches = offset < keepFrom && !transactionHasBatches, false
		case b.isData():
			goes = isAborted(offset) || offset < latest[b.key()] || b.isTombstone() && offset < keepFrom
			transactionHasBatches = transactionHasBatches || b.isTransactional()
		}
		switch {
		case goes && (offset == job.upTo-1 || m.keepsFirstBatches && !r.legacy && old.epochs[offset] > lastEpoch):
			r.batches[offset] = emptyBatch
		case goes:
			r.batches[offset] = gap
		case m.clearsFlag && !r.legacy:
			r.batches[offset] = b.withoutFlag()
		}
		lastEpoch = old.epochs[offset]
	}
}

// epochBeforeFirstBatch lets the first batch of leader epoch 0 go while the log has no other epoch.
func epochBeforeFirstBatch(l *log) epoch {
	if l.epochBefore(l.end) > epochZero {
		return unknownEpoch
	}
	return epochZero
}

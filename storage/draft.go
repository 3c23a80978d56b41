package storage

import (
	"fmt"
	"math"

	"github.com/gregor-broker/gregor/protocol"
)

// Draft is a log that a restore builds from copied batches. Until Finish, its directory has the name of a deleted log, so the next
// start removes what a killed process has left. One goroutine at a time may use a draft.
type Draft struct {
	m   *Manager
	log *Log
}

// Draft begins a log in a log directory. Its first batch must not begin below start.
func (m *Manager) Draft(dir string, tp TopicPartition, id TopicID, start, segmentBytes, segmentMs int64) (*Draft, error) {
	if err := m.DirErr(dir); err != nil {
		return nil, err
	}
	cfg := m.opts.Defaults
	cfg.SegmentBytes, cfg.SegmentMs, cfg.FlushMessages, cfg.Preallocate = segmentBytes, segmentMs, math.MaxInt64, false
	l := m.newLog(m.dirAt(dir), tp, cfg)
	m.mu.Lock()
	m.deleteID++
	l.path, l.nudge = m.outName(l, deleteDirSuffix, m.deleteID), func(*Log) {}
	m.mu.Unlock()
	err := l.fs.MkdirAll(l.path)
	if err == nil {
		err = l.writeID(l.fs, id)
	}
	if err == nil {
		err = l.startAt(start)
	}
	if err != nil {
		return nil, l.dir.failOpen(err)
	}
	return &Draft{m, l}, nil
}

// End is the offset after the last batch.
func (d *Draft) End() int64 { return d.log.LogEndOffset() }

// Append adds whole batches, as a follower does. The batches count as committed.
func (d *Draft) Append(batches []byte) error {
	for len(batches) > 0 {
		n, err := fitOneSegment(batches)
		if err != nil {
			return err
		}
		res, err := d.log.AppendAsFollower(batches[:n], math.MaxInt32)
		if err != nil {
			return err
		}
		d.log.SetHighWatermark(res.LastOffset + 1)
		batches = batches[n:]
	}
	return nil
}

// draftAppendBytes bounds one append, because a segment rolls only between appends.
const draftAppendBytes = 1 << 20

// fitOneSegment returns the size of the first batches that one append may write. The offsets of a segment are 32 bits apart at most.
func fitOneSegment(batches []byte) (size int, err error) {
	for rest := batches; len(rest) > 0; {
		var b protocol.Batch
		if b, rest, err = protocol.NextBatch(rest); err != nil {
			return 0, err
		}
		if size > 0 && (size+len(b) > draftAppendBytes || b.LastOffset()-protocol.Batch(batches).BaseOffset() > math.MaxInt32/2) {
			break
		}
		size += len(b)
	}
	return size, nil
}

// Finish makes the draft durable, and takes it into service as the log of its partition. A log that the partition had becomes a
// stray. start is the log start offset. If the draft has no batch, previousEpoch is the leader epoch of the record before its end.
func (d *Draft) Finish(start int64, previousEpoch int32) error {
	m, draft := d.m, d.log
	if draft.Size() == 0 {
		if err := draft.SetPreviousEpoch(previousEpoch); err != nil {
			return err
		}
	}
	end := d.End()
	err := draft.close()
	draft.shut()
	if err == nil && m.Log(draft.tp) != nil {
		err = m.StrayLog(draft.tp)
	}
	if err != nil {
		return err
	}
	l, err := m.addLog(draft.dir, draft.tp, draft.ID(), m.opts.Defaults, func() (*Log, error) {
		l := m.newLog(draft.dir, draft.tp, m.opts.Defaults)
		if err := l.dir.vacate(l.path); err != nil {
			return nil, err
		}
		if err := l.fs.Rename(draft.path, l.path); err != nil {
			return nil, l.dir.fail(err)
		}
		l.id.Store(new(draft.ID()))
		if err := l.load(loadState{clean: true, recoveryPoint: end, logStart: start, highWatermark: end}); err != nil {
			return nil, l.dir.failOpen(fmt.Errorf("load %s: %w", l.tp, err))
		}
		l.parentUnsynced = true
		return l, nil
	})
	if err != nil {
		return err
	}
	return l.Flush() // outside of addLog's lock, so that the syncs of many logs overlap
}

// Discard removes a draft that was not finished.
func (d *Draft) Discard() {
	d.log.shut()
	d.m.removeLater(d.log.dir, d.log.path, d.m.opts.Now())
}

package replication

import (
	"fmt"
	"slices"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage"
)

// checkSpaceForCopy returns a *storage.FullError if this replica does not copy these batches because its log directory is
// full. Every follower may use all that storage allows for markers. A follower that is in the ISR, or that the ISR lacks to
// reach its minimum, may use a part of the reserve for records. Offsets and transactions must keep working, so internal
// topics may always use that part, and all that storage allows if the ISR needs the replica. The caller holds role.
func (p *Partition) checkSpaceForCopy(log *storage.Log, batches []byte) error {
	full, s := log.Full(), &p.state
	if full == nil && p.isLeader() && !p.internal {
		return p.checkSpaceForUncommitted(log)
	} else if full == nil {
		return nil
	}
	inISR := slices.Contains(s.isr, p.env.nodeID)
	switch {
	case !p.internal && p.isLeader():
		return full
	case !p.internal && onlyMarkers(batches):
	case !p.internal && (!inISR && !s.underMinISR() || log.ReserveExhausted()):
		return full
	case !inISR && log.ReserveExhausted() && metadata.Health(p.degradation).Dispensable(p.env.nodeID, s.isr, int(s.requiredISR())):
		return full
	}
	return log.RefusesCopies(len(batches))
}

// compactedBacklogFits says that a full follower has room for all that its leader has compacted since. Only these records, which include the
// tombstones, let the follower's own cleaner free the log. Their size is estimated from the first batch, so that a backlog that cannot
// be completed does not use up the room. The caller holds role.
func (p *Partition) compactedBacklogFits(log *storage.Log, f *Fetched) bool {
	first, _, err := protocol.NextBatch(f.Records)
	if err != nil || p.isLeader() || first.BaseOffset() >= f.Compaction.Clean {
		return false
	}
	bytesPerOffset := float64(len(first)) / float64(first.LastOffsetDelta()+1)
	backlog := max(bytesPerOffset*float64(f.Compaction.Clean-first.BaseOffset()), float64(len(f.Records)))
	return backlog <= float64(log.RoomBeforeCleaning())
}

// checkSpaceForUncommitted stops acks=0, acks=1 and the copy of a mirror topic if the records could not be committed and the
// disk is nearly full. Retention deletes nothing above the high watermark, so no setting could free a disk that such records
// have filled. The caller holds role.
func (p *Partition) checkSpaceForUncommitted(log *storage.Log) error {
	if !p.state.underMinISR() || !log.NearlyFull() {
		return nil
	}
	return fmt.Errorf("%w, and the log directory is nearly full: start the other replicas, or lower min.insync.replicas", p.state.enoughInSync())
}

func onlyMarkers(batches []byte) bool {
	for b, err := range protocol.BatchesOrError(batches) {
		if err != nil || !b.IsControl() {
			return false
		}
	}
	return len(batches) > 0
}

// takeStartOnly follows the leader's log start without its records, so that DeleteRecords frees space on a full replica. It returns
// full, so that the fetcher asks again later. The caller holds role.
func (p *Partition) takeStartOnly(log *storage.Log, f *Fetched, asked int64, full error) error {
	empty := *f
	empty.Records = nil
	if err := p.takeRecords(log, &empty, asked, false); err != nil {
		return err
	}
	return full
}

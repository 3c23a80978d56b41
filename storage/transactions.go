package storage

import "sort"

// publishTxns makes the state of transactions visible to readers. Under mu.
func (l *Log) publishTxns() {
	off := l.producers.FirstUnstable()
	if off >= 0 {
		off = max(off, l.start.Load()) // where the transaction began may be deleted
	}
	l.txnsKnownFrom.Store(l.producers.SnapshotOffset)
	l.firstUnstable.Store(off)
	l.txnsEnded.Store(l.producers.AwaitsWatermark())
	l.publishProducers()
}

// FirstUnstableOffset is the first offset of the earliest transaction that is open or whose end is not below the high
// watermark.
func (l *Log) FirstUnstableOffset() (int64, bool) {
	off := l.firstUnstable.Load()
	return off, off >= 0
}

// LastStableOffset is the high watermark or the first unstable offset if that is lower.
func (l *Log) LastStableOffset() int64 {
	hw := l.hw.Load()
	if off := l.firstUnstable.Load(); off >= 0 && off < hw {
		return off
	}
	return hw
}

// OpenTransaction is a transaction that has records in a log, and no marker yet.
type OpenTransaction struct {
	ProducerID    int64
	ProducerEpoch int16
	FirstOffset   int64
	// LeaderEpoch is that of the first batch. If that batch was deleted, it is the oldest epoch that the log knows.
	LeaderEpoch int32
}

// OpenTransactions lists the open transactions, the oldest first.
func (l *Log) OpenTransactions() []OpenTransaction {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.epochMu.RLock()
	defer l.epochMu.RUnlock()
	epochs := l.epochs.entries
	var all []OpenTransaction
	for p := range l.producers.InTransaction {
		o := OpenTransaction{ProducerID: p.ProducerID, ProducerEpoch: p.ProducerEpoch, FirstOffset: p.TxnStartOffset}
		if len(epochs) > 0 {
			later := sort.Search(len(epochs), func(i int) bool { return epochs[i].StartOffset > o.FirstOffset })
			o.LeaderEpoch = epochs[max(later-1, 0)].Epoch
		}
		all = append(all, o)
	}
	return all
}

// StartVerification prepares for a batch of a transactional producer: it returns 0 if the producer has a transaction open
// in this log, else the guard to hand in with AppendOptions once the transaction coordinator knows of the partition.
// bumps tells that the producer's epoch grows with every transaction (transaction version 2).
func (l *Log) StartVerification(producerID int64, epoch int16, baseSequence int32, bumps bool) (guard uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.producers.StartVerification(producerID, epoch, baseSequence, bumps, l.now().UnixMilli())
}

// CheckTransactional says whether a coordinator's batch of a transactional producer would be taken. verify asks for an
// open transaction or a valid guard.
func (l *Log) CheckTransactional(producerID int64, epoch int16, guard uint64, verify bool) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.producers.CheckTransactional(producerID, epoch, guard, verify)
}

// CheckMarker says whether a marker would be taken.
func (l *Log) CheckMarker(producerID int64, epoch int16, coordinatorEpoch int32, version int16) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.producers.CheckMarker(producerID, epoch, coordinatorEpoch, version)
}

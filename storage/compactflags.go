package storage

import (
	"errors"
	"io/fs"
	"path"
	"slices"

	"github.com/gregor-broker/gregor/protocol"
)

// The cleaner clears the transactional flag of the batches that it keeps (rule C2). Apache Kafka fails to recover a log in which a
// producer with an open transaction has a batch without the flag. So no replay of a log, from its start or from any of its producer
// snapshots, may meet such a batch. closeSnapshotTxns and producers.State.RestoreFlags keep that true.

// closeSnapshotTxns ends the open transactions in the snapshot at the base of a segment, before that segment's flags are cleared. The
// same clean has cleared or removed the batches that opened those transactions. Under housekeepingMu.
func (l *Log) closeSnapshotTxns(base int64) error {
	name, ps := path.Join(l.path, fileName(base, snapshotSuffix)), newProducers()
	data, err := readFile(l.fs, name, 1<<31)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	if damaged := ps.restore(name, data) != nil; damaged || ps.firstOpen() < 0 {
		return nil //nolint:nilerr // a replay removes a damaged snapshot
	}
	ps.closeAll()
	return writeFileAtomic(l.fs, name, ps.snapshot())
}

// restoreFlags sets the flag again in fetched batches that continue a transaction which is open here. The follower copied the first
// batches of that transaction before the leader compacted them. Its own cleaner clears all of these flags later.
func (ps *producers) restoreFlags(records []byte) {
	lostFlag := func(b protocol.Batch) bool {
		return !b.IsTransactional() && b.ProducerID() >= 0 && ps.hasOpenTxn(b.ProducerID())
	}
	if len(ps.open) == 0 || !hasBatch(records, lostFlag) {
		return
	}
	var ended []int64
	for b := range protocol.Batches(records) {
		switch id := b.ProducerID(); {
		case slices.Contains(ended, id):
		case b.IsControl() && ps.hasOpenTxn(id):
			ended = append(ended, id)
		case lostFlag(b):
			b.SetTransactional(true)
		}
	}
}

func hasBatch(records []byte, match func(protocol.Batch) bool) bool {
	for b := range protocol.Batches(records) {
		if match(b) {
			return true
		}
	}
	return false
}

package storage

import (
	"slices"
	"testing"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/producers"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// wantKafkaRecovers replays each segment from the snapshot at its base, with the check of Kafka's ProducerAppendInfo.
func wantKafkaRecovers(t *testing.T, l *Log) {
	t.Helper()
	segs := *l.segs.Load()
	for i, first := range segs {
		ps := producers.New()
		if at, err := l.restoreSnapshot(ps, first.base); err != nil || i > 0 && at != first.base {
			continue
		}
		for offset := first.base; offset < l.LogEndOffset(); {
			b := readOneBatch(t, l, offset)
			if ps.Describe(b.ProducerID()).TxnStartOffset >= 0 && !b.IsTransactional() || !b.ValidCRC() {
				t.Errorf("from the snapshot at %d, the batch at %d is damaged, or lacks the flag of its open transaction", first.base, b.BaseOffset())
			}
			ps.Apply(b)
			offset = b.LastOffset() + 1
		}
		if ps.FirstOpen() >= 0 {
			t.Errorf("from the snapshot at %d, transactions stay open: %v", first.base, slices.Collect(ps.InTransaction))
		}
	}
}

func readOneBatch(t *testing.T, l *Log, offset int64) protocol.Batch {
	t.Helper()
	slice, err := l.Read(offset, 1, l.LogEndOffset(), true)
	must(t, err)
	defer slice.Release()
	data, err := slice.AppendTo(nil)
	must(t, err)
	b, _, err := protocol.NextBatch(data)
	must(t, err)
	return b
}

func TestNoBatchLacksTheFlagOfAnOpenTransaction(t *testing.T) {
	m, leader := openCompact(t, vfs.NewMem(), "/data", compactConfig(300), CleanerConfig{})
	_, follower := openCompact(t, vfs.NewMem(), "/data", compactConfig(1<<20), CleanerConfig{})
	must(t, leader.EnableCompactionRules())
	write := func(batch []byte) {
		checked, err := leader.Check(batch, AppendOptions{Origin: Coordinator})
		must(t, err)
		_, err = leader.AppendChecked(checked, 0)
		must(t, err)
		leader.SetHighWatermark(leader.LogEndOffset())
	}
	now := stoppedClock().UnixMilli()
	for key := range byte(6) { // two transactions, each over several segments
		params := protocol.BatchParams{BaseTimestamp: now, Transactional: true, Producer: &protocol.Producer{ID: 7, BaseSequence: -1}}
		write(protocol.AppendBatch(nil, params, []protocol.Record{{Key: []byte{key}, Value: make([]byte, 100)}}))
		if key%3 == 2 {
			write(protocol.AppendControlBatch(nil, protocol.ControlParams{TimestampMs: now, ProducerID: 7, Type: protocol.ControlCommit}))
		}
	}
	_, err := follower.AppendAsFollower(readOneBatch(t, leader, 0), 0)
	must(t, err)
	makeDirty(t, m, leader)
	if m.Clean(stoppedClock()) == 0 || readOneBatch(t, leader, 1).IsTransactional() {
		t.Fatal("the flags were not cleared")
	}
	wantKafkaRecovers(t, leader)

	var rest []byte
	for offset := follower.LogEndOffset(); offset < leader.LogEndOffset(); {
		b := readOneBatch(t, leader, offset)
		rest, offset = append(rest, b...), b.LastOffset()+1
	}
	_, err = follower.AppendAsFollower(rest, 0)
	must(t, err)
	wantKafkaRecovers(t, follower)
	if readOneBatch(t, follower, 4).IsTransactional() {
		t.Error("the second transaction got its flag back, although its marker may be gone")
	}
}

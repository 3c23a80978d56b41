package storage

import (
	"slices"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/vfs"
)

func openForDrafts(t *testing.T, fsys vfs.FS) *Manager {
	t.Helper()
	m, err := Open(Options{FS: fsys, Dirs: []string{"/d"}, Log: zerolog.Nop(), Now: time.Now, ClusterID: "drafts", NodeID: 1})
	if err != nil {
		t.Fatal(err)
	}
	return m
}

// draftWith begins a log with small segments, and a batch of one record at each offset.
func draftWith(t *testing.T, m *Manager, tp TopicPartition, offsets ...int64) *Draft {
	t.Helper()
	d, err := m.Draft("/d", tp, TopicID{1}, offsets[0], 100, 1<<40)
	if err != nil {
		t.Fatal(err)
	}
	var batches []byte
	for _, offset := range offsets {
		b := protocol.Batch(protocol.AppendBatch(nil, protocol.BatchParams{LeaderEpoch: 3, BaseTimestamp: 1}, []protocol.Record{{Value: []byte("v")}}))
		b.SetBaseOffset(offset)
		batches = append(batches, b...)
	}
	if err := d.Append(batches); err != nil {
		t.Fatal(err)
	}
	return d
}

func batchOffsetsOf(t *testing.T, l *Log) (offsets []int64) {
	t.Helper()
	for next := l.LogStartOffset(); next < l.LogEndOffset(); {
		s, err := l.Read(next, 1, l.LogEndOffset(), true)
		if err != nil {
			t.Fatal(err)
		}
		b, err := s.AppendTo(nil)
		s.Release()
		if err != nil {
			t.Fatal(err)
		}
		offsets, next = append(offsets, protocol.Batch(b).BaseOffset()), protocol.Batch(b).LastOffset()+1
	}
	return offsets
}

func TestOnlyAFinishedDraftSurvivesAPowerCut(t *testing.T) {
	disk := vfs.NewMem()
	m := openForDrafts(t, disk)
	finished, unfinished := TopicPartition{Topic: "t"}, TopicPartition{Topic: "t", Partition: 1}
	offsets := []int64{10, 11, 500, 1 << 33, 1<<33 + 1}
	if err := draftWith(t, m, finished, 7).Finish(7, -1); err != nil {
		t.Fatal(err)
	}
	draftWith(t, m, unfinished, 0, 1)
	if err := draftWith(t, m, finished, offsets...).Finish(10, -1); err != nil {
		t.Fatal(err)
	}
	if l := m.Log(finished); l.HighWatermark() != l.LogEndOffset() || m.SetAside(finished, TopicID{1}) == "" {
		t.Errorf("the high watermark is %d, and the previous log is in %q", l.HighWatermark(), m.SetAside(finished, TopicID{1}))
	}
	again := openForDrafts(t, disk.CrashClone(1))
	defer again.Close(t.Context())
	m.Close(t.Context())
	if again.Log(unfinished) != nil {
		t.Error("an unfinished draft became a log")
	}
	l := again.Log(finished)
	if got := batchOffsetsOf(t, l); !slices.Equal(got, offsets) || l.ID() != (TopicID{1}) || l.LatestEpoch() != 3 {
		t.Errorf("the log has the batches %v, the id %v and the epoch %d", got, l.ID(), l.LatestEpoch())
	}
}

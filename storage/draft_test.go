package storage

import (
	"errors"
	"slices"
	"testing"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/vfs"
)

func openForDrafts(t *testing.T, fsys vfs.FS) *Manager {
	t.Helper()
	m, err := openStopped(Options{FS: fsys, Dirs: []string{"/d"}, Log: zerolog.Nop(), ClusterID: "drafts", NodeID: 1})
	if err != nil {
		t.Fatal(err)
	}
	return m
}

// draftWith begins a log with small segments, and a batch of one record at each offset.
func draftWith(t *testing.T, m *Manager, tp TopicPartition, offsets ...int64) *Draft {
	t.Helper()
	d, err := m.BeginDraft("/d", DraftOptions{TopicPartition: tp, ID: TopicID{1}, Start: offsets[0], SegmentBytes: 100, SegmentMs: 1 << 40})
	if err != nil {
		t.Fatal(err)
	}
	var batches []byte
	for _, offset := range offsets {
		batches = append(batches, draftBatch(offset)...)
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

func TestTheLogStartOfADraftSurvivesAPowerCut(t *testing.T) {
	disk := vfs.NewMem()
	m := openForDrafts(t, disk)
	defer m.Close(t.Context())
	finished, offered := TopicPartition{Topic: "t"}, TopicPartition{Topic: "t", Partition: 1}
	if err := errors.Join(draftWith(t, m, finished, 10, 11).Finish(11, -1), draftWith(t, m, offered, 10, 11).Offer(11)); err != nil {
		t.Fatal(err)
	}
	if _, err := m.CreateLogIn("/d", offered, TopicID{1}, m.opts.Defaults); err != nil {
		t.Fatal(err)
	}
	again := openForDrafts(t, disk.CrashClone(1))
	defer again.Close(t.Context())
	for _, tp := range []TopicPartition{finished, offered} {
		if got := again.Log(tp).LogStartOffset(); got != 11 {
			t.Errorf("%s begins at offset %d", tp, got)
		}
	}
}

// Each append of the draft begins a segment, and some follow a gap. Only the first three are synced.
func TestAResumedDraftHasAPrefixOfItsBatches(t *testing.T) {
	o := DraftOptions{TopicPartition: TopicPartition{Topic: "t"}, ID: TopicID{1}, Start: 10, SegmentBytes: 100, SegmentMs: 1 << 40, Content: [16]byte{1}}
	offsets := []int64{10, 11, 500, 501, 502, 900, 901}
	disk := vfs.NewMem()
	m := openForDrafts(t, disk)
	defer m.Close(t.Context())
	d, err := m.BeginDraft("/d", o)
	if err != nil {
		t.Fatal(err)
	}
	defer d.Suspend()
	appendEach(t, d, offsets[:3])
	if err := errors.Join(d.log.Flush(), disk.SyncDir("/d")); err != nil {
		t.Fatal(err)
	}
	appendEach(t, d, offsets[3:])
	for seed := range uint64(30) {
		again := openForDrafts(t, disk.CrashClone(seed))
		resumed := again.ResumeDraft("/d", o)
		if resumed == nil || resumed.End() <= offsets[2] {
			t.Fatalf("seed %d: the synced batches are lost", seed)
		}
		next, _ := slices.BinarySearch(offsets, resumed.End())
		appendEach(t, resumed, offsets[next:])
		if err := resumed.Finish(o.Start, -1); err != nil {
			t.Fatal(err)
		}
		if l := again.Log(o.TopicPartition); !slices.Equal(batchOffsetsOf(t, l), offsets) || l.ID() != o.ID {
			t.Errorf("seed %d: the log has the batches %v and the id %v", seed, batchOffsetsOf(t, l), l.ID())
		}
		again.Close(t.Context())
	}

	killed := disk.KillClone()
	again := openForDrafts(t, killed)
	defer again.Close(t.Context())
	if o.Content[0]++; again.ResumeDraft("/d", o) != nil {
		t.Error("a draft with other content was resumed")
	}
	again.Start()
	if files, err := killed.List("/d"); err != nil || slices.ContainsFunc(files, func(f vfs.Info) bool { return f.Dir }) {
		t.Errorf("after the start, the directory has %v, %v", files, err)
	}
}

func appendEach(t *testing.T, d *Draft, offsets []int64) {
	t.Helper()
	for _, offset := range offsets {
		if err := d.Append(draftBatch(offset)); err != nil {
			t.Fatal(err)
		}
	}
}

func draftBatch(offset int64) []byte {
	b := protocol.Batch(protocol.AppendBatch(nil, protocol.BatchParams{LeaderEpoch: 3, BaseTimestamp: 1}, []protocol.Record{{Value: []byte("v")}}))
	b.SetBaseOffset(offset)
	return b
}

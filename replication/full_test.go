package replication

import (
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage"
	"github.com/gregor-broker/gregor/storage/vfs"
)

func logOnVolume(t *testing.T, capacity int64) (*storage.Manager, *storage.Log) {
	t.Helper()
	mem := vfs.NewMem()
	mem.SetCapacity(capacity)
	logs, err := storage.Open(storage.Options{FS: mem, Dirs: []string{"/d"}, NodeID: 1})
	if err != nil {
		t.Fatal(err)
	}
	log, err := logs.CreateLogIn("/d", storage.TopicPartition{Topic: "t"}, storage.TopicID{1}, cachingConfig())
	if err != nil {
		t.Fatal(err)
	}
	return logs, log
}

func TestWhatAFullFollowerCopies(t *testing.T) {
	const capacity = 64 << 20
	for name, c := range map[string]struct {
		isr      []int32
		internal bool
		minISR   int32
		reserve  int64
		reported bool // the metadata says that the replica is full
		copies   bool
	}{
		"in the ISR":                                      {isr: []int32{2, 1}, reserve: capacity + 1, copies: true},
		"in the ISR, reserve half used":                   {isr: []int32{2, 1}, reserve: 3 * capacity},
		"outside the ISR":                                 {isr: []int32{2}, reserve: capacity + 1},
		"outside an ISR below its minimum":                {isr: []int32{2}, reserve: capacity + 1, minISR: 2, copies: true},
		"outside the ISR, internal topics":                {isr: []int32{2}, reserve: 3 * capacity, internal: true, copies: true},
		"dispensable, internal topics":                    {isr: []int32{2}, reserve: capacity + 1, internal: true, reported: true, copies: true},
		"dispensable, internal topics, reserve half used": {isr: []int32{2}, reserve: 3 * capacity, internal: true, reported: true},
	} {
		t.Run(name, func(t *testing.T) {
			logs, log := logOnVolume(t, capacity)
			defer closeLogs(t, logs)
			p := newPartition(ledBy1(t, 1).env, "t", storage.TopicID{1}, 0, c.internal, log, nil)
			if _, err := p.assign(assignment{leader: 2, leaderEpoch: 1, partitionEpoch: 1, replicas: []int32{2, 1}, isr: c.isr}); err != nil {
				t.Fatal(err)
			}
			p.setMinISR(max(c.minISR, 1))
			if c.reported {
				degrade(t, p, metadata.DiskFull, metadata.Healthy)
			}
			take := func(offset, logStart int64) error {
				b := batchOf(5, "v")
				protocol.Batch(b).SetBaseOffset(offset)
				protocol.Batch(b).SetLeaderEpoch(1)
				return p.take(1, offset, &Fetched{Records: b, HighWatermark: offset + 5, LogStart: logStart})
			}
			if err := take(0, 0); err != nil {
				t.Fatal(err)
			}
			logs.SetSpaceLimits(storage.SpaceLimits{MinFreeBytes: c.reserve})
			logs.Tick(time.Now())

			err := take(5, 3)
			_, refused := errors.AsType[*storage.FullError](err)
			at, _ := p.position(1)
			if refused == c.copies || (at.Offset == 10) != c.copies || (at.MaxBytes == 0) != c.copies || log.LogStartOffset() != 3 {
				t.Errorf("%v; the log starts at %d, and the next fetch is %+v", err, log.LogStartOffset(), at)
			}
			marker := protocol.AppendControlBatch(nil, protocol.ControlParams{ProducerID: 1, Type: protocol.ControlCommit})
			protocol.Batch(marker).SetBaseOffset(at.Offset)
			protocol.Batch(marker).SetLeaderEpoch(1)
			err = p.take(1, at.Offset, &Fetched{Records: marker, HighWatermark: at.Offset, LogStart: 3})
			if want := c.copies || !c.internal; (err == nil) != want {
				t.Errorf("the copy of a marker gives %v", err)
			}
		})
	}
}

func TestRecordsThatCannotBeCommittedFillNoDisk(t *testing.T) {
	const reserve = 1 << 20
	logs, log := logOnVolume(t, 4*reserve)
	defer closeLogs(t, logs)
	logs.SetSpaceLimits(storage.SpaceLimits{MinFreeBytes: reserve})
	logs.Tick(time.Now())
	p := newPartition(ledBy1(t, 1).env, "t", storage.TopicID{1}, 0, false, log, nil)
	p.setMinISR(2)
	_, err := p.assign(assignment{leader: 1, leaderEpoch: 1, partitionEpoch: 1, replicas: []int32{1, 2}, isr: []int32{1}})
	for err == nil {
		_, err = p.Append(batchOf(1000, "v"), AppendOptions{Acks: 1, Version: 13})
	}
	if space := logs.Space("/d"); !errors.Is(err, kerr.NotEnoughReplicas) || log.Size() < reserve || space.FreeBytes < 2*reserve {
		t.Errorf("after %d bytes: %v, with %+v", log.Size(), err, space)
	}
	if err := p.checkSpaceForCopy(log, batchOf(1, "v")); !errors.Is(err, kerr.NotEnoughReplicas) {
		t.Errorf("the copy from the source of a mirror topic: %v", err)
	}
	p.setMinISR(1)
	if _, err := p.Append(batchOf(1, "v"), AppendOptions{Acks: 1, Version: 13}); err != nil {
		t.Errorf("a record that can be committed: %v", err)
	}
}

func TestAFullFollowerCopiesACompactedBacklogThatFits(t *testing.T) {
	const capacity = 64 << 20
	logs, log := logOnVolume(t, capacity)
	defer closeLogs(t, logs)
	logs.SetSpaceLimits(storage.SpaceLimits{MinFreeBytes: capacity + 1})
	logs.Tick(time.Now())
	p := newPartition(ledBy1(t, 1).env, "t", storage.TopicID{1}, 0, false, log, nil)
	if _, err := p.assign(assignment{leader: 2, leaderEpoch: 1, partitionEpoch: 1, replicas: []int32{2, 1}, isr: []int32{2}}); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ leadersClean, wantEnd int64 }{{0, 0}, {capacity, 0}, {1000, 5}} {
		response := Fetched{Records: batchOf(5, "v")}
		protocol.Batch(response.Records).SetLeaderEpoch(1)
		response.Compaction.Clean = c.leadersClean
		if err := p.take(1, 0, &response); log.LogEndOffset() != c.wantEnd {
			t.Errorf("%+v: the log ends at %d: %v", c, log.LogEndOffset(), err)
		}
	}
}

package storage

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/logconfig"
	"github.com/gregor-broker/gregor/storage/space"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// commit appends a record of 4 KB to an internal log.
func (v *smallVolume) commit(l *Log, key int) error {
	record := protocol.Record{Key: fmt.Append(nil, key), Value: make([]byte, 4000)}
	b := protocol.AppendBatch(nil, protocol.BatchParams{BaseTimestamp: v.now.UnixMilli()}, []protocol.Record{record})
	_, err := l.AppendAsLeader(b, AppendOptions{Version: 9, Origin: Coordinator})
	l.SetHighWatermark(l.LogEndOffset())
	return err
}

func (v *smallVolume) endTransaction() error {
	params := protocol.ControlParams{TimestampMs: v.now.UnixMilli(), ProducerID: 1, Type: protocol.ControlAbort}
	_, err := v.l.AppendAsLeader(protocol.AppendControlBatch(nil, params), AppendOptions{Origin: Coordinator})
	return err
}

// TestFullDirectoryCanAlwaysBeFreed lets groups commit and transactions end on a full volume, before and after the operator acts.
func TestFullDirectoryCanAlwaysBeFreed(t *testing.T) {
	for seed := range uint64(testutil.Cases(4, 300)) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) { freeFullDirectory(t, rand.New(rand.NewPCG(seed, 1))) })
	}
}

func freeFullDirectory(t *testing.T, r *rand.Rand) {
	v := newSmallVolume(t, space.DefaultReserve)
	cfg := logconfig.Default()
	cfg.SegmentBytes = []int64{1 << 20, 1 << 30}[r.IntN(2)]
	v.l.SetConfig(cfg)
	internal := logconfig.Default()
	internal.Internal, internal.Compact, internal.Delete = true, true, false
	offsets, err := v.m.CreateLog(TopicPartition{Topic: "offsets"}, TopicID{2}, internal)
	must(t, err)
	v.fill(Client)
	records := v.l.LogEndOffset()

	// With few keys the cleaner makes room. With ever new keys, nothing can. Full followers may not copy the markers.
	keys, markersCommit := []int{3, 1 << 30}[r.IntN(2)], r.IntN(2) == 0
	key := 0
	second := func(commits, markers int) {
		for range markers {
			if err := v.endTransaction(); err != nil && (keys == 3 || !errors.As(err, new(*FullError))) {
				t.Fatalf("a marker: %v", err)
			}
		}
		if markersCommit {
			v.l.SetHighWatermark(v.l.LogEndOffset())
		}
		for range commits {
			key++
			if err := v.commit(offsets, key%keys); err != nil && (keys == 3 || !errors.As(err, new(*FullError))) {
				t.Fatalf("commit %d: %v: %+v", key, err, v.m.Space("/d"))
			}
		}
		v.tick()
		v.m.Clean(v.now)
		if v.l.Err() != nil || v.usable() < smallReserve/5 {
			t.Fatalf("%d bytes are left for retention and etcd: %v", v.usable(), v.l.Err())
		}
	}
	for range r.IntN(60) {
		second(r.IntN(17), r.IntN(4))
	}

	switch []string{"retention.ms", "retention.bytes", "DeleteRecords"}[r.IntN(3)] {
	case "retention.ms":
		cfg.RetentionMs = 1500
	case "retention.bytes":
		cfg.RetentionBytes = 0
	default:
		must(t, v.l.SetLogStartOffset(records))
	}
	v.l.SetConfig(cfg)
	second(1, 1)
	second(1, 1)
	if err := errors.Join(v.append(Client), v.commit(offsets, 0)); err != nil {
		t.Fatalf("%v: %+v", err, v.m.Space("/d"))
	}
}

func TestRollsBeforeMarkersShareALimit(t *testing.T) {
	v := newSmallVolume(t, space.DefaultReserve)
	var logs []*Log
	for v.l.Full() == nil {
		l, err := v.m.CreateLog(TopicPartition{Topic: "t", Partition: int32(len(logs))}, TopicID{2}, logconfig.Default())
		must(t, err)
		if _, err := l.AppendAsLeader(testBatch(1, v.now.UnixMilli(), 200_000), AppendOptions{Version: 9}); err == nil {
			logs = append(logs, l)
		}
	}
	rolls := 0
	for _, l := range logs {
		appendMarker(t, l, 1, false)
		rolls += l.Segments() - 1
	}
	if rolls == 0 || rolls*rollOverhead > smallReserve/16 {
		t.Errorf("%d of %d logs have rolled", rolls, len(logs))
	}
}

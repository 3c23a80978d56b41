package storage

import (
	"bytes"
	"math"
	"reflect"
	"slices"
	"testing"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/logconfig"
	"github.com/gregor-broker/gregor/storage/logfile"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// FuzzIndex loads any bytes as the indexes of a good log. Reads must find what is there, with or without their help.
func FuzzIndex(f *testing.F) {
	f.Add([]byte{}, []byte{}, false)
	f.Add([]byte{0, 0, 0, 2, 0, 0, 0, 88}, []byte{0, 0, 0, 0, 0, 0, 0, 5, 0, 0, 0, 2}, true)
	f.Add([]byte{0, 0, 0, 5, 0, 0, 0, 17}, []byte{0, 0, 0, 0, 0, 0, 0, 5, 0, 0, 0, 2}, false)
	f.Fuzz(func(t *testing.T, offsets, times []byte, sealed bool) {
		r := newRig(1)
		r.cfg = logconfig.Default()
		fs := vfs.NewMem()
		if err := r.open(fs); err != nil {
			t.Fatal(err)
		}
		for range 20 {
			if err := r.append(); err != nil {
				t.Fatal(err)
			}
		}
		if sealed {
			r.l.housekeepingMu.Lock()
			if _, err := r.l.forceRoll(r.l.LogEndOffset(), r.now); err != nil {
				t.Fatal(err)
			}
			r.l.housekeepingMu.Unlock()
			if err := r.append(); err != nil {
				t.Fatal(err)
			}
		}
		if err := r.m.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
		put(t, fs, "data/"+rigPartition.String()+"/"+format.FileName(0, format.OffsetsSuffix), offsets)
		put(t, fs, "data/"+rigPartition.String()+"/"+format.FileName(0, format.TimesSuffix), times)
		if err := r.open(fs); err != nil {
			t.Fatal(err)
		}
		// No offset index may change what a read returns. A time index that lacks entries can hide records from a search by time, in
		// Kafka too, but must not bring the directory down.
		if got, err := readAll(r.l, 300); err != nil || !reflect.DeepEqual(got, r.model.batches) {
			t.Fatalf("read %d of %d batches: %v", len(got), len(r.model.batches), err)
		}
		r.l.OffsetForTimestamp(r.now.UnixMilli()-100, math.MaxInt64)
		if err := r.l.Err(); err != nil {
			t.Fatal(err)
		}
	})
}

// FuzzRecovery recovers any bytes as a log: what is whole at the front stays, the rest goes, and the log works.
func FuzzRecovery(f *testing.F) {
	good := protocol.AppendBatch(nil, protocol.BatchParams{BaseTimestamp: 5}, three())
	second := protocol.AppendBatch(nil, protocol.BatchParams{BaseOffset: 3, LeaderEpoch: 2, Transactional: true, Producer: &protocol.Producer{ID: 1, BaseSequence: 0}}, three())
	marker := protocol.AppendControlBatch(nil, protocol.ControlParams{BaseOffset: 6, ProducerID: 1, Type: protocol.ControlAbort})
	all := slices.Concat(good, second, marker)
	f.Add(all, []byte{})
	f.Add(all[:len(all)-5], good)
	f.Add(slices.Concat(good, good), second)
	f.Add(slices.Concat(good, make([]byte, 100)), all)
	afterGap := protocol.AppendBatch(nil, protocol.BatchParams{BaseOffset: 100}, three())
	f.Add(slices.Concat(afterGap, second), []byte{})
	f.Add(slices.Concat(afterGap, second[:protocol.BatchHeaderLen]), []byte{})
	f.Add(slices.Concat(afterGap, second[:len(second)-1], []byte{0xff}), []byte{})
	f.Fuzz(func(t *testing.T, log, next []byte) {
		fs := vfs.NewMem()
		dir := "data/" + rigPartition.String() + "/"
		if err := fs.MkdirAll(dir); err != nil {
			t.Fatal(err)
		}
		put(t, fs, dir+format.FileName(0, format.LogSuffix), log)
		put(t, fs, dir+format.FileName(1, format.NextSuffix), next)
		want := wholeFront(log)
		r := newRig(1)
		if err := r.open(fs); err != nil {
			t.Fatal(err)
		}
		if got := r.l.LogEndOffset(); got < want.end {
			t.Fatalf("recovered up to %d, whole up to %d", got, want.end)
		}
		got, err := readAll(r.l, 1<<20)
		if err != nil {
			t.Fatal(err)
		}
		for i, b := range want.batches {
			if !bytes.Equal(got[i], b) {
				t.Fatalf("batch %d differs", i)
			}
		}
		if _, err := r.l.AppendAsLeader(protocol.AppendBatch(nil, protocol.BatchParams{BaseTimestamp: r.now.UnixMilli()}, three()), AppendOptions{LeaderEpoch: 1 << 30, Version: 9, Now: r.now}); err != nil {
			t.Fatal(err)
		}
	})
}

// wholeFront returns the batches that recovery must keep of a first segment. No CRC covers a base offset, so a batch after a gap
// is not among them if the next whole batch claims an offset in that gap or in the batch.
func wholeFront(segment []byte) *model {
	var whole []protocol.Batch
	for {
		b, rest, err := protocol.NextBatch(segment)
		if err != nil || !b.ValidCRC() {
			break
		}
		whole, segment = append(whole, b), rest
	}
	front := &model{}
	for i, b := range whole {
		contradicted := b.BaseOffset() > front.end && i+1 < len(whole) &&
			front.end < whole[i+1].BaseOffset() && whole[i+1].BaseOffset() <= b.LastOffset()
		if contradicted || logfile.WhyBroken(b, 0, front.end) != "" {
			break
		}
		front.append(b)
	}
	return front
}

// FuzzAppend produces any bytes: an error of the client's, or a batch that can be read again.
func FuzzAppend(f *testing.F) {
	for _, c := range produceCases() {
		if b := c.records(1_700_000_000_000); len(b) < 2000 {
			f.Add(b, false, int8(0))
			f.Add(b, true, int8(1))
		}
	}
	f.Fuzz(func(t *testing.T, records []byte, strict bool, flavour int8) {
		r := newRig(1)
		r.cfg = logconfig.Default()
		if strict {
			r.cfg.Validation = logconfig.Strict
		}
		switch flavour {
		case 1:
			r.cfg.Compact = true
		case 2:
			r.cfg.LogAppendTime = true
		case 3:
			r.cfg.Compression = "lz4"
		case 4:
			r.cfg.Compression = "uncompressed"
		}
		if err := r.open(vfs.NewMem()); err != nil {
			t.Fatal(err)
		}
		res, err := r.l.AppendAsLeader(records, AppendOptions{LeaderEpoch: 1, Version: 9, Now: r.now})
		if err != nil {
			if code := protocol.Code(err); code <= 0 || r.l.Err() != nil || r.l.LogEndOffset() != 0 {
				t.Fatalf("code %d: %v", code, err)
			}
			return
		}
		got, err := readAll(r.l, 1<<20)
		if err != nil || len(got) != 1 || got[0].LastOffset() != res.LastOffset {
			t.Fatal(got, res, err)
		}
	})
}

func put(t *testing.T, fs vfs.FS, name string, data []byte) {
	f, err := fs.Create(name)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if err := vfs.WriteFull(f, data, 0); err != nil {
		t.Fatal(err)
	}
}

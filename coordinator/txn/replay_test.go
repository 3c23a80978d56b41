package txn

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/coordinator/runtime"
)

// compacted returns the log as the cleaner leaves it after a pass over the records before end.
func compacted(log []runtime.Record, end int, keepTombstones bool) []runtime.Record {
	var out []runtime.Record
	for i, r := range log[:end] {
		replaced := slices.ContainsFunc(log[i+1:end], func(later runtime.Record) bool { return bytes.Equal(later.Key, r.Key) })
		if !replaced && (r.Value != nil || keepTombstones) {
			out = append(out, r)
		}
	}
	return append(out, log[end:]...)
}

// stored prints the transactions of a shard without what it has gathered from earlier records.
func stored(s *Shard) string {
	var out []byte
	for _, id := range slices.Sorted(maps.Keys(s.ids)) {
		tx := *s.ids[id]
		tx.marked, tx.formerIDs = nil, nil
		out = fmt.Appendf(out, "%+v\n", tx)
	}
	return string(out)
}

func TestEveryCompactedLogLoadsToTheSameState(t *testing.T) {
	w := newWorld(t)
	w.cfg.IDExpiration = time.Hour
	for _, version := range []int16{0, V2} {
		for _, name := range []string{"expired", "returned"} {
			id := fmt.Sprint(name, version)
			w.mustEnd(id, w.begin(id, version), version, true)
		}
	}
	w.completeAll()
	w.advance(2 * time.Hour)
	p := w.mustInit("x")
	w.commitIn(t, p, 10, 0, 1)
	w.commitIn(t, p, 20, 1)
	want(t, w.add("x", p, 0, a0), nil)
	for _, version := range []int16{0, V2} {
		w.begin(fmt.Sprint("returned", version), version)
		id := fmt.Sprint("decided", version)
		w.mustEnd(id, w.begin(id, version), version, version == V2)
	}

	log := w.log
	w.takeEffects()
	load := func(records []runtime.Record) string {
		w.log = records
		w.load()
		return fmt.Sprintf("%smarkers %+v", stored(w.s), w.takeEffects())
	}
	whole := load(log)
	if len(w.s.ids) != 5 {
		t.Fatalf("the whole log gives\n%s", whole)
	}
	for end := range len(log) + 1 {
		for _, keepTombstones := range []bool{true, false} {
			if got := load(compacted(log, end, keepTombstones)); got != whole {
				t.Fatalf("compacted up to %d, tombstones %t:\n%s\nwant\n%s", end, keepTombstones, got, whole)
			}
		}
	}
}

func TestSkippedKeyVersionIsReported(t *testing.T) {
	w := newWorld(t)
	if version, skipped := w.s.UnknownType(); skipped {
		t.Errorf("an empty shard reports the version %d", version)
	}
	w.apply(runtime.Result{Records: []runtime.Record{{Key: []byte{0, 9}, Value: []byte{1}}}})
	if version, skipped := w.s.UnknownType(); !skipped || version != 9 {
		t.Errorf("version %d, skipped %t", version, skipped)
	}
}

func TestRecordsOfVersion2AreKafkas(t *testing.T) {
	w := newWorld(t)
	p := w.mustEnd("x", w.begin("x", V2), V2, true)
	w.completeAll()
	p = w.mustEnd("x", p, V2, false) // without a transaction
	want(t, w.add("x", p, V2, a0), nil)
	for i, r := range w.log {
		v := kmsg.NewTxnMetadataValue()
		want(t, v.ReadFrom(r.Value), nil)
		if v.UnknownTags.Len() > 0 || (v.Topics == nil) != (v.State == Empty) {
			t.Errorf("record %d in %s has %d private fields and the topics %#v", i, v.State, v.UnknownTags.Len(), v.Topics)
		}
	}
}

func TestReceiptsOutOfRangeAreMalformed(t *testing.T) {
	topic := string(make([]byte, 16))
	for name, encoded := range map[string]string{
		"partition above int32": topic + "\x01\xff\xff\xff\xff\x0f\x00\x00",
		"offset above uint64":   topic + "\x01\x00\x00\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01",
	} {
		if got := decodeReceipts([]byte(encoded)); got != nil {
			t.Errorf("%s: %v", name, got)
		}
	}
}

func TestHeldShardSendsNoMarkers(t *testing.T) {
	w := newWorld(t)
	w.mustEnd("x", w.begin("x", V2), V2, true)
	w.takeEffects()
	held := true
	w.cfg.Held = func() bool { return held }
	w.load()
	w.advance(time.Second)
	if got := w.takeEffects(); len(got) > 0 {
		t.Errorf("markers while the shard is held: %+v", got)
	}
	held = false
	w.advance(heldFor)
	if got := w.takeEffects(); len(got) != 1 {
		t.Errorf("markers afterwards: %+v", got)
	}
}

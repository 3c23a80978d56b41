package object

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"reflect"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage"
	"github.com/gregor-broker/gregor/storage/remote"
)

const folder = "cluster/topics/id/0/"

// batchAt is a batch of two records, whose timestamp is its offset.
func batchAt(offset int64, epoch int32, valueBytes int) protocol.Batch {
	return protocol.AppendBatch(nil, protocol.BatchParams{BaseOffset: offset, LeaderEpoch: epoch, BaseTimestamp: offset},
		[]protocol.Record{{Value: make([]byte, valueBytes)}, {OffsetDelta: 1}})
}

// put stores an object, and returns its footer.
func put(t testing.TB, store remote.Store, b *Builder, p Place, batches ...protocol.Batch) *Footer {
	t.Helper()
	var content []byte
	for _, batch := range batches {
		if err := b.Add(batch); err != nil {
			t.Fatal(err)
		}
		content = append(content, batch...)
	}
	f, err := b.Finish(p)
	if err != nil {
		t.Fatal(err)
	}
	content = append(content, f.Encode()...)
	if err := store.Put(context.Background(), folder+f.Self().Name.String(), bytes.NewReader(content), f.Self().Size()); err != nil {
		t.Fatal(err)
	}
	return f
}

func smallFooter(t testing.TB) *Footer {
	store := remote.NewMemory()
	first := put(t, store, NewBuilder(0, -1), Place{Name: Name{Series: 7}}, batchAt(0, 0, 1))
	place := Place{Name: Name{Series: 7, Epoch: 3, Random: 9}, Arrived: 50, Aborted: []Aborted{{1, 2, 3}}, Previous: first}
	return put(t, store, NewBuilder(2, 0), place, batchAt(2, 1, 1))
}

func TestAnObjectIsReadAsItWasWritten(t *testing.T) {
	store := remote.NewMemory()
	// The first batch begins below the start, and the last one after a gap.
	batches := []protocol.Batch{batchAt(10, 2, 400<<10), batchAt(12, 2, 400<<10), batchAt(14, 4, 2<<20), batchAt(30, 4, 1)}
	want := put(t, store, NewBuilder(11, 2), Place{Name: Name{Series: 7, Epoch: 5}, Arrived: 99, Aborted: []Aborted{{8, 3, 12}, {9, 30, 40}}}, batches...)
	ref, err := ReadRef(t.Context(), store, folder, want.Self().Name, want.Self().Size())
	if err != nil {
		t.Fatal(err)
	}
	f, err := ReadFooter(t.Context(), store, folder, ref)
	if err != nil || !reflect.DeepEqual(f, want) {
		t.Fatalf("read %+v, %v; wrote %+v", f, err, want)
	}
	for offset, want := range map[int64][]byte{11: slices.Concat(batches[0], batches[1]), 15: batches[2], 20: batches[3]} {
		if got, err := ReadChunk(t.Context(), store, folder, ref.Name, f.Chunks[f.ChunkAt(offset)]); err != nil || !bytes.Equal(got, want) {
			t.Errorf("the chunk at %d has %d bytes, want %d: %v", offset, len(got), len(want), err)
		}
	}
	if e := f.Self(); e.Start != 11 || e.Name.End != 32 || e.MaxTimestamp != 30 || e.Age != 99 || e.LastEpoch != 4 || f.EpochAt(13) != 2 {
		t.Errorf("entry %+v, epochs %v", e, f.Epochs)
	}
	if got := f.AbortedIn(13, 32); !slices.Equal(got, []storage.AbortedTxn{{ProducerID: 9, FirstOffset: 30}}) {
		t.Errorf("aborted: %v", got)
	}
}

// Objects outlive versions of gregor, and the encoding follows from the fields of the types.
func TestTheFormatStaysTheSame(t *testing.T) {
	f := smallFooter(t)
	b := f.Encode()
	if crc := binary.BigEndian.Uint32(b[len(b)-4:]); len(b) != 300 || crc != 0xd5e40c37 {
		t.Errorf("the footer has %d bytes and the CRC %#x", len(b), crc)
	}
	if got := f.Self().Name.String(); got != "00000000000000000007-00000000000000000004-0000000003-0000000000000009" {
		t.Error(got)
	}
}

func TestDamageIsFound(t *testing.T) {
	encoded := smallFooter(t).Encode()
	for i := range encoded {
		b := slices.Clone(encoded)
		b[i] ^= 1
		if _, err := ParseFooter(b); !errors.Is(err, ErrDamaged) {
			t.Fatalf("a wrong byte at %d: %v", i, err)
		}
	}
	store := remote.NewFaulty(remote.NewMemory())
	f := put(t, store, NewBuilder(0, -1), Place{}, batchAt(0, 0, 1))
	store.Fail(remote.Damaged)
	if _, err := ReadChunk(t.Context(), store, folder, f.Self().Name, f.Chunks[0]); !errors.Is(err, ErrDamaged) {
		t.Errorf("a damaged chunk: %v", err)
	}

	b, wrong := NewBuilder(2, 0), batchAt(2, 0, 1)
	wrong[len(wrong)-1] ^= 1
	for name, batch := range map[string]protocol.Batch{"CRC": wrong, "offset": batchAt(0, 0, 1)} {
		if err := b.Add(batch); !errors.Is(err, kerr.CorruptMessage) {
			t.Errorf("a batch with a wrong %s: %v", name, err)
		}
	}
}

func TestAnyOffsetIsThreeFootersAway(t *testing.T) {
	const objects, logStart = 2*GroupSize + 15, 20
	store := remote.NewFaulty(remote.NewMemory())
	var last *Footer
	for n := range int64(objects) {
		place := Place{Previous: last}
		if n > 100 {
			place.LogStart = logStart
		}
		last = put(t, store, NewBuilder(2*n, 0), place, batchAt(2*n, 0, 1))
	}
	if len(last.Groups) != 2 || len(last.Objects) != 5 {
		t.Fatalf("%d groups, %d objects", len(last.Groups), len(last.Objects))
	}
	key := &metadata.Tier{Object: last.Self().InKey(), Start: logStart, End: last.End, OldestEnd: logStart + 2}
	chain := Chain{Store: store, Folder: folder, Key: key}
	next := int64(logStart)
	for e, err := range chain.Walk(t.Context(), Above(logStart)) {
		if err != nil || e.Start != next {
			t.Fatalf("after %d: %+v, %v", next, e, err)
		}
		next = e.Name.End
	}
	if next != 2*objects {
		t.Fatalf("the walk ended at %d", next)
	}
	for _, offset := range []int64{logStart, 2*GroupSize + 19, 2*GroupSize + 20, 2*objects - 1} {
		before := store.Count(remote.OpGet)
		for e, err := range chain.Walk(t.Context(), Above(offset)) {
			if gets := store.Count(remote.OpGet) - before; err != nil || e.Start != offset&^1 || gets > 2 {
				t.Errorf("offset %d: %+v after %d requests: %v", offset, e, gets, err)
			}
			break
		}
	}
}

func TestNames(t *testing.T) {
	key := &metadata.Tier{Series: 5, Start: 100, End: 200}
	for name, needed := range map[Name]bool{{4, 900, 0, 0}: false, {5, 100, 9, 1}: false, {5, 101, 0, 1 << 63}: true, {5, 300, 0, 0}: true, {6, 1, 0, 0}: true} {
		if got, err := ParseName(name.String()); got != name || err != nil || name.NeededBy(key) != needed {
			t.Errorf("%v: parsed as %v, %v; needed %v", name, got, err, name.NeededBy(key))
		}
	}
	for _, text := range []string{"", "1-2-3-4", Name{}.String() + "0", "+" + Name{}.String()[1:]} {
		if _, err := ParseName(text); err == nil {
			t.Errorf("%q was accepted", text)
		}
	}
}

func FuzzParseFooter(f *testing.F) {
	f.Add(smallFooter(f).Encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		if b = slices.Clone(b); len(b) >= 4 { // with the right CRC, so that the checks behind it are reached
			binary.BigEndian.PutUint32(b[len(b)-4:], crc32.Checksum(b[:len(b)-4], castagnoli))
		}
		footer, err := ParseFooter(b)
		if err == nil && !bytes.Equal(footer.Encode(), b) {
			t.Fatalf("%+v is encoded differently", footer)
		}
	})
}

func FuzzParseName(f *testing.F) {
	f.Add(Name{1, 2, 3, 4}.String())
	f.Fuzz(func(t *testing.T, text string) {
		if name, err := ParseName(text); err == nil && (name.String() != text || name.Series < 0 || name.End < 0 || name.Epoch < 0) {
			t.Fatalf("%q is read as %+v", text, name)
		}
	})
}

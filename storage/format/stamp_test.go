package format

import (
	"bytes"
	"testing"
)

func TestTornStampKeepsThePreviousOne(t *testing.T) {
	previous, older, next := StampSlot{9, Stamp{40, 7}}, StampSlot{8, Stamp{30, 7}}, StampSlot{10, Stamp{41, 1234}}
	for written := range stampSlotBytes + 1 {
		data := append(older.Encode(), previous.Encode()...)
		copy(data, next.Encode()[:written])
		want := previous
		if bytes.HasPrefix(data, next.Encode()) {
			want = next
		}
		if got := ParseStamp(data); got != want {
			t.Fatalf("after %d bytes: %+v, want %+v", written, got, want)
		}
	}
}

func FuzzStamp(f *testing.F) {
	f.Add(append(StampSlot{2, Stamp{3, 4}}.Encode(), StampSlot{1, Stamp{3, 0}}.Encode()...))
	f.Add([]byte("sequence=1"))
	f.Fuzz(func(t *testing.T, data []byte) {
		if s := ParseStamp(data); s != (StampSlot{}) && !bytes.Contains(data, s.Encode()) {
			t.Errorf("%+v is not in the file", s)
		}
	})
}

package compaction

import (
	"bytes"
	"encoding/binary"
	"math"
	"testing"
)

// bodyOf returns the body of a tagged field, after checking its tag and size.
func bodyOf(t testing.TB, field []byte) []byte {
	t.Helper()
	tag, n := binary.Uvarint(field)
	size, m := binary.Uvarint(field[n:])
	if body := field[n+m:]; tag == FetchTag && size == uint64(len(body)) && len(field) <= TagSize {
		return body
	}
	t.Fatalf("%x is not a tagged field with the tag %d", field, FetchTag)
	return nil
}

func TestTagKeepsEachValue(t *testing.T) {
	want := State{Clean: math.MaxInt64, Removal: 2, Basis: Position{Offset: 3, Epoch: -1}, Origin: 4 << 32, Foreign: 5}
	body := append(bodyOf(t, AppendTag(nil, want, LostBasis)), "a later release's fields"...)
	if got, reason, ok := ParseTag(body); got != want || reason != LostBasis || !ok {
		t.Errorf("got %+v, %d, %t", got, reason, ok)
	}
}

func FuzzParseTag(f *testing.F) {
	f.Add([]byte{})
	f.Add(bodyOf(f, AppendTag(nil, State{Clean: 9, Removal: 7, Basis: Position{12, 3}, Origin: 1<<32 + 1, Foreign: 4}, OtherOrigin)))
	f.Add(bodyOf(f, AppendTag(nil, State{Removal: 1}, None)))
	f.Add(bodyOf(f, AppendTag(nil, State{}, Reasons)))
	f.Add(bodyOf(f, AppendTag(nil, State{}, -1)))
	f.Fuzz(func(t *testing.T, body []byte) {
		s, reason, ok := ParseTag(body)
		if !s.Valid() || reason.Label() == "" || !ok && (s != State{} || reason != None) {
			t.Fatalf("got %+v, %d, %t", s, reason, ok)
		}
		if again := bodyOf(t, AppendTag(nil, s, reason)); ok && !bytes.HasPrefix(body, again) {
			t.Fatalf("%x became %x", body, again)
		}
	})
}

package main

import (
	"testing"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"
)

func TestWritesOverlapUpToTheIOPS(t *testing.T) {
	m, now := newModel(nil, time.Millisecond, 3000), time.Now()
	for range burst {
		if took := m.completion(now).Sub(now); took != time.Millisecond {
			t.Fatalf("a write to an idle disk takes %s", took)
		}
	}
	var last time.Time
	for range 3000 {
		last = m.completion(now)
	}
	if took := last.Sub(now).Round(time.Microsecond); took != time.Second+time.Millisecond {
		t.Errorf("3,000 more writes take %s", took)
	}
}

func TestWriteWaitsAndIsReadBack(t *testing.T) {
	m, began := newModel(make([]byte, 8), time.Millisecond, 3000), time.Now()
	if n, status := m.Write(nil, &fuse.WriteIn{Offset: 5, Size: 3}, []byte("abc")); n != 3 || !status.Ok() {
		t.Fatalf("wrote %d bytes: %s", n, status)
	}
	if took := time.Since(began); took < time.Millisecond {
		t.Errorf("the write took only %s", took)
	}
	result, _ := m.Read(nil, &fuse.ReadIn{Offset: 4, Size: 100}, nil)
	if got, _ := result.Bytes(nil); string(got) != "\x00abc" {
		t.Errorf("a read beyond the end returns %q", got)
	}
}

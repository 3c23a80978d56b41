package background

import (
	"bytes"
	"io"
	"testing"
	"testing/synctest"
	"time"
)

func TestSlicesGrowOnlyWhileRequestsKeepTheProcessorsBusy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var wait time.Duration
		s := &scheduler{poll: func() { time.Sleep(wait) }}
		for i, step := range []struct {
			turns, processors int
			wait, want        time.Duration
		}{
			{busyTurns, 1, 0, pollEvery},
			{1, 8, 0, 8 * pollEvery},
			{busyTurns - 1, 1, time.Millisecond, pollEvery},
			{2, 1, time.Millisecond, busyShare * time.Millisecond},
			{1, 1, time.Hour, longestSlice},
			{1, 1, 0, pollEvery},
			{1, 1, time.Hour, pollEvery},
		} {
			wait = step.wait
			for range step.turns {
				if got := s.next(step.processors); got != step.want {
					t.Errorf("step %d: the slice is %v, want %v", i, got, step.want)
				}
			}
		}
	})
}

func TestReaderReadsAllInPieces(t *testing.T) {
	want := bytes.Repeat([]byte("gregor"), pieceBytes)
	r := Reader(bytes.NewReader(want))
	first := make([]byte, len(want))
	n, err := r.Read(first)
	if n != pieceBytes || err != nil {
		t.Fatalf("the first read returned %d bytes: %v", n, err)
	}
	if rest, err := io.ReadAll(r); err != nil || !bytes.Equal(append(first[:n], rest...), want) {
		t.Errorf("the rest has %d bytes: %v", len(rest), err)
	}
}

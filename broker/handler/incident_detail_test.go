package handler

import (
	"strings"
	"testing"
	"time"
)

func TestUnitOfARejectedTimestamp(t *testing.T) {
	now := time.Date(2026, 1, 31, 12, 0, 0, 0, time.UTC)
	for value, want := range map[int64]string{
		now.Unix(): "like seconds", now.UnixMicro(): "like microseconds", now.UnixNano(): "like nanoseconds", now.UnixMilli() + 7_200_000: "is 2026-01-31T14:00:00Z",
	} {
		if got := explainTimestamp(value, now); !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

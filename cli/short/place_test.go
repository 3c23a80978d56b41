package short

import (
	"testing"
	"time"

	"github.com/gregor-broker/gregor/admin/offsetreset"
)

var now = time.Date(2030, 5, 6, 7, 8, 9, 0, time.UTC)

func TestParsePlace(t *testing.T) {
	for text, want := range map[string]place{
		"start": {Kind: offsetreset.Earliest}, "end": {Kind: offsetreset.Latest}, "42": {Kind: offsetreset.Offset, N: 42}, "0": {Kind: offsetreset.Offset},
		"-5": {Kind: offsetreset.BeforeEnd, N: 5}, "10m": {Kind: offsetreset.Time, At: now.Add(-10 * time.Minute)},
		"1d": {Kind: offsetreset.Time, At: now.Add(-24 * time.Hour)}, "2d12h": {Kind: offsetreset.Time, At: now.Add(-60 * time.Hour)},
		"30min": {Kind: offsetreset.Time, At: now.Add(-30 * time.Minute)}, "-1d": {Kind: offsetreset.Time, At: now.Add(-24 * time.Hour)},
		"0\r": {Kind: offsetreset.Offset}, " 5": {Kind: offsetreset.Offset, N: 5}, "end ": {Kind: offsetreset.Latest},
		"07:08":               {Kind: offsetreset.Time, At: now.Truncate(time.Minute)},
		"2030-01-02T03:04:05": {Kind: offsetreset.Time, At: time.Date(2030, 1, 2, 3, 4, 5, 0, time.UTC)},
		"2030-01-02 03:04":    {Kind: offsetreset.Time, At: time.Date(2030, 1, 2, 3, 4, 0, 0, time.UTC)},
		"2030-01-02":          {Kind: offsetreset.Time, At: time.Date(2030, 1, 2, 0, 0, 0, 0, time.UTC)},
	} {
		if got, err := parsePlace(text, now); err != nil || got != want {
			t.Errorf("%s is %+v (%v), want %+v", text, got, err, want)
		}
	}
	for _, text := range []string{"", "earliest", "07:09", "1.5", "d", "1d2", "999999d", "yesterday"} {
		if got, err := parsePlace(text, now); err == nil {
			t.Errorf("%q is %+v, want an error", text, got)
		}
	}
}

func TestPurgeAndResetTakeNoPartitionAndOffsetForATime(t *testing.T) {
	if got, err := parsePlaceOfChange("0:15", now); err == nil {
		t.Errorf("0:15 is %+v", got)
	}
	if got, err := parsePlaceOfChange("15", now); err != nil || got != (place{Kind: offsetreset.Offset, N: 15}) {
		t.Errorf("15 is %+v (%v)", got, err)
	}
}

func FuzzParsePlace(f *testing.F) {
	f.Add("10m")
	f.Add("-5")
	f.Fuzz(func(t *testing.T, text string) {
		p, err := parsePlace(text, now)
		if err == nil && p.Kind == offsetreset.Time && p.At.IsZero() {
			t.Errorf("%q is no time", text)
		}
	})
}

func TestLocalTimeNeedsAKnownZone(t *testing.T) {
	t.Setenv("TZ", "CST-8")
	now := time.Unix(0, 0).In(time.FixedZone("UTC", 0))
	for text, fails := range map[string]bool{"2026-01-02T03:04:05": true, "2026-01-02T03:04:05+08:00": false, "10m": false} {
		if _, err := parsePlace(text, now); (err != nil) != fails {
			t.Errorf("%s: %v", text, err)
		}
	}
}

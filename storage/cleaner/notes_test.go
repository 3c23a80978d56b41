package cleaner

import "testing"

func TestFewReleasesAreNeverEarlyAndLittleLate(t *testing.T) {
	const retention = 1000
	var notes Notes
	for now := int64(1); now < 5*retention; now++ {
		notes = notes.WithRelease(Release{Offset: now, TimeMs: now}, retention)
		exact := max(now-retention, 0)
		if got := notes.ExpiredBelow(now, retention); got > exact || got < exact-retention/10 || len(notes.Releases) > maxReleases {
			t.Fatalf("at %d, %d releases let tombstones below %d go, want %d", now, len(notes.Releases), got, exact)
		}
	}
}

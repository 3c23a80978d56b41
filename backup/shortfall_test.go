package backup

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"github.com/rs/zerolog"
)

// Without a backup of records, the cuts of a restore point are those of the tiered partitions.
func TestMissedRecordsIncludeTieredRecords(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.produce(0, "a")
		l.copyOut(0, 0)
		p := l.point()
		p.Records = false
		must(t, l.term.putPoint(t.Context(), p))
		for survivor, want := range map[int32][]string{1: nil, 2: {"t"}} {
			if got, err := MissedBy(t.Context(), l.bucket, p.Metadata, []int32{survivor}); err != nil || !slices.Equal(got.Topics, want) {
				t.Errorf("broker %d has missed %q, %v", survivor, got, err)
			}
		}
	})
}

func TestARestorePointThatEndsBelowThePreviousOneIsLogged(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		var log bytes.Buffer
		l.term.o.Log = zerolog.New(&log)
		l.produce(0, "a", "b")
		l.point()
		must(t, l.log(0).SetLogStartOffset(1))
		longer := l.point()
		if strings.Contains(log.String(), "--point") {
			t.Errorf("deleted records count as lost: %s", &log)
		}
		longer.Cuts[0].End += 3 // as if the leader had lost these records since
		l.point()
		if !strings.Contains(log.String(), "about 3 records of t") || !strings.Contains(log.String(), "--point "+longer.Name) {
			t.Errorf("the log has %s", &log)
		}
	})
}

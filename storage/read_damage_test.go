package storage

import (
	"errors"
	"strings"
	"testing"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// A read that returned nothing would make a consumer wait for ever, and a read of the next segment would skip records.
func TestDamagedBatchLengthIsAnError(t *testing.T) {
	for _, rolled := range []bool{false, true} {
		r := newJournalRig(t, 1, 1<<20)
		l := r.logs[0]
		var logged strings.Builder
		l.log = zerolog.New(&logged)
		r.append(0, 0)
		name, second := l.active.name(format.LogSuffix), l.Size()
		for range tailMarks + 1 {
			r.append(0, 0)
		}
		if rolled {
			r.roll(0)
			r.m.AwaitIdle()
		}
		f, err := r.mem.Open(name)
		must(t, err)
		must(t, errors.Join(vfs.WriteFull(f, []byte{1}, second+8), f.Close()))

		s, err := l.Read(1, 1<<20, l.LogEndOffset(), true)
		if s.Release(); !errors.Is(err, kerr.CorruptMessage) || !strings.Contains(logged.String(), name) || l.Err() != nil {
			t.Errorf("rolled %v: the read returns %d bytes and %v, the directory has the error %v, and the log says %q", rolled, s.Len, err, l.Err(), &logged)
		}
	}
}

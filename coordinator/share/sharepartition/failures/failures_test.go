package failures

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/coordinator/share"
	"github.com/gregor-broker/gregor/coordinator/share/sharepartition"
)

func one(offset int64) sharepartition.Batch { return sharepartition.Batch{First: offset, Last: offset} }

func TestRecordsThatFailOneByOneShareALine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out bytes.Buffer
		l := New(time.Now, zerolog.New(&out))
		for _, offset := range []int64{7, 3, 1, 2, 0} {
			l.Add(Archived, share.Key{Group: "g", Partition: 4}, "jobs", one(offset))
		}
		time.Sleep(lineDelay)
		synctest.Wait()
		const want = `"group":"g","topic":"jobs","partition":4,"records":5,"offsets":"0-3,7"`
		if got := out.String(); strings.Count(got, "\n") != 1 || !strings.Contains(got, want) || l.Count(Archived) != 5 {
			t.Errorf("%d are counted, and the log has %s", l.Count(Archived), got)
		}
	})
}

func TestAllOffsetsAreLoggedAndTheLatestAreKept(t *testing.T) {
	var out bytes.Buffer
	l := New(time.Now, zerolog.New(&out))
	const records = 2*maxRanges + 1
	for i := range int64(records) {
		l.Add(Archived, share.Key{}, "jobs", one(1000+2*i))
	}
	l.Flush()
	for i := range records {
		if !strings.Contains(out.String(), fmt.Sprint(1000+2*i)) {
			t.Errorf("the log lacks offset %d", 1000+2*i)
		}
	}
	e := l.Recent()[0]
	if lines := strings.Count(out.String(), "\n"); lines != 3 || e.Records != records || len(e.Offsets) != maxRanges || e.Offsets[maxRanges-1] != one(1400) {
		t.Errorf("%d lines, and the entry %+v", lines, e)
	}
}

func TestEntriesAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := New(time.Now, zerolog.Nop())
		for partition := range int32(maxEntries + 1) {
			l.Add(LockExpired, share.Key{Partition: partition}, "jobs", one(0))
		}
		if recent := l.Recent(); len(recent) != maxEntries || recent[0].Partition != 1 {
			t.Errorf("%d entries, from %+v on", len(recent), recent[0])
		}
		time.Sleep(newEntryAfter)
		l.Add(LockExpired, share.Key{Partition: 1}, "jobs", one(9))
		time.Sleep(Retention - newEntryAfter)
		if recent := l.Recent(); len(recent) != 1 || recent[0].Records != 1 || recent[0].Offsets.String() != "9" {
			t.Errorf("a day later: %+v", recent)
		}
	})
}

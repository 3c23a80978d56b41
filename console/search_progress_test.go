package console

import (
	"context"
	"fmt"
	"html"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// timedWorld finds offsets by time. Its topic t has one partition.
type timedWorld struct{ *world }

// newTimedWorld has a record for each minute after began, with the key k and the minute.
func newTimedWorld(tb testing.TB, minutes ...int) timedWorld {
	tb.Helper()
	w := timedWorld{newWorld(tb, 1)}
	w.topic("t", 1, 1)
	for _, m := range minutes {
		w.write(partition{"t", 0}, 0, began.Add(time.Duration(m)*time.Minute+1500*time.Millisecond), protocol.None, protocol.Record{Key: fmt.Appendf(nil, "k%d", m)})
	}
	return w
}

func (w timedWorld) site() *Site {
	s := w.world.site()
	s.o.Cluster = w
	return s
}

func (w timedWorld) Ask(ctx context.Context, who Viewer, broker int32, req kmsg.Request) (kmsg.Response, error) {
	resp, err := w.world.Ask(ctx, who, broker, req)
	if req, ok := req.(*kmsg.ListOffsetsRequest); ok && req.Topics[0].Partitions[0].Timestamp >= 0 {
		at := slices.IndexFunc(w.logs[partition{"t", 0}], func(b protocol.Batch) bool { return b.MaxTimestamp() >= req.Topics[0].Partitions[0].Timestamp })
		resp.(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0].Offset = int64(at)
	}
	return resp, err
}

var nextLink, shownKey = regexp.MustCompile(`href="([^"]*)" rel="next"`), regexp.MustCompile(`>(k\d+)<`)

// allPages follows a list to its end, and returns the keys and the last page.
func allPages(t *testing.T, s *Site, path string) (keys []string, page string) {
	t.Helper()
	for {
		page = html.UnescapeString(get(t, s, path).Body.String())
		for _, key := range shownKey.FindAllStringSubmatch(page, -1) {
			keys = append(keys, key[1])
		}
		next := nextLink.FindStringSubmatch(page)
		if next == nil || strings.Contains(page, "Try again") {
			return keys, page
		}
		path = next[1]
	}
}

func TestSearchBackFromATimeFindsRecordsThatAreOutOfOrder(t *testing.T) {
	minutes := []int{0, 1, 2, 63}
	for m := 4; m < 20; m++ {
		minutes = append(minutes, m)
	}
	// The last record is far behind those that are too young.
	s := newTimedWorld(t, slices.Concat(minutes, slices.Repeat([]int{70}, 3*firstWindow), []int{3})...).site()
	shows(t, s, "/ui/topics/t?in=key&q=k10&at=2026-01-31+12:15", ">k10<", "Looked at 321 records", "100% of the topic")
	var seconds atomic.Int64
	clocks := []func() time.Time{time.Now, func() time.Time { return time.Unix(seconds.Add(1), 0) }} // which ends each of many pages early
	for _, now := range testutil.Size(clocks[:1], clocks) {
		s.o.Now = now
		if keys, _ := allPages(t, s, "/ui/topics/t?at=2026-01-31+12:05"); strings.Join(keys, " ") != "k5 k4 k2 k1 k0 k3" {
			t.Errorf("the records up to 12:05 are %v", keys)
		}
	}
	s.o.Now = time.Now
	file := get(t, s, "/ui/topics/t/download?at=2026-01-31+12:05").Body.String()
	if keys := regexp.MustCompile(`k\d+`).FindAllString(file, -1); strings.Join(keys, " ") != "k0 k1 k2 k4 k5 k3" {
		t.Errorf("the download has %v", keys)
	}
}

func TestTypedOffsetsAndTimes(t *testing.T) {
	s := newTimedWorld(t, 0, 1, 2, 3).site()
	for at, want := range map[string]string{
		"2026-01-31 12:01:01 UTC": "k1 k0", "2026-01-31 12:01:01.500 UTC": "k1 k0", "2026-01-31 12:01:01.499": "k0", "2026-01-31 12:01:00": "k0",
		"2026-01-31 12:01": "k1 k0", "2026-01-31": "k3 k2 k1 k0", "2026-01-31 12:01:01&order=oldest": "k1 k2 k3", "1769860861500": "k1 k0",
		"2026-01-31 13:01:01.500 local&zone=Europe/Prague": "k1 k0", "2026-01-31 12:01 UTC&zone=Europe/Prague": "k1 k0", "4": "k3 k2 k1 k0",
	} {
		if keys, _ := allPages(t, s, "/ui/topics/t?at="+strings.ReplaceAll(at, " ", "+")); strings.Join(keys, " ") != want {
			t.Errorf("%s: got %v, want %s", at, keys, want)
		}
	}
	for form, want := range map[string]string{
		"at=1799129135": "if you mean a time, write 2027-01-05 06:05:35 UTC", "at=soon": "neither an offset nor a time", "at=-5": "neither an offset nor a time",
		"at=13:45+local": "neither an offset nor a time", "at=13:45&zone=Nowhere": "does not know the time zone", "p=7": "no partition “7”", "c=AAAA": "search again",
	} {
		field, _, _ := strings.Cut(form, "&")
		_, typed, _ := strings.Cut(strings.ReplaceAll(strings.TrimPrefix(field, "c=AAAA"), "+", " "), "=")
		shows(t, s, "/ui/topics/t?q=kept&"+form, `value="kept"`, `value="`+typed+`"`, "</form>", `role="alert"`, want, "Nothing was searched")
	}
	shows(t, s, "/ui/topics/t?at=13:45&zone=Asia/Tokyo", "Offset or time (Asia/Tokyo)", "zone=Asia%2FTokyo")
}

func TestSearchOfAPartDoesNotClaimTheWhole(t *testing.T) {
	s := newTimedWorld(t, 0, 1, 2, 3).site()
	shows(t, s, "/ui/topics/t?q=none&at=3&order=oldest", "No record from 3 on matches", "Looked at 1 record,", " 25% of the topic")
	shows(t, s, "/ui/topics/t?q=none&at=1", "No record up to 1 matches", " 50% of the topic")
	shows(t, s, "/ui/topics/t?q=none", "No record matches.", " 100% of the topic")
}

func TestLastPageKnowsWhatEarlierPagesLeftOut(t *testing.T) {
	w := newTimedWorld(t, 0, 1, 2)
	w.write(partition{"t", 0}, 0, began, protocol.Zstd, protocol.Record{Key: []byte("large"), Value: make([]byte, 5<<20)})
	s := w.site()
	var seconds atomic.Int64
	s.o.Memory, s.o.Now = 1, func() time.Time { return time.Unix(seconds.Add(1), 0) }
	if _, last := allPages(t, s, "/ui/topics/t?in=key&q=large"); !strings.Contains(last, "too large") || !strings.Contains(last, " 99% of") || strings.Contains(last, "No record matches") {
		t.Error(last)
	}
}

func TestLongHeaderCanBeRead(t *testing.T) {
	w := newTimedWorld(t)
	trace := strings.Repeat("\tat shop.Orders.take(Orders.java:7)\n", 200) + "Caused by: the end"
	w.write(partition{"t", 0}, 0, began, protocol.None, protocol.Record{Headers: []protocol.RecordHeader{{Key: []byte("trace"), Value: []byte(trace)}}})
	shows(t, w.site(), "/ui/topics/t/records/0/0", "<pre", trace+"</pre>")
}

func TestLiveKeepsTheNewestRowsForASlowViewer(t *testing.T) {
	queue := newLiveQueue()
	for offset := range int64(mostLiveRows + 7) {
		queue.add(liveRow{Record: &messageRow{Offset: offset}})
	}
	if e := queue.take(); e.Skipped != 7 || len(e.rows) != mostLiveRows || e.rows[0].Record.Offset != 7 {
		t.Errorf("%d rows from offset %d, and %d skipped", len(e.rows), e.rows[0].Record.Offset, e.Skipped)
	}
}

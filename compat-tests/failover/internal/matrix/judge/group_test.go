package judge

import (
	"fmt"
	"reflect"
	"testing"
	"time"

	"github.com/gregor-broker/gregor/compat-tests/failover/internal/score"
)

func second(n int) time.Time { return time.Unix(1000+int64(n), 0) }

// read is the arrival of a record of partition 0.
type read struct{ offset, written, at int }

// timely returns records that are written and read in the second that their offset names.
func timely(offsets ...int) (reads []read) {
	for _, offset := range offsets {
		reads = append(reads, read{offset, offset, offset})
	}
	return reads
}

func member(started int, reads ...read) Member {
	m := Member{Started: second(started)}
	for _, r := range reads {
		m.Reads = append(m.Reads, score.Event{At: second(r.at), Kind: score.Read, Number: int64(r.offset), Text: fmt.Sprint(second(r.written).UnixNano())})
	}
	return m
}

func TestCountReads(t *testing.T) {
	period := Period{Began: second(2), Healed: second(6), Now: second(9)}
	plain, all := Topic{Partitions: 1}, timely(1, 2, 3, 4, 5, 6, 7, 8)
	delayed := Topic{Partitions: 1, Delay: time.Second}
	for _, c := range []struct {
		name    string
		topic   Topic
		members []Member
		want    Cell
	}{
		{"all records", plain, []Member{member(0, all...)}, Cell{Pause: time.Second}},
		{"skipped records", plain, []Member{member(0, timely(1, 2, 5, 6, 7, 8)...)}, Cell{Pause: 3 * time.Second, Lost: 2}},
		{"a record that may be on its way", plain, []Member{member(0, timely(5, 6, 7, 9)...)}, Cell{Pause: 3 * time.Second}},
		{"no progress", plain, []Member{member(0, timely(1, 2, 3)...)}, Cell{Pause: 6 * time.Second, Stuck: true}},
		{"nothing at all", plain, []Member{member(0)}, Cell{Pause: 7 * time.Second, Stuck: true}},
		{
			"repeats are no progress", plain,
			[]Member{member(0, append(timely(1, 2, 3), read{3, 3, 8})...)},
			Cell{Pause: 6 * time.Second, Repeated: 1, Stuck: true},
		},
		{
			"a new member fills a gap", plain,
			[]Member{member(0, timely(1, 2, 3, 4, 6, 7, 8)...), member(3, read{4, 4, 7}, read{5, 5, 7})},
			Cell{Pause: 4 * time.Second, Repeated: 1},
		},
		{"a new member gets nothing", plain, []Member{member(0, all...), member(3)}, Cell{Pause: 6 * time.Second, Stuck: true}},
		{"before the committed offset", Topic{Partitions: 1, From: new(int64(3))}, []Member{member(0, all...)}, Cell{Pause: time.Second, Repeated: 2}},
		{"after the committed offset", Topic{Partitions: 1, From: new(int64(0))}, []Member{member(0, all...)}, Cell{Pause: time.Second, Lost: 1}},
		{
			"the old position in a new topic",
			Topic{Partitions: 1, From: new(int64(0)), Recreated: second(4)},
			[]Member{member(0, all...)},
			Cell{Pause: time.Second, Lost: 4},
		},
		{
			"the start of a new topic",
			Topic{Partitions: 1, From: new(int64(0)), Recreated: second(4)},
			[]Member{member(0, append(timely(0, 1, 2, 3), read{0, 4, 7}, read{1, 4, 7})...)},
			Cell{Pause: 4 * time.Second},
		},
		{"an added partition", Topic{Partitions: 1, Added: 1}, []Member{member(0, all...)}, Cell{Pause: time.Second, Unread: 1}},
		{"delayed records", delayed, []Member{member(0, read{0, 5, 6}, read{1, 6, 7}, read{2, 7, 8})}, Cell{Pause: 4 * time.Second}},
		{
			"early records, also as repeats", delayed,
			[]Member{member(0, read{0, 6, 6}, read{0, 6, 6}, read{1, 7, 8})},
			Cell{Pause: 4 * time.Second, Early: 2, Repeated: 1},
		},
		{"waiting records do not arrive", delayed, []Member{member(0, read{0, 5, 6}, read{1, 6, 7})}, Cell{Pause: 4 * time.Second, Stuck: true}},
		{"owed records", Topic{Owed: 10}, []Member{member(0, append(timely(1), all...)...)}, Cell{Skipped: 2}},
	} {
		var got Cell
		if got.CountReads(c.topic, period, c.members); !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s:\n got %#v\nwant %#v", c.name, got, c.want)
		}
	}
}

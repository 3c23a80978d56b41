package grouplog

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/coordinator/group"
)

func TestStormIsSummedUp(t *testing.T) {
	var out strings.Builder
	now := time.Unix(1e9, 0)
	l := New(func() time.Time { return now }, zerolog.New(&out))
	for range 1000 {
		l.Record(group.Change{Kind: group.MemberJoined, Group: "storm"})
	}
	l.Record(group.Change{Kind: group.MemberJoined, Group: "calm"})
	for range 2 {
		now = now.Add(window)
		l.Sample(nil, nil)
	}
	if text := out.String(); strings.Count(text, "\n") != linesPerWindow+2 || !strings.Contains(text, `{"joined":980}`) || !strings.Contains(text, "calm") {
		t.Error(text)
	}
	if events, _ := l.Events("storm"); len(events) != eventsPerGroup {
		t.Errorf("%d events are kept", len(events))
	}
}

func TestMemoryIsBounded(t *testing.T) {
	l, long := New(time.Now, zerolog.Nop()), strings.Repeat("x", 30_000)
	for i := range 20_000 {
		l.Record(group.Change{Kind: group.MemberLeft, Group: fmt.Sprint(i), Member: long, Reason: long})
	}
	oldest, _ := l.Events("0")
	newest, _ := l.Events("19999")
	if l.bytes > mostBytes || oldest != nil || len(newest) != 1 || len(newest[0].Reason) > 1000 {
		t.Errorf("%d bytes, the oldest group has %d events, and the newest %d", l.bytes, len(oldest), len(newest))
	}
}

func TestDeathsCountAtOneOffset(t *testing.T) {
	l := New(time.Now, zerolog.Nop())
	die := func(committed map[int32]int64) {
		l.Record(group.Change{Kind: group.MemberCrashed, Group: "g", Progress: &group.Progress{Committed: map[string]map[int32]int64{"t": committed}}})
	}
	die(map[int32]int64{0: 7, 1: 1})
	die(map[int32]int64{0: 7, 1: 1})
	die(map[int32]int64{2: 5})
	if got := l.RepeatedDeaths("g"); len(got) > 0 {
		t.Errorf("after two deaths: %+v", got)
	}
	die(map[int32]int64{0: 7, 1: 2})
	if got := l.RepeatedDeaths("g"); len(got) != 1 || got[0].Partition != 0 || got[0].Offset != 7 || got[0].Count != 3 {
		t.Errorf("after three deaths: %+v", got)
	}

	many := map[int32]int64{}
	for partition := range int32(100_000) {
		many[partition] = 1
	}
	die(many)
	if l.bytes < mostDeathPartitions*deathsOverhead || l.bytes > mostBytes/10 {
		t.Errorf("the history counts %d bytes", l.bytes)
	}
}

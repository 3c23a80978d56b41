package judge

import (
	"reflect"
	"testing"
	"time"

	"github.com/gregor-broker/gregor/compat-tests/failover/internal/score"
)

func TestMeasureCrash(t *testing.T) {
	reading := func(partition, started int, seconds ...int) Member {
		m := member(started, timely(seconds...)...)
		for i := range m.Reads {
			m.Reads[i].Partition = partition
		}
		return m
	}
	period := Period{Began: second(2), Now: second(12)}
	steady, killed := reading(0, 0, 3, 4, 5, 6, 7, 8, 9, 10, 11), reading(1, 0, 3, 4)
	killed.Killed = second(5)
	for _, c := range []struct {
		name                       string
		healthy, killed, successor Member
		want                       *Crash
	}{
		{"the successor reads", steady, killed, reading(1, 6, 8, 9), &Crash{2 * time.Second, time.Second}},
		{"the successor reads nothing", steady, killed, reading(1, 6), &Crash{6 * time.Second, time.Second}},
		{"the healthy member takes over", reading(1, 0, 4, 9, 11), killed, reading(0, 6, 7), &Crash{3 * time.Second, 5 * time.Second}},
		{"the healthy member stops", reading(0, 0, 3, 4), killed, reading(1, 6, 7), &Crash{time.Second, 8 * time.Second}},
		{"the killed member had no partition", steady, Member{Killed: second(5)}, reading(1, 6, 7), nil},
	} {
		if got := measureCrash(period, c.healthy, c.killed, c.successor); !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s: got %+v, want %+v", c.name, got, c.want)
		}
	}
}

func TestEvictionsOfLiveMembers(t *testing.T) {
	once, twice := []time.Time{second(5)}, []time.Time{second(5), second(6)}
	rejected := func(at int) []score.Event {
		return []score.Event{{At: second(at), Kind: score.Logged, Text: "Failed to join group g: [25] Unknown Member ID"}}
	}
	for _, c := range []struct {
		name      string
		evictions Evictions
		events    []score.Event
		want      int
	}{
		{"no eviction", Evictions{Kills: 1}, rejected(7), 0},
		{"no kill", Evictions{Times: once}, nil, 1},
		{"the killed member", Evictions{Times: once, Kills: 1}, nil, 0},
		{"more evictions than kills", Evictions{Times: twice, Kills: 1}, nil, 1},
		{"the wrong member", Evictions{Times: once, Kills: 1}, rejected(7), 1},
		{"an abandoned id", Evictions{Times: once, AbandonsIDs: true}, rejected(4), 0},
		{"an id that was still in use", Evictions{Times: once, AbandonsIDs: true}, rejected(7), 1},
	} {
		if got := c.evictions.OfLiveMembers(c.events); got != c.want {
			t.Errorf("%s: got %d, want %d", c.name, got, c.want)
		}
	}
}

func TestEvictedLiveMemberFailsAtOnce(t *testing.T) {
	cells, kafka := []Cell{{Consumer: true, Evicted: 1}}, []Cell{{Consumer: true, Stuck: true}}
	if doubtful := Doubtful(cells, kafka); len(doubtful) > 0 {
		t.Errorf("a second trial of %v", doubtful)
	}
	if v := Compare(Results{Cells: cells}, kafka); len(v.Faults) != 1 {
		t.Errorf("faults: %q", v.Faults)
	}
}

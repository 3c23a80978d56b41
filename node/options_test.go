package node

import (
	"maps"
	"net/netip"
	"testing"
	"time"

	"github.com/rs/zerolog"
)

func TestConnectionOverrides(t *testing.T) {
	t.Parallel()
	// The resolver rejects the last name without asking a server.
	got, unknown, err := connectionOverrides(t.Context(), values(t, "max.connections.per.ip.overrides=127.0.0.1:200, [::1]:3, nobody..invalid:5"), zerolog.Nop())
	if !unknown {
		t.Error("the unknown host will not be looked up again")
	}
	if err != nil {
		t.Fatal(err)
	}
	want := map[netip.Addr]int{netip.MustParseAddr("127.0.0.1"): 200, netip.MustParseAddr("::1"): 3}
	if !maps.Equal(got, want) {
		t.Fatalf("got %v, want %v", got, want)
	}
}

func TestInitialTaskDelay(t *testing.T) {
	for want, lines := range map[time.Duration][]string{
		30 * time.Second: nil,
		time.Second:      {"log.retention.check.interval.ms=1000"},
		time.Hour:        {"log.retention.check.interval.ms=1000", "log.initial.task.delay.ms=3600000"},
		time.Millisecond: {"log.initial.task.delay.ms=0"},
	} {
		if got := initialTaskDelay(values(t, lines...)); got != want {
			t.Errorf("%q: %v, want %v", lines, got, want)
		}
	}
}

// TestHeartbeatIntervalOfTheFile: the broker chooses only where nobody did.
func TestHeartbeatIntervalOfTheFile(t *testing.T) {
	t.Parallel()
	if c := groupConfig(values(t)); c.Pace == nil || c.Share.Pace != c.Pace || c.Streams.Pace != c.Pace {
		t.Error("nobody chose, and the broker does not")
	}
	for _, line := range []string{"group.consumer.heartbeat.interval.ms=5000", "group.consumer.min.heartbeat.interval.ms=4000"} {
		if c := groupConfig(values(t, line)); c.Pace != nil {
			t.Errorf("%s is not obeyed", line)
		}
	}
	for _, line := range []string{"group.share.heartbeat.interval.ms=5000", "group.share.min.heartbeat.interval.ms=4000"} {
		if c := groupConfig(values(t, line)); c.Share.Pace != nil {
			t.Errorf("%s is not obeyed", line)
		}
	}
	for _, line := range []string{"group.streams.heartbeat.interval.ms=5000", "group.streams.min.heartbeat.interval.ms=4000"} {
		if c := groupConfig(values(t, line)); c.Streams.Pace != nil {
			t.Errorf("%s is not obeyed", line)
		}
	}
}

func TestDedupeBufferFollowsTheMemoryLimit(t *testing.T) {
	const mib = 1 << 20
	for _, tc := range []struct {
		set          []string
		memory, want int64
	}{
		{nil, 0, 128 * mib},
		{nil, 256 * mib, 64 * mib},
		{nil, 1024 * mib, 128 * mib},
		{nil, 32 * 1024 * mib, 2048 * mib},
		{[]string{"log.cleaner.dedupe.buffer.size=134217728"}, 32 * 1024 * mib, 128 * mib},
	} {
		if got := cleanerConfig(values(t, tc.set...), tc.memory).DedupeBufferBytes; got != tc.want {
			t.Errorf("%+v: %d MiB", tc, got/mib)
		}
	}
}

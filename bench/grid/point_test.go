package grid

import (
	"slices"
	"testing"
	"time"
)

func parseOne(t *testing.T, spec string) Point {
	t.Helper()
	points, err := Parse(spec)
	if err != nil || len(points) != 1 {
		t.Fatalf("%s: %v, %v", spec, points, err)
	}
	return points[0]
}

func TestParse(t *testing.T) {
	got, err := Parse("1KB,200p,40MB/s; franz-go,0.5MB/s,1p,100B,3b,own,modelled,acks=1,segment=2MiB,1.5s")
	other := Load{Client: Franz, Rate: 0.5, Partitions: 1, RecordBytes: 100, Brokers: 3, Acks: 1, SegmentMiB: 2, AtLeast: 1500 * time.Millisecond}
	want := []Point{{Load{Client: Java, Rate: 40, Partitions: 200, RecordBytes: 1000, Brokers: 1, Acks: AcksAll}, Modelled}, {other, Own}, {other, Modelled}}
	if err != nil || !slices.Equal(got, want) {
		t.Fatalf("got %v, %v", got, err)
	}
	if s := got[0].String(); s != "java,40MB/s,200p,1KB,1b,modelled" {
		t.Errorf("printed as %s", s)
	}
	for _, p := range slices.Concat(got, Fixed(), Draw(1, 200)) {
		if again := parseOne(t, p.String()); again != p {
			t.Errorf("%s is read as %s", p, again)
		}
	}
}

func TestParseRejects(t *testing.T) {
	for _, spec := range []string{
		"", "java", "40MB/s,200p", "0MB/s,1p,1KB", "NaNMB/s,1p,1KB", "1MB/s,0p,1KB", "1MB/s,1p,2000KB", "1MB/s,1p,1KB,2b", "1MB/s,1p,1KB,acks=0",
		"sarama,1MB/s,1p,1KB", "1MB/s,,1p,1KB",
	} {
		if points, err := Parse(spec); err == nil {
			t.Errorf("%q is read as %v", spec, points)
		}
	}
}

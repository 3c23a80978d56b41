package grid

import (
	"slices"
	"strings"
	"testing"
)

func TestTableHasTheWorstFirst(t *testing.T) {
	rows := Table(threeResults(t))
	for i, want := range []string{
		"`java,1MB/s,2p,1KB,1b,modelled`|**4.00 p50**|1.00 / 1.00|**20.0** / 4.0|4.0 / 12.0|3.0 / 10.0|0.30|10|1.00|0 / 0|release|",
		"`java,1MB/s,3p,1KB,1b,modelled`|**2.00 CPU**|1.00 / 1.00|2.0 / 4.0|4.0 / 12.0|15.0 / 10.0|**1.50**|-|1.00|0 / 0|-|",
		"`java,1MB/s,1p,1KB,1b,modelled`|0.40 p50|1.00 / 1.00|2.0 / 4.0|4.0 / 12.0|2.0 / 10.0|0.20|10|1.00|0 / 0|roll|",
	} {
		if got := strings.Join(rows[1+i], "|"); got != want || len(rows[1+i]) != len(rows[0]) {
			t.Errorf("row %d:\n got %s\nwant %s", i, got, want)
		}
	}
}

func TestKafkaFaster(t *testing.T) {
	want := []string{
		"Kafka has the lower p50 at 1 of 3 points. The gap is widest at `java,1MB/s,2p,1KB,1b,modelled`: 4.0 ms against gregor's 20.0 ms.",
		"Kafka takes less CPU time at 1 of 3 points. The gap is widest at `java,1MB/s,3p,1KB,1b,modelled`: 10.0 ms per MB against gregor's 15.0 ms per MB.",
	}
	if got := KafkaFaster(threeResults(t)); !slices.Equal(got, want) {
		t.Errorf("got %q", got)
	}
}

package broker

import (
	"testing"
	"time"
)

func TestABurstGrowsOnlyWithWhatIsCommitted(t *testing.T) {
	const mib = 1 << 20
	var b burstLimit
	for _, step := range []struct {
		at              time.Duration
		committed, want int
	}{{0, 0, 2}, {0, 2, 4}, {0, 4, 8}, {pipelinePatience, 0, 8}, {time.Minute, 0, 2}} {
		b.commit(epoch.Add(step.at), step.committed*mib)
		added := 1
		for b.add(epoch.Add(step.at), mib) {
			added++
		}
		if added != step.want {
			t.Errorf("%+v: %d MiB were deferred", step, added)
		}
	}
}

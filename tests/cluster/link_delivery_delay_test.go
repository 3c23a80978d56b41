package cluster

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/link/follow"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
)

func TestCutoverKeepsWaitingRecordsAndTheirDueTime(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		const delay = time.Minute
		f := newFollowing(t, c)
		f.source.CreateTopic("retry", 1, -1, "delivery.delay.ms=60000")
		written := map[string]time.Time{}
		write := func(n *clustertest.Node, value string) {
			n.Produce("retry", value)
			written[value] = time.Now()
			time.Sleep(time.Second)
		}
		write(f.source, "before the link")
		time.Sleep(10 * time.Second)
		f.add(follow.AddRequest{})
		f.reaches("retry", 1)
		consumer := f.client(f.here, kgo.ConsumeTopics("retry"))
		write(f.source, "with the link")
		f.reaches("retry", 2)
		f.source.Produce("retry", "just before the cutover")
		written["just before the cutover"] = time.Now()
		f.mustSwitch()
		write(f.here, "after the cutover")
		if took := time.Since(written["before the link"]); took >= delay {
			t.Fatalf("the cutover has waited for the delay: %v", took)
		}
		for len(written) > 0 {
			fetches := consumer.PollFetches(f.ctx)
			f.must(fetches.Err())
			fetches.EachRecord(func(r *kgo.Record) {
				if late := time.Since(written[string(r.Value)]) - delay; late.Abs() > 100*time.Millisecond {
					t.Errorf("%q is late by %v", r.Value, late)
				}
				delete(written, string(r.Value))
			})
		}
	})
}

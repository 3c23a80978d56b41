package cluster

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/backup"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

func TestAnUndeletedRecordWaitsForTheRestOfItsDelay(t *testing.T) {
	testutil.OnlyInFull(t, "backs up three brokers until a delay has passed")
	withBackups(t, func(t *testing.T, c *backupCluster) {
		const delay = 10 * time.Second
		c.start()
		c.CreateTopic("t", 1, 3, "delivery.delay.ms=10000")
		sent := time.Now()
		c.Produce("t", "waiting")
		acked := time.Now()
		c.awaitPoint("the waiting record", func(contents map[string]backup.Content) bool { return contents["t-0"].End == 1 })
		c.undelete(`{"topic":"t","as":"copy","point":"` + c.nextPoint() + `"}`)
		if took := time.Since(sent); took > delay-time.Second {
			t.Fatalf("the backup and the undelete took %v", took)
		}
		got := c.client(kgo.ConsumeTopics("copy")).PollFetches(c.deadline()).Records()
		if len(got) != 1 || time.Since(sent) < delay || time.Since(acked) > delay+time.Second {
			t.Errorf("%d records after %v", len(got), time.Since(sent))
		}
	})
}

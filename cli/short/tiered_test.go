package short_test

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/storage/remote"
	"github.com/gregor-broker/gregor/tests/kit/flakystore"
)

// A leader responds without records while it loads them from the bucket, which must not look like the end of the log.
func TestCommandsWaitForTheBucket(t *testing.T) {
	simulate(t, func(t *testing.T) {
		bucket := remote.NewFaulty(remote.NewMemory())
		flaky := flakystore.New(t, bucket)
		flaky.SetLatency(0)
		url, withdraw := remote.Publish("commands-wait", flaky)
		defer withdraw()
		b := startBroker(t, "remote.storage.url="+url, "remote.log.manager.task.interval.ms=100",
			"log.retention.check.interval.ms=50", "log.initial.task.delay.ms=0")
		b.CreateTopic("t", 1, "remote.storage.enable=true", "retention.ms=-1", "local.retention.ms=1")
		client, err := newClient(t, kgo.SeedBrokers(b.Addr()), kgo.DefaultProduceTopic("t"))
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		if err := client.ProduceSync(t.Context(), &kgo.Record{Value: []byte("cold"), Timestamp: time.Now().Add(-5 * time.Hour)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
		for deadline := time.Now().Add(2 * time.Minute); ; time.Sleep(20 * time.Millisecond) { // nothing announces that retention has run
			starts, err := kadm.NewClient(client).ListLocalLogStartOffsets(t.Context(), "t")
			if err == nil && starts["t"][0].Offset == 1 {
				break
			}
			if time.Now().After(deadline) {
				t.Fatalf("the record is still on disk: %v, %v", starts, err)
			}
		}

		must(t, b.Addr(), "", "group reset g -t t --to start")
		if out := must(t, b.Addr(), "", "group lag g"); !regexp.MustCompile(` 5h\d`).MatchString(out) {
			t.Errorf("the lag:\n%s", out)
		}
		b.Restart() // empties the cache
		// The footer and the chunk together take longer than the silence after which consume looks for the end.
		bucket.SetLatency(2 * time.Second)
		if out := must(t, b.Addr(), "", "consume t --timeout 5m"); !strings.Contains(out, "cold") {
			t.Errorf("consume printed %q", out)
		}
		bucket.SetLatency(0)
		b.Restart()
		bucket.SetLatency(3 * time.Second) // the search then takes more than half of the default timeout
		if out := must(t, b.Addr(), "", "consume t --from 6h"); !strings.Contains(out, "cold") {
			t.Errorf("after a search by time, consume printed %q", out)
		}
	})
}

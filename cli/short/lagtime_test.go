package short_test

import (
	"regexp"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/broker/faults"
)

// withoutAges replaces the column BEHIND, which depends on the clock.
func withoutAges(table string) string {
	return regexp.MustCompile(`(?m)  (\d+m)?\d+s$`).ReplaceAllString(table, "  T")
}

func TestLagInSeconds(t *testing.T) {
	simulate(t, func(t *testing.T) {
		b := startBroker(t)
		addr := b.Addr()
		client, err := newClient(t, kgo.SeedBrokers(addr), kgo.AllowAutoTopicCreation(), kgo.DefaultProduceTopic("t"))
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		now := time.Now()
		if err := client.ProduceSync(t.Context(), &kgo.Record{Timestamp: now.Add(-5 * time.Hour)}, &kgo.Record{Timestamp: now.Add(-3 * time.Hour)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
		fetches := b.Inject(faults.Rule{API: "Fetch", ClientID: "gregor-cli", Delay: time.Nanosecond})
		for _, asKafka := range []bool{false, true} {
			if asKafka {
				b.Inject(faults.Rule{API: "DescribeCluster", Error: "UNSUPPORTED_VERSION"})
			}
			for place, want := range map[string]string{"start": `(?s) 5h\d.*"lagSeconds": ?18\d{3}`, "-1": ` 3h\d`, "end": ` 0s\n`} {
				must(t, addr, "", "group reset g -t t --to "+place)
				if out := must(t, addr, "", "group lag g") + must(t, addr, "", "group lag g -o json"); !regexp.MustCompile(want).MatchString(out) {
					t.Errorf("at %s:\n%s", place, out)
				}
			}
			if fetched := fetches.Hits() > 0; fetched != asKafka {
				t.Errorf("without the broker's route: %v, but records were fetched: %v", asKafka, fetched)
			}
		}
	})
}

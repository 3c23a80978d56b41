package short_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/brokertest"
)

func TestRequestsDoNotGrowWithGroups(t *testing.T) {
	t.Parallel()
	b := brokertest.Start(t)
	b.CreateTopic("orders", 1)
	must(t, b.Addr(), "", "produce orders coffee")
	client, err := kgo.NewClient(kgo.SeedBrokers(b.Addr()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	var offsets kadm.Offsets
	offsets.AddOffset("orders", 0, 0, -1)
	all := b.Inject(brokertest.Fault{ClientID: "gregor-cli", Delay: time.Nanosecond})
	few := map[string]int{}
	for _, n := range []int{10, 100} {
		for i := range n {
			if err := kadm.NewClient(client).CommitAllOffsets(t.Context(), fmt.Sprint("g", i), offsets); err != nil {
				t.Fatal(err)
			}
		}
		for _, line := range []string{"group list", "group lag"} {
			before := all.Hits()
			if out := must(t, b.Addr(), "", line); strings.Count(out, "\ng") != n || strings.Contains(out, "-\n") {
				t.Fatalf("%s with %d groups:\n%s", line, n, out)
			}
			// The client may refresh its metadata at any time.
			if requests := all.Hits() - before; n == 10 {
				few[line] = requests
			} else if requests == 0 || requests > few[line]+5 {
				t.Errorf("%s: %d requests for 10 groups, %d for 100", line, few[line], requests)
			}
		}
	}
}

func TestGroupCommandsNameTheToolForShareGroups(t *testing.T) {
	t.Parallel()
	b := brokertest.Start(t)
	b.CreateTopic("jobs", 1)
	member, err := kgo.NewClient(kgo.SeedBrokers(b.Addr()), kgo.ShareGroup("workers"), kgo.ConsumeTopics("jobs"))
	if err != nil {
		t.Fatal(err)
	}
	defer member.Close()
	// Records that were written before the member joined are not delivered.
	for received := 0; received == 0; {
		must(t, b.Addr(), "", "produce jobs one")
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		received = member.PollFetches(ctx).NumRecords()
		cancel()
	}
	for _, line := range []string{"group describe workers", "group lag workers", "group reset workers --to start", "group reset workers --to start -t jobs"} {
		if _, _, err := run(t, b.Addr(), "", line); err == nil || !strings.Contains(err.Error(), "workers is a share group: use gregor kafka-share-groups") {
			t.Errorf("%s: %v", line, err)
		}
	}
	if _, _, err := run(t, b.Addr(), "", "group lag nobody"); err == nil || strings.Contains(err.Error(), "share") {
		t.Errorf("a group that does not exist: %v", err)
	}
}

func TestGroupCommandsWaitForTheCoordinator(t *testing.T) {
	t.Parallel()
	b := brokertest.Start(t)
	b.CreateTopic("orders", 1)
	must(t, b.Addr(), "", "group reset billing --to start -t orders")
	for _, line := range []string{"group describe billing", "group lag billing", "group reset billing --to end"} {
		b.Inject(brokertest.Fault{API: "FindCoordinator", Error: "COORDINATOR_NOT_AVAILABLE", Times: 2})
		must(t, b.Addr(), "", line)
	}
}

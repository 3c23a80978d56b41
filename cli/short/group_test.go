package short_test

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/broker/faults"
)

func TestRequestsDoNotGrowWithGroups(t *testing.T) {
	simulate(t, func(t *testing.T) {
		b := startBroker(t)
		b.CreateTopic("orders", 1)
		must(t, b.Addr(), "", "produce orders coffee")
		client, err := newClient(t, kgo.SeedBrokers(b.Addr()))
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		var offsets kadm.Offsets
		offsets.AddOffset("orders", 0, 0, -1)
		all := b.Inject(faults.Rule{ClientID: "gregor-cli", Delay: time.Nanosecond})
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
	})
}

func TestGroupCommandsForAShareGroup(t *testing.T) {
	simulate(t, func(t *testing.T) {
		b := startBroker(t)
		b.CreateTopic("jobs", 1)
		must(t, b.Addr(), "a\nb\nc\nd\n", "produce jobs")
		shows := func(line, pattern string) {
			t.Helper()
			if out := must(t, b.Addr(), "", line); !regexp.MustCompile(pattern).MatchString(out) {
				t.Errorf("%s does not show %s:\n%s", line, pattern, out)
			}
		}
		shows("group alter workers -c share.auto.offset.reset=earliest", `workers\s+share.auto.offset.reset\s+latest\s+earliest`)
		member, err := newClient(t, kgo.SeedBrokers(b.Addr()), kgo.ClientID("worker"), kgo.ShareGroup("workers"), kgo.ConsumeTopics("jobs"))
		if err != nil {
			t.Fatal(err)
		}
		defer member.Close()
		for received := 0; received < 4; {
			for _, r := range member.PollFetches(t.Context()).Records() {
				if received++; r.Offset != 1 {
					r.Ack(kgo.AckAccept)
				}
			}
		}
		if err := member.FlushAcks(t.Context()); err != nil {
			t.Fatal(err)
		}
		shows("group list", `workers\s+Stable\s+1\s+1\n`)
		shows("group list -o json", `"share": ?true`)
		shows("group lag", `workers\s+jobs\s+0\s+[01]\s+4\s+1\s`)
		shows("group describe workers", `(?s)share group  share.auto.offset.reset=earliest\n.*worker\s.*jobs-0.*joined`)
		if _, _, err := run(t, b.Addr(), "", "group reset workers --to start"); err == nil || !strings.Contains(err.Error(), "stop them first") {
			t.Errorf("a reset of a group with a member: %v", err)
		}
		member.Close()
		shows("group reset workers --to 2", `jobs\s+0\s+\d\s+2\n`)
		shows("group lag workers", `workers\s+jobs\s+0\s+2\s+4\s+2\s`)
		must(t, b.Addr(), "", "topic alter jobs -p 2")
		must(t, b.Addr(), "", "produce jobs -p 1 e f g")
		shows("group list", `workers\s+Empty\s+0\s+5\n`)
		wantPrinted(t, b.Addr(), "group reset next --like workers", "failed: workers is a share group")
		must(t, b.Addr(), "", "group alter next -c share.delivery.count.limit=3")
		must(t, b.Addr(), "", "group reset next -t jobs --to start")
		shows("group describe next", "share group")
		must(t, b.Addr(), "", "group delete workers")
		if _, _, err := run(t, b.Addr(), "", "group lag workers"); err == nil {
			t.Error("a deleted group has a lag")
		}
	})
}

func TestGroupAlter(t *testing.T) {
	simulate(t, func(t *testing.T) {
		b := startBroker(t)
		b.CreateTopic("orders", 1)
		must(t, b.Addr(), "", "group reset billing --to start -t orders")
		const key = "consumer.session.timeout.ms"
		for _, step := range []struct{ line, prints, fails, setting string }{
			{line: "billing -c " + key + "=50s --dry-run", prints: "50000"},
			{line: "billing -c " + key + "=50s -o json", prints: `"group"`, setting: key + "=50000"},
			{line: "billing -c " + key + "=1000d", fails: "billing: ", setting: key + "=50000"},
			{line: "billing -c session=5", fails: "session", setting: key + "=50000"},
			{line: "billing --delete-config session", fails: "the group has no setting session", setting: key + "=50000"},
			{line: "billing", fails: "name a change", setting: key + "=50000"},
			{line: "billing --delete-config " + key, prints: "(default)"},
			{line: "biling -c " + key + "=50s", prints: "there is no group biling yet"},
		} {
			out, errOut, err := run(t, b.Addr(), "", "group alter "+step.line)
			if (err != nil) != (step.fails != "") || !strings.Contains(fmt.Sprint(err), step.fails) || !strings.Contains(out+errOut, step.prints) {
				t.Errorf("%s: %v\n%s%s", step.line, err, out, errOut)
			}
			if got := regexp.MustCompile(key + `=\d+`).FindString(must(t, b.Addr(), "", "group describe billing")); got != step.setting {
				t.Errorf("after %s, the group has %q", step.line, got)
			}
		}
	})
}

func TestGroupCommandsWaitForTheCoordinator(t *testing.T) {
	simulate(t, func(t *testing.T) {
		b := startBroker(t)
		b.CreateTopic("orders", 1)
		must(t, b.Addr(), "", "group reset billing --to start -t orders")
		for _, line := range []string{"group describe billing", "group lag billing", "group reset billing --to end"} {
			b.Inject(faults.Rule{API: "FindCoordinator", Error: "COORDINATOR_NOT_AVAILABLE", Times: 2})
			must(t, b.Addr(), "", line)
		}
	})
}

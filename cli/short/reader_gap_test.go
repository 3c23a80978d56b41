package short_test

import (
	"context"
	"io"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/broker/faults"
	"github.com/gregor-broker/gregor/cli"
	"github.com/gregor-broker/gregor/cli/short"
)

// startBrokerWithGap has the records a and b in the topic t, at the offsets 0 and 3. An aborted transaction is between them. A reader's
// first fetch gets both, so that only the check of the gap needs later fetches.
func startBrokerWithGap(t *testing.T) *simulatedBroker {
	t.Helper()
	b := startBroker(t)
	b.CreateTopic("t", 1)
	must(t, b.Addr(), "", "produce t a")
	client := recordClient(t, b, kgo.TransactionalID("pay"), kgo.DefaultProduceTopic("t"))
	if err := client.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	if err := client.ProduceSync(t.Context(), kgo.StringRecord("void")).FirstErr(); err != nil {
		t.Fatal(err)
	}
	if err := client.EndTransaction(t.Context(), kgo.TryAbort); err != nil {
		t.Fatal(err)
	}
	time.Sleep(time.Second) // simulated time, in which the marker follows the response to the abort
	must(t, b.Addr(), "", "produce t b")
	return b
}

func TestReaderPassesOnlyGapsThatItHasChecked(t *testing.T) {
	t.Parallel()
	const notLeader, unchecked = "NOT_LEADER_OR_FOLLOWER", "t: cannot check whether partition 0 has records before offset 2: "
	for name, c := range map[string]struct {
		fault faults.Rule
		want  recordStep
	}{
		"a leader change":       {faults.Rule{Error: notLeader, Times: 6}, recordStep{line: "consume t --timeout 4s", out: "a\nb\n"}},
		"lost connections":      {faults.Rule{Close: true, Times: 6}, recordStep{line: "consume t", out: "a\nb\n"}},
		"no leader":             {faults.Rule{Error: notLeader}, recordStep{line: "consume t", out: "a\n", err: unchecked + "This server is not the leader"}},
		"a leader that hangs":   {faults.Rule{Delay: time.Minute}, recordStep{line: "consume t", out: "a\n", err: unchecked}},
		"a lasting error":       {faults.Rule{Error: "TOPIC_AUTHORIZATION_FAILED"}, recordStep{line: "consume t -f", out: "a\n", err: unchecked + "Topic authorization"}},
		"a copy":                {faults.Rule{Error: notLeader}, recordStep{line: "copy t u", says: "--append -p 0 --from 1", err: unchecked}},
		"an outage during a -f": {faults.Rule{Error: notLeader, Times: 40}, recordStep{line: "consume t -f -n 2 --timeout 1s", out: "a\nb\n"}},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				b := startBrokerWithGap(t)
				c.fault.API, c.fault.After = "Fetch", 1
				fault := b.Inject(c.fault)
				runRecordSteps(t, b, c.want)
				if fault.Hits() < c.fault.Times {
					t.Errorf("the reader has ended after %d failures, so it has not checked the gap", fault.Hits())
				}
			})
		})
	}
}

func TestGapThatIsDeletedDuringItsCheckIsNoFailure(t *testing.T) {
	t.Parallel()
	for deletion, line := range map[string]string{
		"topic purge t --yes --to 1": "consume t", "topic purge t --yes --to 3": "consume t", "topic purge t --yes": "consume t", "topic delete t --yes": "consume t -f -n 2",
	} {
		t.Run(deletion, func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				b := startBrokerWithGap(t)
				b.Inject(faults.Rule{API: "Fetch", After: 1, Delay: 2 * time.Second})
				var reader sync.WaitGroup
				reader.Go(func() { runRecordSteps(t, b, recordStep{line: line, out: "a\nb\n"}) })
				time.Sleep(time.Second) // simulated time: the deletion comes in the middle of the delayed fetch
				must(t, b.Addr(), "", deletion)
				reader.Wait()
			})
		})
	}
}

func TestInterruptEndsTheCheckOfAGap(t *testing.T) {
	simulate(t, func(t *testing.T) {
		b := startBrokerWithGap(t)
		b.Inject(faults.Rule{API: "Fetch", After: 1, Error: "NOT_LEADER_OR_FOLLOWER"})
		var out strings.Builder
		root := &cobra.Command{Use: "gregor", SilenceUsage: true, SilenceErrors: true}
		root.AddCommand(short.Commands(&cli.Session{Out: &out, Err: io.Discard, Dial: dialer(t)})...)
		root.SetArgs([]string{"consume", "t", "-f", "-b", b.Addr()})
		ctx, interrupt := context.WithCancel(t.Context())
		time.AfterFunc(time.Minute, interrupt)
		if err := root.ExecuteContext(ctx); err != nil || out.String() != "a\n" {
			t.Errorf("printed %q and ended with %v", &out, err)
		}
	})
}

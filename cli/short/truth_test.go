package short_test

import (
	"bufio"
	"context"
	"io"
	"strings"
	"sync"
	"testing"

	"github.com/spf13/cobra"

	"github.com/gregor-broker/gregor/broker/faults"
	"github.com/gregor-broker/gregor/cli"
	"github.com/gregor-broker/gregor/cli/short"
)

// writerFunc is told of each write.
type writerFunc func(text string)

func (f writerFunc) Write(p []byte) (int, error) {
	f(string(p))
	return len(p), nil
}

func next(t *testing.T, lines *bufio.Scanner, want string) {
	t.Helper()
	if !lines.Scan() || lines.Text() != want {
		t.Fatalf("read %q (%v), want %q", lines.Text(), lines.Err(), want)
	}
}

func TestTopicThatTakesLessThanABatch(t *testing.T) {
	simulate(t, func(t *testing.T) {
		b := startBroker(t, "message.max.bytes=5000")
		must(t, b.Addr(), "", "topic create small -c max.message.bytes=1000")
		for _, topic := range []string{"small", "created-by-the-first-record"} {
			_, errOut, err := run(t, b.Addr(), strings.Repeat("a short line\n", 2000), "produce "+topic)
			if err != nil || !strings.HasPrefix(errOut, "2000 records written") {
				t.Errorf("%v, %q", err, errOut)
			}
		}
	})
}

func TestLinesAfterALongOneAreWritten(t *testing.T) {
	simulate(t, func(t *testing.T) {
		_, errOut, err := run(t, startBroker(t).Addr(), "a\n"+strings.Repeat("x", 2000)+"\nb\n", "produce orders -X max.request.size=1024")
		if err == nil || !strings.HasPrefix(err.Error(), "line 2: ") || errOut != "2 records written to orders\n" {
			t.Errorf("%v, %q", err, errOut)
		}
	})
}

func TestProduceGivesUpOnRecordsWithoutAnswer(t *testing.T) {
	simulate(t, func(t *testing.T) {
		b := startBroker(t)
		b.Inject(faults.Rule{API: "Produce", Close: true})
		if _, errOut, err := run(t, b.Addr(), "", "produce orders x -X delivery.timeout.ms=1000"); err == nil ||
			errOut != "0 records written to orders\n1 more got no acknowledgment, and may have been written\n" {
			t.Errorf("%v, %q", err, errOut)
		}
	})
}

// The client retries such errors without a word, so they look like a log that has no more.
func TestFetchErrorsAreNotTheEnd(t *testing.T) {
	simulate(t, func(t *testing.T) {
		b := startBroker(t)
		must(t, b.Addr(), "", "produce orders one")
		b.Inject(faults.Rule{API: "Fetch", Topic: "orders", Error: "KAFKA_STORAGE_ERROR"})
		var readers sync.WaitGroup
		for _, line := range []string{"consume orders --timeout 5s", "consume orders -g clerks --timeout 8s"} {
			readers.Go(func() {
				if out, _, err := run(t, b.Addr(), "", line); err == nil || !strings.Contains(err.Error(), "nothing came from orders-0") {
					t.Errorf("%s printed %q and ended with %v", line, out, err)
				}
			})
		}
		readers.Wait()
	})
}

func TestLeaderThatHangsHidesNoTopic(t *testing.T) {
	simulate(t, func(t *testing.T) {
		b := startBroker(t)
		b.CreateTopic("orders", 1)
		b.Inject(faults.Rule{API: "ListOffsets", Silent: true})
		if out, _, err := run(t, b.Addr(), "", "topic list --timeout 4s"); !strings.Contains(out, "orders") || err == nil || !strings.Contains(err.Error(), "orders-0") {
			t.Errorf("printed %q and ended with %v", out, err)
		}
	})
}

func TestGroupGetsItsOtherPartitions(t *testing.T) {
	simulate(t, func(t *testing.T) {
		addr := startBroker(t).Addr()
		must(t, addr, "", "produce read old")
		must(t, addr, "", "group reset clerks --to end -t read")
		must(t, addr, "", "produce unread new")
		if out := must(t, addr, "", "consume read unread -g clerks -n 1"); out != "new\n" {
			t.Errorf("read %q", out)
		}
	})
}

func TestMemberOutlivesARestart(t *testing.T) {
	simulate(t, func(t *testing.T) {
		b := startBroker(t)
		must(t, b.Addr(), "", "produce orders before")
		warnings := make(chan string, 10)
		lines := followWarned(t, b.Addr(), "consume orders -f -g clerks -X heartbeat.interval.ms=100", writerFunc(func(text string) { warnings <- text }))
		next(t, lines, "before")
		b.Stop()
		if got := <-warnings; !strings.Contains(got, "stopped responding") {
			t.Errorf("the warning is %q", got)
		}
		b.Restart()
		must(t, b.Addr(), "", "produce orders after")
		// The first record comes again if the restart came before its commit.
		if lines.Scan(); lines.Text() != "after" {
			next(t, lines, "after")
		}
	})
}

func TestMemberCommitsBeforeARebalance(t *testing.T) {
	simulate(t, func(t *testing.T) {
		addr := startBroker(t).Addr()
		must(t, addr, "", "produce orders first")
		must(t, addr, "", "produce other x")
		lines := follow(t, addr, "consume orders -f -g clerks -X auto.commit.interval.ms=600000 -X heartbeat.interval.ms=100")
		next(t, lines, "first")
		must(t, addr, "", "consume other -g clerks -n 1")
		must(t, addr, "", "produce orders second")
		next(t, lines, "second")
	})
}

// A script must not take what an interrupted command wrote or read for all of it.
func TestInterruptedCommandsFail(t *testing.T) {
	simulate(t, func(t *testing.T) {
		b := startBroker(t)
		for _, line := range []string{"produce orders -o json", "consume orders -g clerks"} {
			ctx, interrupt := context.WithCancel(t.Context())
			keyboard, _ := io.Pipe()
			root := &cobra.Command{Use: "gregor", SilenceUsage: true, SilenceErrors: true}
			root.AddCommand(short.Commands(&cli.Session{
				In: io.MultiReader(strings.NewReader("typed\n"), keyboard), Out: writerFunc(func(string) { interrupt() }), Err: io.Discard,
				Dial: dialer(t),
			})...)
			root.SetArgs(append(strings.Fields(line), "-b", b.Addr()))
			if err := root.ExecuteContext(ctx); err == nil || !strings.HasPrefix(err.Error(), "interrupted before the end") {
				t.Errorf("%s: %v", line, err)
			}
			interrupt()
			keyboard.Close()
		}
	})
}

func TestHintsForMistypedOptions(t *testing.T) {
	simulate(t, func(t *testing.T) {
		addr := startBroker(t).Addr()
		if _, _, err := run(t, addr, "", "topic list --bootstrap-server="+addr); err == nil || !strings.HasSuffix(err.Error(), "here it is -b") {
			t.Errorf("ended with %v", err)
		}
		_, errOut, err := run(t, addr, "", "produce orders x -X compresion.type=gzip -X linger.ms=0")
		if err != nil || !strings.Contains(errOut, "compresion.type has no effect") || strings.Contains(errOut, "linger") {
			t.Errorf("%v, %q", err, errOut)
		}
	})
}

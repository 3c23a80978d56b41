package short_test

import (
	"bufio"
	"context"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/gregor-broker/gregor/broker/faults"
	"github.com/gregor-broker/gregor/brokertest"
	"github.com/gregor-broker/gregor/cli"
	"github.com/gregor-broker/gregor/cli/short"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// must runs a command line that succeeds, and returns what it printed.
func must(t *testing.T, addr, in, line string) string {
	t.Helper()
	out, errOut, err := run(t, addr, in, line)
	if err != nil {
		t.Fatalf("%s: %v\n%s", line, err, errOut)
	}
	return out
}

// follow runs a command that goes on until the test ends, and returns the lines that it prints.
func follow(t *testing.T, addr, line string) *bufio.Scanner {
	t.Helper()
	return followWarned(t, addr, line, io.Discard)
}

func followWarned(t *testing.T, addr, line string, warnings io.Writer) *bufio.Scanner {
	t.Helper()
	lines, out := io.Pipe()
	root := &cobra.Command{Use: "gregor", SilenceUsage: true, SilenceErrors: true}
	root.AddCommand(short.Commands(&cli.Session{
		In: strings.NewReader(""), Out: out, Err: warnings, Dial: dialer(t),
		Properties: func(string) (map[string]string, error) { return map[string]string{}, nil },
	})...)
	root.SetArgs(append(strings.Fields(line), "-b", addr))
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() {
		err := root.ExecuteContext(ctx)
		_ = out.CloseWithError(err)
		done <- err
	}()
	t.Cleanup(func() {
		cancel()
		_, _ = io.Copy(io.Discard, lines) // The command may be blocked on a line that the test has not read.
		if err := <-done; err != nil {
			t.Errorf("%s: %v", line, err)
		}
	})
	return bufio.NewScanner(lines)
}

// TestTopicMadeAnew: who waits for records goes on when the topic is deleted and made anew,
// and misses none of the new ones.
func TestTopicMadeAnew(t *testing.T) {
	t.Parallel()
	for name, line := range map[string]string{"alone": "consume orders -f", "member": "consume orders -f -g clerks"} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				b := startBroker(t)
				must(t, b.Addr(), "", "topic create orders -p 2")
				must(t, b.Addr(), "", "produce orders old")
				lines := follow(t, b.Addr(), line)
				if !lines.Scan() || lines.Text() != "old" {
					t.Fatalf("%q, %v", lines.Text(), lines.Err())
				}
				must(t, b.Addr(), "", "topic delete orders")
				must(t, b.Addr(), "", "topic create orders -p 3")
				must(t, b.Addr(), "0\n1\n2\n3\n4\n5\n", "produce orders")
				got := map[string]bool{}
				for len(got) < 6 && lines.Scan() {
					if got[lines.Text()] {
						t.Errorf("%s twice", lines.Text())
					}
					got[lines.Text()] = true
				}
				if len(got) < 6 {
					t.Errorf("%v, %v", got, lines.Err())
				}
			})
		})
	}
}

// TestGroupRemembersWhereNothingCame: a member finds nothing new and ends. What is written then
// is there for the next one.
func TestGroupRemembersWhereNothingCame(t *testing.T) {
	simulate(t, func(t *testing.T) {
		b := startBroker(t)
		must(t, b.Addr(), "", "topic create orders -p 2")
		must(t, b.Addr(), "", "produce orders before")
		if out := must(t, b.Addr(), "", "consume orders -g clerks --from end"); out != "" {
			t.Errorf("from the end came %q", out)
		}
		must(t, b.Addr(), "", "produce orders after")
		if out := must(t, b.Addr(), "", "consume orders -g clerks --from end"); out != "after\n" {
			t.Errorf("then came %q", out)
		}
	})
}

// TestSlowBroker: a reader waits for a broker that takes its time, and does not take silence for
// the end. If nothing comes at all it says what may be missing.
func TestSlowBroker(t *testing.T) {
	simulate(t, func(t *testing.T) {
		b := startBroker(t)
		must(t, b.Addr(), "", "produce orders one")
		b.Inject(faults.Rule{API: "Fetch", Delay: 4 * time.Second, Times: 1})
		if out := must(t, b.Addr(), "", "consume orders"); out != "one\n" {
			t.Errorf("from a slow broker came %q", out)
		}
		b.Inject(faults.Rule{API: "Fetch", Delay: time.Minute})
		out, _, err := run(t, b.Addr(), "", "consume orders --timeout 4s")
		if err == nil || !strings.Contains(err.Error(), "nothing came from orders-0 within 4s") {
			t.Errorf("from a broker that hangs came %q and %v", out, err)
		}
	})
}

// TestBrokersOfAFile: the file says where the brokers are, and the command line wins.
func TestBrokersOfAFile(t *testing.T) {
	simulate(t, func(t *testing.T) {
		b, other := startBroker(t), startBroker(t)
		file := filepath.Join(t.TempDir(), "client.properties")
		if err := os.WriteFile(file, []byte("here"), 0o600); err != nil {
			t.Fatal(err)
		}
		for _, step := range []struct{ line, at string }{
			{"topic create orders --config " + file, b.Addr()},
			{"topic create orders --config " + file + " -b " + other.Addr(), other.Addr()},
		} {
			root := &cobra.Command{Use: "gregor", SilenceUsage: true, SilenceErrors: true}
			root.AddCommand(short.Commands(&cli.Session{
				In: strings.NewReader(""), Out: io.Discard, Err: io.Discard, Dial: dialer(t),
				Properties: func(string) (map[string]string, error) { return map[string]string{"bootstrap.servers": b.Addr()}, nil },
			})...)
			root.SetArgs(strings.Fields(step.line))
			if err := root.ExecuteContext(t.Context()); err != nil {
				t.Fatalf("%s: %v", step.line, err)
			}
			if out := must(t, step.at, "", "topic list"); !strings.Contains(out, "orders") {
				t.Errorf("%s made no topic at %s", step.line, step.at)
			}
		}
	})
}

// TestLinesThatAreTooLong: a topic takes little at a time. It refuses the lines that are too
// long, and none of their neighbours.
func TestLinesThatAreTooLong(t *testing.T) {
	simulate(t, func(t *testing.T) {
		b := startBroker(t)
		must(t, b.Addr(), "", "topic create orders -c max.message.bytes=20000")
		var in strings.Builder
		for i := range 3000 {
			if i == 1500 {
				in.WriteString(strings.Repeat("x", 30_000) + "\n")
			}
			in.WriteString("a short line\n")
		}
		_, errOut, err := run(t, b.Addr(), in.String(), "produce orders")
		if err == nil || errOut != "3000 records written to orders\n" {
			t.Errorf("%v, %q", err, errOut)
		}
	})
}

// TestPartitionWithoutLeader: a broker is down, and with it the only replica of a partition.
// All others are shown, and that one as what it is.
func TestPartitionWithoutLeader(t *testing.T) {
	testutil.OnlyInFull(t, "its commands wait on the real clock for a broker that is down")
	t.Parallel()
	b := brokertest.StartCluster(t, 3)
	addr := b[0].Addr()
	must(t, addr, "", "topic create orders -p 3 -r 1")
	must(t, addr, "", "produce orders -p 0 x")
	must(t, addr, "", "produce orders -p 1 x")
	must(t, addr, "", "produce orders -p 2 x")
	must(t, addr, "", "consume orders -g clerks -n 3")
	b[2].Stop()
	for line, want := range map[string]string{
		"topic describe orders": `(?m)\? +\?$`, "topic list": `orders +3 +1 +\?`, "topic list -o json": `"records": 2,\s+"incomplete": true`,
		"group lag clerks": `(?s)(clerks .*){3}`, "group lag": `\? +\? +- +-\n`, "group list": `clerks +Empty +0 +\?`, "consume orders": `^x\nx\n$`, "group reset clerks --to start": `^$`,
	} {
		t.Run(line, func(t *testing.T) {
			t.Parallel()
			out, _, err := run(t, addr, "", line)
			if !regexp.MustCompile(want).MatchString(out) || err == nil || !strings.Contains(err.Error(), "the offsets of orders-") {
				t.Errorf("printed %q and ended with %v", out, err)
			}
		})
	}
}

// TestMisspeltCommand: a script must not go on after a command that there is not.
func TestMisspeltCommand(t *testing.T) {
	for line, want := range map[string]string{
		"topic remove orders": `there is no command "gregor topic remove"; did you mean delete?`,
		"group ls":            `there is no command "gregor group ls"; did you mean list?`,
	} {
		if _, _, err := run(t, "localhost:1", "", line); err == nil || err.Error() != want {
			t.Errorf("%s: %v", line, err)
		}
	}
}

// Package upgrade rolls clusters of processes from the previous release to this one, and back.
package upgrade

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/gregor-broker/gregor/compat-tests/harness"
)

var (
	longFlag = flag.Bool("long", false, "run the tests, which all need the binary of the previous release")
	keepFlag = flag.Bool("keep", false, "keep the brokers' directories")
)

var (
	world          harness.Workplace
	poll           = harness.Poll{Limit: 90 * time.Second, Gap: 200 * time.Millisecond}
	await, limited = poll.Await, poll.Context
	must, unless   = harness.Must, harness.Unless
)

func TestMain(m *testing.M) {
	flag.Parse()
	if !*longFlag {
		fmt.Fprintln(os.Stderr, "SKIPPED: building the previous release takes minutes; -long runs the upgrades, as make compat does")
		return
	}
	os.Exit(world.Run("upgrade", *keepFlag, m.Run))
}

// home returns a new directory, also when a test is repeated.
func home(t *testing.T, name string) string {
	t.Helper()
	dir, err := os.MkdirTemp(world.Dir, t.Name()+"-"+name+"-") //nolint:usetesting // -keep leaves the files of the run
	must(t, err)
	return dir
}

// run runs a command of a binary against a broker. The words of the command contain no spaces.
func run(ctx context.Context, binary string, at *harness.Broker, command string) (string, error) {
	servers := "--brokers"
	if strings.HasPrefix(command, "kafka-") {
		servers = "--bootstrap-server"
	}
	out, err := exec.CommandContext(ctx, binary, append(strings.Fields(command), servers, at.Addr)...).CombinedOutput()
	if err != nil {
		err = fmt.Errorf("gregor %s: %w\n%s", command, err, out)
	}
	return string(out), err
}

// mustRun runs a command of the previous release, as the operator's scripts do during an upgrade.
func mustRun(t *testing.T, at *harness.Broker, command string) {
	t.Helper()
	_, err := run(limited(t), world.Previous(t), at, command)
	must(t, err)
}

// restart stops a node, starts it with a binary, and waits until all replicas are in sync.
func restart(t *testing.T, c harness.Cluster, node *harness.Broker, binary string) {
	t.Helper()
	node.Use(binary)
	must(t, errors.Join(node.Stop(), node.Launch()))
	poll.AwaitTrue(t, fmt.Sprint("the start of node ", node.ID), func() bool { return strings.Contains(node.Log(), harness.GregorReady) })
	must(t, c.AwaitISR(limited(t)))
}

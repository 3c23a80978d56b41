package main

import (
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

func TestStorageToolTakesInstallersCommandLines(t *testing.T) {
	testutil.OnlyInFull(t, "starts many processes")
	t.Parallel()
	for _, id := range []string{"orders-cluster-1", "0f8fad5b-d9cb-469f-a165-70867728950e", "-L6g3nShT-eMCtK--X86sw", "MkU3OEVBNTcwNTJENDM2Qg=="} {
		dir, file := t.TempDir(), write(t, "server.properties", "node.id=3")
		if _, errs, code := run(t, dir, nil, "kafka-storage", "format", "-t="+id, "-c="+file); code != 0 {
			t.Fatalf("%s: %s", id, errs)
		}
		p := start(t, dir, onlyOnAFreePort(), file)
		if got := p.logs[len(p.logs)-1]["cluster"]; got != id {
			t.Errorf("the cluster id is %v, want %s", got, id)
		}
		p.stop()
	}
	broker := write(t, "broker.properties", "node.id=3\nprocess.roles=broker\ncontroller.quorum.voters=1@127.0.0.1:9093")
	_, errs, code := run(t, t.TempDir(), nil, "kafka-storage", "format", "-t", "orders", "-c", broker, "--add-scram", "SCRAM-SHA-512=[name=a,password=b]")
	if code != 0 || !strings.Contains(errs, "--add-scram has no effect") {
		t.Errorf("--add-scram on a broker: status %d, %s", code, errs)
	}
}

func TestZooKeeperFileOfSeveralBrokersIsRefusedAtTheFirstStart(t *testing.T) {
	testutil.OnlyInFull(t, "it starts a broker and five commands as processes")
	t.Parallel()
	const ensemble, replicated = "zookeeper.connect=a:2181,b:2181,c:2181/kafka\n", "default.replication.factor=3\n"
	used := t.TempDir()
	start(t, used, onlyOnAFreePort()).stop()
	for _, c := range []struct {
		dir, lines string
		refused    bool
	}{
		{t.TempDir(), ensemble + replicated, true},
		{used, ensemble + replicated, false},
		{t.TempDir(), ensemble, false},
		{t.TempDir(), "zookeeper.connect=a:2181,\n" + replicated, false},
		{t.TempDir(), ensemble + replicated + "node.id=3\nprocess.roles=broker\ncontroller.quorum.voters=1@127.0.0.1:9093", false},
	} {
		_, errs, code := run(t, c.dir, nil, "config", "--set", write(t, "server.properties", c.lines))
		if (code != 0) != c.refused || strings.Contains(errs, "one of several brokers") != c.refused {
			t.Errorf("%q: status %d, %s", c.lines, code, errs)
		}
	}
}

// A terminal that closes can send the signal twice: once from the shell, and once from the kernel.
func TestHangupShutsDownCleanly(t *testing.T) {
	// Under nohup the broker would inherit an ignored signal, but it inherits no handler.
	handled := make(chan os.Signal, 1)
	signal.Notify(handled, syscall.SIGHUP)
	defer signal.Stop(handled)
	dir := t.TempDir()
	p := start(t, dir, onlyOnAFreePort())
	p.cmd.Process.Signal(syscall.SIGHUP)
	for line := range p.lines {
		if strings.Contains(line, "shutting down") {
			p.cmd.Process.Signal(syscall.SIGHUP)
		}
	}
	if err := p.cmd.Wait(); err != nil {
		t.Error(err)
	}
	if _, err := os.Stat(filepath.Join(dir, "data", ".kafka_cleanshutdown")); err != nil {
		t.Error(err)
	}
}

package main

import (
	"bufio"
	"context"
	"net/http"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// TestDev starts three brokers by the one command that has no configuration, uses them,
// makes them as new, and finds nothing left when they have ended.
func TestDev(t *testing.T) {
	dir := t.TempDir()
	cmd := command(context.Background(), dir, "dev", "-n", "3", "-p", "0", "--override", "http.address=127.0.0.1:"+unusedPort(t))
	cmd.Env = append(cmd.Env, "TMPDIR="+dir)
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	var errs strings.Builder
	cmd.Stderr = &errs
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer cmd.Process.Kill()
	var seeds []string
	var reset string
	for lines := bufio.NewScanner(out); reset == "" && lines.Scan(); {
		if _, list, ok := strings.Cut(lines.Text(), "bootstrap.servers="); ok {
			seeds = strings.Split(list, ",")
		}
		if _, call, ok := strings.Cut(lines.Text(), "-X POST "); ok {
			reset = strings.Fields(call)[0]
		}
	}
	if len(seeds) != 3 || reset == "" {
		t.Fatalf("brokers %v, reset %q\n%s", seeds, reset, errs.String())
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for _, value := range []string{"first", "first again"} {
		client := newClient(t, seeds[2]) // one that knew the old topic's id would insist on it
		r, err := client.ProduceSync(ctx, &kgo.Record{Topic: "orders", Value: []byte(value)}).First()
		if err != nil || r.Offset != 0 {
			t.Fatalf("%s: offset %d, %v", value, r.Offset, err)
		}
		resp, err := http.Post(reset, "", nil) //nolint:noctx // the test's own broker
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
		if resp.StatusCode != http.StatusNoContent {
			t.Fatalf("reset: %s", resp.Status)
		}
		for _, seed := range seeds {
			if topics := topicsAt(t, seed); len(topics) > 0 {
				t.Errorf("after the reset, %s has %v", seed, topics)
			}
		}
	}
	if err := cmd.Process.Signal(syscall.SIGINT); err != nil {
		t.Fatal(err)
	}
	if err := cmd.Wait(); err != nil {
		t.Errorf("it ends with %v\n%s", err, errs.String())
	}
	if left, _ := filepath.Glob(filepath.Join(dir, "gregor-dev-*")); len(left) > 0 {
		t.Errorf("%v stays", left)
	}
}

// topicsAt asks one broker for the topics that are not internal, and their numbers of partitions.
func topicsAt(t *testing.T, addr string) map[string]int {
	t.Helper()
	resp, err := kmsg.NewPtrMetadataRequest().RequestWith(t.Context(), newClient(t, addr).SeedBrokers()[0])
	if err != nil {
		t.Fatal(err)
	}
	topics := map[string]int{}
	for _, topic := range resp.Topics {
		if !topic.IsInternal {
			topics[*topic.Topic] = len(topic.Partitions)
		}
	}
	return topics
}

// firstWrite keeps what is written, and says when there is something.
type firstWrite struct {
	text string
	then func()
}

func (w *firstWrite) Write(p []byte) (int, error) {
	w.text += string(p)
	w.then()
	return len(p), nil
}

// TestDevPrintsWhatIsThere switches parts off, and moves them: each address that is printed
// has somebody behind it.
func TestDevPrintsWhatIsThere(t *testing.T) {
	for _, c := range []struct {
		override string
		has, not []string
	}{
		{"num.partitions=1", []string{"schema.registry.url=http://localhost:", "http://127.0.0.1:", "/ui/ ", "/test/reset"}, nil},
		{"schema.registry.address=", []string{"/ui/ ", "/test/reset"}, []string{"schema.registry.url"}},
		{"http.address=", []string{"schema.registry.url=http://localhost:"}, []string{"/ui/", "/metrics", "/test"}},
		{"http.address=0.0.0.0:0", []string{"http://localhost:", "/test/reset"}, []string{"[::]", "0.0.0.0"}},
	} {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		out := firstWrite{then: cancel}
		cmd := newDevCommand()
		cmd.SetArgs([]string{"-p", "0", "--override", c.override})
		cmd.SetOut(&out)
		if err := cmd.ExecuteContext(ctx); err != nil {
			t.Fatalf("%s: %v", c.override, err)
		}
		for _, want := range append(c.has, "bootstrap.servers=localhost:") {
			if !strings.Contains(out.text, want) {
				t.Errorf("%s: no %q in\n%s", c.override, want, out.text)
			}
		}
		for _, bad := range c.not {
			if strings.Contains(out.text, bad) {
				t.Errorf("%s: %q in\n%s", c.override, bad, out.text)
			}
		}
	}
}

// TestDevRefuses has what nobody can mean.
func TestDevRefuses(t *testing.T) {
	for args, want := range map[string]string{
		"-n 0":                       "from 1 to 20 brokers",
		"-n 21":                      "from 1 to 20 brokers",
		"--override num.partitons=3": "num.partitions",
		"--json -- true":             "cannot be used with a command",
		"pytest -x":                  "put -- before it",
		"-n 3 --broker-ports 0,0":    "one for each broker",
		"--override node.id=first":   "must be a number",
		"-p 0 --tls --override listeners=PLAINTEXT://:0": "--tls needs a listener",
		"more":                                "unknown command",
		"--override log.segment.bytes=little": "log.segment.bytes",
	} {
		_, errs, code := run(t, t.TempDir(), nil, append([]string{"dev"}, strings.Fields(args)...)...)
		if code == 0 || !strings.Contains(errs, want) {
			t.Errorf("gregor dev %s: code %d, %q does not say %q", args, code, errs, want)
		}
	}
}

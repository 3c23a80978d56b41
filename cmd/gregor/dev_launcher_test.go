//go:build unix

package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"
	"golang.org/x/sys/unix"

	"github.com/gregor-broker/gregor/brokertest/launcher"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// launched is a gregor dev that was started as docs/reference/gregor-dev.md tells launchers to.
type launched struct {
	devAddresses
	t      *testing.T
	cmd    *exec.Cmd
	stdin  io.Closer
	stdout *bufio.Reader
	stderr strings.Builder
}

// spawn starts the process with dir as its temporary directory.
func spawn(t *testing.T, dir string, env []string, args ...string) *launched {
	t.Helper()
	l := &launched{t: t, cmd: command(context.Background(), dir, append([]string{"dev"}, args...)...)}
	l.cmd.Env = append(append(l.cmd.Env, "TMPDIR="+dir), env...)
	l.cmd.Stderr = &l.stderr
	l.cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // away from the terminal of go test
	stdin, err1 := l.cmd.StdinPipe()
	stdout, err2 := l.cmd.StdoutPipe()
	if err := errors.Join(err1, err2, l.cmd.Start()); err != nil {
		t.Fatal(err)
	}
	l.stdin, l.stdout = stdin, bufio.NewReader(stdout)
	t.Cleanup(func() {
		l.cmd.Process.Kill()
		l.cmd.Wait()
	})
	return l
}

var launcherFlags = []string{"--port", "0", "--json", "--exit-on-stdin-close"}

func launch(t *testing.T, dir string, env []string, args ...string) *launched {
	t.Helper()
	return spawn(t, dir, env, append(args, launcherFlags...)...).ready()
}

func (l *launched) line() string {
	l.t.Helper()
	line, err := l.stdout.ReadString('\n')
	if err != nil {
		l.t.Fatalf("no line on standard output: %v, %v\n%s", err, l.cmd.Wait(), &l.stderr)
	}
	return line
}

func (l *launched) ready() *launched {
	l.t.Helper()
	if err := json.Unmarshal([]byte(l.line()), &l.devAddresses); err != nil {
		l.t.Fatal(err)
	}
	return l
}

// wait expects an exit status, and nothing more on standard output.
func (l *launched) wait(status int) {
	l.t.Helper()
	rest, _ := io.ReadAll(l.stdout)
	l.cmd.Wait()
	if l.cmd.ProcessState.ExitCode() != status || len(rest) > 0 {
		l.t.Errorf("%v, want status %d; standard output %q\n%s", l.cmd.ProcessState, status, rest, &l.stderr)
	}
}

func (l *launched) stop() {
	l.t.Helper()
	l.stdin.Close()
	l.wait(0)
}

func expectEmpty(t *testing.T, dir string) {
	t.Helper()
	if left, _ := os.ReadDir(dir); len(left) > 0 {
		t.Errorf("left behind: %v", left)
	}
}

func expectHTTP(t *testing.T, method, url, body string, status int, text string) {
	t.Helper()
	req, _ := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if got, _ := io.ReadAll(resp.Body); resp.StatusCode != status || !strings.Contains(string(got), text) {
		t.Errorf("%s %s %s: %s %s, want %d with %q", method, url, body, resp.Status, got, status, text)
	}
}

func TestDevContract(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	l := launch(t, dir, nil, "-n", "3", "--override", "create.topics=first:2:3:compact")
	if len(l.Brokers) != 3 || l.PID != l.cmd.Process.Pid || filepath.Dir(l.DataDir) != dir || l.ClusterID == "" || l.Version == "" ||
		strings.Count(l.BootstrapServers, "127.0.0.1:") != 3 {
		t.Fatalf("%+v", l.devAddresses)
	}
	expectTopics := func(want map[string]int) {
		t.Helper()
		for _, b := range l.Brokers {
			if got := topicsAt(t, b.Address); !maps.Equal(got, want) {
				t.Errorf("broker %d has %v, want %v", b.ID, got, want)
			}
		}
	}
	expectHTTP(t, "GET", l.SchemaRegistryURL+"/subjects", "", 200, "[]")
	for _, b := range l.Brokers {
		expectTopics(map[string]int{"first": 2})
		topics := b.HTTPURL + "/test/topics"
		expectHTTP(t, "POST", topics, `{"name":"orders","partitions":3,"replication_factor":1,"configs":{"cleanup.policy":"compact"}}`, 201, `"partitions":3`)
		expectHTTP(t, "POST", topics, `{"name":"plain"}`, 201, `"partitions":1,"replication_factor":3`)
		expectTopics(map[string]int{"first": 2, "orders": 3, "plain": 1})
		expectHTTP(t, "POST", topics, `{"name":"orders"}`, 409, "already exists")
		expectHTTP(t, "POST", l.HTTPURL+"/test/faults", `{"api":"Produce","close":true}`, 201, "")
		expectHTTP(t, "GET", b.HTTPURL+"/test/faults", "", 200, "Produce")
		expectHTTP(t, "POST", b.HTTPURL+"/test/reset", "", 204, "")
	}
	expectTopics(map[string]int{"first": 2})
	for body, reason := range map[string]string{
		`{}`: "needs a name", `{"name":"a b"}`: "INVALID_TOPIC", `{"name":"a","partitions":0}`: "INVALID_PARTITIONS", `{"name":"a","replicas":1}`: "unknown field",
		`{"name":"a","replication_factor":4}`: "INVALID_REPLICATION_FACTOR", `{"name":"a","configs":{"cleanup.policy":"never"}}`: "cleanup.policy",
	} {
		expectHTTP(t, "POST", l.HTTPURL+"/test/topics", body, 400, reason)
	}
	l.stop()
	expectEmpty(t, dir)
}

func TestDevFiftyAtOnce(t *testing.T) {
	testutil.OnlyInFull(t, "starts many processes")
	t.Parallel()
	dir := t.TempDir()
	var all []*launched
	for range testutil.Size(10, 50) {
		all = append(all, spawn(t, dir, nil, launcherFlags...))
	}
	seen := map[string]bool{}
	for _, l := range all {
		l.ready()
		for _, url := range []string{"http://" + l.BootstrapServers, l.HTTPURL, l.SchemaRegistryURL} {
			if seen[url] {
				t.Errorf("%s is used twice", url)
			}
			seen[url] = true
		}
	}
	for _, l := range all {
		expectHTTP(t, "POST", l.HTTPURL+"/test/topics", `{"name":"orders"}`, 201, "") // no other start has swept its directory
		l.stdin.Close()
	}
	for _, l := range all {
		l.wait(0)
	}
	expectEmpty(t, dir)
}

func TestDevCleansUp(t *testing.T) {
	testutil.OnlyInFull(t, "starts many processes")
	t.Parallel()
	for _, s := range []syscall.Signal{syscall.SIGHUP, syscall.SIGINT, syscall.SIGTERM} {
		t.Run(s.String(), func(t *testing.T) {
			dir := t.TempDir()
			l := launch(t, dir, nil)
			l.cmd.Process.Signal(s)
			l.stop() // as well, because SIGHUP stays ignored if the tests run under nohup
			expectEmpty(t, dir)
		})
	}
	t.Run("without a reader", func(t *testing.T) {
		dir := t.TempDir()
		cmd := command(t.Context(), dir, append([]string{"dev", "-v"}, launcherFlags...)...)
		r, w, err := os.Pipe()
		if err != nil {
			t.Fatal(err)
		}
		defer w.Close()
		r.Close()
		cmd.Env, cmd.Stdout, cmd.Stderr = append(cmd.Env, "TMPDIR="+dir, "KAFKA_NUM_PARTITIONS=2"), w, w
		if err := cmd.Run(); err != nil {
			t.Error(err)
		}
		expectEmpty(t, dir)
	})
	t.Run("after a process that was killed", func(t *testing.T) {
		dir := t.TempDir()
		killed, living := launch(t, dir, nil), launch(t, dir, nil)
		killed.cmd.Process.Kill()
		killed.wait(-1)
		launch(t, dir, nil).stop()
		if left, _ := filepath.Glob(filepath.Join(dir, "*")); len(left) != 1 || left[0] != living.DataDir {
			t.Errorf("%v are there, want only %s", left, living.DataDir)
		}
	})
}

// A launcher may close standard input and send a signal too, which can arrive at any step of the exit.
func TestDevHandlesSignalsUntilItExits(t *testing.T) {
	t.Parallel()
	for range testutil.Size(1, 5) {
		l := launch(t, t.TempDir(), nil)
		var signalling sync.WaitGroup
		signalling.Go(func() {
			for l.cmd.Process.Signal(syscall.SIGTERM) == nil {
				runtime.Gosched()
			}
		})
		l.cmd.Wait()
		signalling.Wait()
		if !l.cmd.ProcessState.Exited() {
			t.Fatalf("%v, want an exit status", l.cmd.ProcessState)
		}
	}
}

func TestDevGivesUpAStartThatHangs(t *testing.T) {
	t.Parallel()
	dir, keys := t.TempDir(), filepath.Join(t.TempDir(), "keys")
	if err := unix.Mkfifo(keys, 0o600); err != nil {
		t.Fatal(err)
	}
	l := spawn(t, dir, nil, "-p", "0", "--override", "listeners=SSL://127.0.0.1:0", "--override", "inter.broker.listener.name=SSL",
		"--override", "ssl.keystore.type=PEM", "--override", "ssl.keystore.location="+keys)
	writer, err := os.OpenFile(keys, os.O_WRONLY, 0) // returns when the broker opens the file, which it then reads forever
	if err != nil {
		t.Fatal(err)
	}
	defer writer.Close()
	l.cmd.Process.Signal(syscall.SIGTERM)
	l.cmd.Process.Signal(syscall.SIGINT)
	l.wait(0)
	expectEmpty(t, dir)
}

func TestDevRejectsACommaInTheTemporaryDirectory(t *testing.T) {
	t.Parallel()
	parent := t.TempDir()
	dir := filepath.Join(parent, "a,b")
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	if _, errs, status := run(t, dir, []string{"TMPDIR=" + dir}, "dev", "--", "true"); status != 1 || !strings.Contains(errs, "comma") {
		t.Errorf("status %d, standard error %q", status, errs)
	}
	os.Remove(dir)
	expectEmpty(t, parent)
}

func TestDevReset(t *testing.T) {
	t.Parallel()
	l := launch(t, t.TempDir(), nil, "--override", "create.topics=first:2")
	defer l.stop()
	t.Run("continues when the caller hangs up", func(t *testing.T) {
		address := strings.TrimPrefix(l.HTTPURL, "http://")
		for range 20 {
			conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", address)
			if err != nil {
				t.Fatal(err)
			}
			io.WriteString(conn, "POST /test/reset HTTP/1.1\r\nHost: "+address+"\r\n\r\n")
			conn.(*net.TCPConn).CloseWrite() // cancels the request's context
			response, _ := io.ReadAll(conn)
			conn.Close()
			if topics := topicsAt(t, l.BootstrapServers); !strings.HasPrefix(string(response), "HTTP/1.1 204") || topics["first"] != 2 {
				t.Fatalf("topics %v after %s", topics, response)
			}
		}
	})
	t.Run("succeeds beside another reset", func(t *testing.T) {
		var wg sync.WaitGroup
		for range 8 {
			wg.Go(func() {
				for range 10 {
					expectHTTP(t, "POST", l.HTTPURL+"/test/reset", "", 204, "")
				}
			})
		}
		wg.Wait()
	})
}

func TestDevOutlivesStdinWithoutTheFlag(t *testing.T) {
	t.Parallel()
	l := spawn(t, t.TempDir(), nil, "-p", "0", "--json")
	l.stdin.Close()
	expectHTTP(t, "POST", l.ready().HTTPURL+"/test/topics", `{"name":"orders"}`, 201, "")
	l.cmd.Process.Signal(syscall.SIGTERM)
	l.wait(0)
}

func TestDevEnvironment(t *testing.T) {
	t.Parallel()
	env := []string{"KAFKA_NUM_PARTITIONS=4", "KAFKA_COMPRESSION_TYPE=none", "KAFKA_LOG_LEVEL=NOTHING", "KAFKA_BROKER_ID=7", "KAFKA_TOPIC=orders"}
	l := launch(t, t.TempDir(), env)
	expectHTTP(t, "POST", l.HTTPURL+"/test/expire", `{"group":"g","member_id":"m"}`, 409, "UNKNOWN_MEMBER_ID")
	expectHTTP(t, "POST", l.HTTPURL+"/test/faults", `{"api":"Produce","close":true,"times":"1"}`, 400, `times\" takes a value of type int`)
	expectHTTP(t, "POST", l.HTTPURL+"/test/topics", `{"name":"orders"}`, 201, `"partitions":4`)
	l.stop()
	for _, want := range []string{"settings from KAFKA_NUM_PARTITIONS. ", "KAFKA_COMPRESSION_TYPE is ignored", "KAFKA_LOG_LEVEL is ignored", "KAFKA_BROKER_ID is ignored"} {
		if !strings.Contains(l.stderr.String(), want) {
			t.Errorf("no %q in\n%s", want, &l.stderr)
		}
	}
	l = launch(t, t.TempDir(), append(env, "GREGOR_USERS=broken"), "--ignore-env")
	expectHTTP(t, "POST", l.HTTPURL+"/test/topics", `{"name":"orders"}`, 201, `"partitions":1`)
	if l.stop(); strings.Contains(l.stderr.String(), "KAFKA_") {
		t.Error(&l.stderr)
	}
}

func TestDevWarnsOfUnknownOverrides(t *testing.T) {
	t.Parallel()
	l := launch(t, t.TempDir(), []string{"KAFKA_TOPIC=orders"}, "--override", "cleanup.policy=compact")
	l.stop()
	if logged := l.stderr.String(); !strings.Contains(logged, "cleanup.policy") || strings.Count(logged, "WRN") != 1 {
		t.Errorf("want one warning that names the setting, got\n%s", logged)
	}
}

func (l *launched) admin(opts ...kgo.Opt) *kadm.Client {
	l.t.Helper()
	admin, err := kadm.NewOptClient(append(opts, kgo.SeedBrokers(l.Brokers[0].Address))...)
	if err != nil {
		l.t.Fatal(err)
	}
	l.t.Cleanup(admin.Close)
	return admin
}

func TestDevFitsTopicsToItsBrokers(t *testing.T) {
	t.Parallel()
	l := launch(t, t.TempDir(), nil, "-n", "2", "--override", "create.topics=orders:6:3")
	for range 2 {
		if topics, err := l.admin().ListTopics(t.Context()); err != nil || len(topics["orders"].Partitions[5].Replicas) != 2 {
			t.Errorf("%v, %v", topics, err)
		}
		expectHTTP(t, "POST", l.HTTPURL+"/test/reset", "", 204, "")
	}
	l.stop()
}

func TestDevHasNoRetentionUnlessItIsSet(t *testing.T) {
	t.Parallel()
	for variable, want := range map[string]string{"A=1": "-1", "KAFKA_LOG_RETENTION_HOURS=1": "3600000", "KAFKA_LOG_RETENTION_MINUTES=1": "60000"} {
		l := launch(t, t.TempDir(), []string{variable}, "--override", "create.topics=orders")
		described, err := l.admin().DescribeTopicConfigs(t.Context(), "orders")
		if err != nil || !slices.ContainsFunc(described[0].Configs, func(c kadm.Config) bool { return c.Key == "retention.ms" && c.MaybeValue() == want }) {
			t.Errorf("with %s, retention.ms is not %s: %v", variable, want, err)
		}
		l.stop()
	}
}

func TestDevUsers(t *testing.T) {
	t.Parallel()
	const password = `a: "b",\c`
	for _, more := range [][]string{
		{"--host", "localhost"},
		{"--override", "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "--override", "super.users=User:ANONYMOUS;User:alice"},
	} {
		l := launch(t, t.TempDir(), nil, append(more, "-n", "2", "--user", "alice:"+password)...)
		alice := scram.Auth{User: "alice", Pass: password}
		for _, login := range []sasl.Mechanism{alice.AsSha256Mechanism(), alice.AsSha512Mechanism(), plain.Auth{User: "alice", Pass: password}.AsMechanism()} {
			expectHTTP(t, "POST", l.HTTPURL+"/test/topics", `{"name":"orders"}`, 201, "")
			if topics, err := l.admin(kgo.SASL(login)).ListTopics(t.Context()); err != nil || !topics.Has("orders") {
				t.Errorf("%s: %v, %v", login.Name(), topics, err)
			}
			expectHTTP(t, "POST", l.HTTPURL+"/test/reset", "", 204, "")
		}
		if _, err := l.admin(kgo.RequestRetries(0)).ListTopics(t.Context()); err == nil {
			t.Error("a client without credentials is served")
		}
		l.stop()
	}
}

func TestDevRunsACommand(t *testing.T) {
	testutil.OnlyInFull(t, "starts many processes")
	t.Parallel()
	dir := t.TempDir()
	plain := filepath.Join(t.TempDir(), "plain")
	os.WriteFile(plain, nil, 0o600)
	for _, c := range []struct {
		args   []string
		status int
		out    string
	}{
		{[]string{"sh", "-c", `echo "${KAFKA_BOOTSTRAP_SERVERS%:*} ${SCHEMA_REGISTRY_URL%:*} ${GREGOR_HTTP_URL%:*}"; exit 3`}, 3, "127.0.0.1 http://127.0.0.1 http://127.0.0.1\n"},
		{[]string{"echo", "$HOME", "--json"}, 0, "$HOME --json\n"},
		{[]string{"sh", "-c", `"$0" produce orders one >/dev/null 2>&1 && "$0" dev -- true && "$0" consume orders 2>/dev/null | grep -c one`, os.Args[0]}, 0, "1\n"},
		{[]string{"sh", "-c", "kill -9 $$"}, 137, ""},
		{[]string{"no-such-command"}, 127, ""},
		{[]string{plain}, 126, ""},
	} {
		out, errs, status := run(t, dir, []string{"TMPDIR=" + dir}, append([]string{"dev", "--"}, c.args...)...)
		if ran := status != 126 && status != 127; status != c.status || out != c.out || ran != (errs == "") {
			t.Errorf("%q: status %d, standard output %q, standard error %q", c.args, status, out, errs)
		}
	}
	for _, s := range []syscall.Signal{syscall.SIGTERM, syscall.SIGINT, syscall.SIGUSR1} {
		l := spawn(t, dir, nil, "--", "sh", "-c", "echo running; exec cat")
		l.line()
		l.cmd.Process.Signal(s)
		l.wait(128 + int(s))
	}
	expectEmpty(t, dir)
}

func TestBindHost(t *testing.T) {
	t.Parallel()
	for host, want := range map[string]string{"127.0.0.1": "127.0.0.1", "::1": "::1", "LocalHost": "localhost", "kafka": "0.0.0.0"} {
		if got := bindHost(host); got != want {
			t.Errorf("--host %s listens on %s, want %s", host, got, want)
		}
	}
}

func TestReserve(t *testing.T) {
	t.Parallel()
	cluster := launcher.New(2, "")
	defer cluster.Close(t.Context())
	for _, host := range []string{"127.0.0.1", "localhost"} {
		ports := &cluster.Add().Ports
		first, err := ports.Reserve(t.Context(), host, launcher.Port{})
		if err != nil {
			t.Fatal(err)
		}
		taken := int(netip.MustParseAddrPort(first[0]).Port())
		if _, err := ports.Reserve(t.Context(), host, launcher.Port{Number: taken, Required: true}); err == nil {
			t.Error("a required port was replaced")
		}
		if other, err := ports.Reserve(t.Context(), host, launcher.Port{Number: taken}); err != nil || other[0] == first[0] {
			t.Errorf("in place of a default port that is in use: %v, %v", other, err)
		}
		held, err := ports.Listen(t.Context(), "tcp", first[0])
		if err != nil {
			t.Fatalf("the broker does not get the socket that was bound: %v", err)
		}
		held.Close()
	}
}

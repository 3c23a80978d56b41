package node_test

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/server/v3/embed"
	"go.uber.org/zap"
)

// An external etcd runs in processes of its own, because a member that stops within the test's process leaves goroutines behind. For
// example, a request for its version waits for ever if it arrives after the database has closed.

// etcdInProcess is the variable by which the test's binary runs a member of etcd instead of tests: an etcdMember in JSON.
const etcdInProcess = "GREGOR_TEST_ETCD"

// etcdLayout has the directory of an etcd cluster, and the addresses of its members.
type etcdLayout struct {
	Dir            string
	Clients, Peers []string
}

type etcdMember struct {
	Cluster etcdLayout
	Index   int
}

func (l etcdLayout) config(member int) *embed.Config {
	c := embed.NewConfig()
	c.Name = fmt.Sprint("e", member)
	c.Dir = filepath.Join(l.Dir, c.Name)
	c.ZapLoggerBuilder = embed.NewZapLoggerBuilder(zap.NewNop())
	c.ListenClientUrls = []url.URL{{Scheme: "http", Host: l.Clients[member]}}
	c.ListenPeerUrls = []url.URL{{Scheme: "http", Host: l.Peers[member]}}
	c.AdvertiseClientUrls, c.AdvertisePeerUrls = c.ListenClientUrls, c.ListenPeerUrls
	var all []string
	for i, peer := range l.Peers {
		all = append(all, fmt.Sprintf("e%d=http://%s", i, peer))
	}
	c.InitialCluster = strings.Join(all, ",")
	c.TickMs, c.ElectionMs, c.BcryptCost, c.UnsafeNoFsync, c.EnableGRPCGateway = 50, 500, 4, true, false // only for speed
	return c
}

// etcdProcess is a running member.
type etcdProcess struct {
	cmd    *exec.Cmd
	output *bufio.Reader
}

func startEtcdProcess(t *testing.T, member etcdMember) *etcdProcess {
	t.Helper()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	encoded, err := json.Marshal(member)
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(self)
	cmd.Env = append(os.Environ(), etcdInProcess+"="+string(encoded))
	cmd.Stderr = t.Output()
	if _, err := cmd.StdinPipe(); err != nil { // the member ends when this pipe closes, also after a crash of the tests
		t.Fatal(err)
	}
	output, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	return &etcdProcess{cmd: cmd, output: bufio.NewReader(output)}
}

// awaitReady returns when the member has a majority and serves clients.
func (p *etcdProcess) awaitReady() error {
	if _, err := p.output.ReadString('\n'); err != nil {
		return fmt.Errorf("etcd ended before it was ready: %w", err)
	}
	return nil
}

func (p *etcdProcess) kill() {
	_ = p.cmd.Process.Kill() // fails if the member has ended by itself
	_ = p.cmd.Wait()         // says that it was killed
}

func runEtcdInProcess(encoded string) error {
	var member etcdMember
	if err := json.Unmarshal([]byte(encoded), &member); err != nil {
		return err
	}
	server, err := embed.StartEtcd(member.Cluster.config(member.Index))
	if err != nil {
		return err
	}
	select {
	case <-server.Server.ReadyNotify():
	case <-time.After(time.Minute):
		return fmt.Errorf("member %d of etcd is not ready after a minute", member.Index)
	}
	if _, err := fmt.Fprintln(os.Stdout, "ready"); err != nil {
		return err
	}
	_, err = io.Copy(io.Discard, os.Stdin)
	return err
}

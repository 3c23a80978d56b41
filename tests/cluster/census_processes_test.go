package cluster

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/metadata"
	_ "github.com/gregor-broker/gregor/metadata/etcdembed"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// processes is a cluster of three nodes whose memory is watched.
type processes struct {
	t      *testing.T
	began  time.Time
	nodes  map[int32]*process
	voters []string
}

type process struct {
	kafka, controller, http, dir string
	cmd                          *exec.Cmd
	peakKiB                      atomic.Int64
}

func startProcesses(t *testing.T) *processes {
	c := &processes{t: t, began: time.Now(), nodes: map[int32]*process{}}
	for _, id := range allNodes {
		c.nodes[id] = &process{kafka: testutil.ClosedPort(t), controller: testutil.ClosedPort(t), http: testutil.ClosedPort(t), dir: t.TempDir()}
		c.voters = append(c.voters, fmt.Sprint(id, "@", c.nodes[id].controller))
	}
	c.start(allNodes...)
	t.Cleanup(func() { c.kill(allNodes...) })
	admin := kadm.NewClient(c.client())
	clustertest.TrueWithin(t, time.Minute, "three brokers", func() bool {
		brokers, _ := admin.ListBrokers(t.Context())
		return len(brokers) == len(allNodes)
	})
	return c
}

func (c *processes) client() *kgo.Client {
	client, err := kgo.NewClient(kgo.SeedBrokers(c.nodes[1].kafka), kgo.DisableClientMetrics())
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(client.Close)
	return client
}

func (c *processes) start(ids ...int32) {
	for _, id := range ids {
		p := c.nodes[id]
		settings := []string{
			fmt.Sprint("node.id=", id), "process.roles=broker,controller", "controller.quorum.voters=" + strings.Join(c.voters, ","),
			"listeners=PLAINTEXT://" + p.kafka + ",CONTROLLER://" + p.controller, "http.address=" + p.http, "schema.registry.address=",
			"log.dirs=" + p.dir, "min.insync.replicas=2",
		}
		p.cmd = exec.Command(os.Args[0])
		p.cmd.Env = append(os.Environ(), collectorLimit, nodeSettings+"="+strings.Join(settings, "\n"))
		p.cmd.Stderr = c.t.Output()
		p.cmd.StdinPipe() // closes with this process
		if err := p.cmd.Start(); err != nil {
			c.t.Fatal(err)
		}
		go p.watchMemory(p.cmd.Process.Pid)
	}
}

func (c *processes) kill(ids ...int32) {
	for _, id := range ids {
		c.nodes[id].cmd.Process.Kill()
	}
	for _, id := range ids {
		c.nodes[id].cmd.Wait()
	}
}

// watchMemory samples the memory that the kernel cannot reclaim, until the process ends.
func (p *process) watchMemory(pid int) {
	for range time.Tick(20 * time.Millisecond) {
		status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
		_, rest, _ := strings.Cut(string(status), "RssAnon:")
		var kib int64
		if _, err := fmt.Sscan(rest, &kib); err != nil {
			return
		}
		if kib > p.peakKiB.Load() {
			p.peakKiB.Store(kib)
		}
	}
}

// wantWithinLimit checks the peaks since its last call.
func (c *processes) wantWithinLimit(what string) {
	c.t.Helper()
	topics, err := kadm.NewClient(c.client()).ListTopicsWithInternal(c.t.Context(), metadata.OffsetsTopic)
	if err != nil {
		c.t.Fatal(err)
	}
	shards := map[int32]int{}
	for _, p := range topics[metadata.OffsetsTopic].Partitions {
		shards[p.Leader]++
	}
	var peaks []int64
	for _, id := range allNodes {
		peak := c.nodes[id].peakKiB.Swap(0) << 10
		running := c.nodes[id].cmd.ProcessState == nil
		if peak > processLimit || running && peak == 0 {
			c.t.Errorf("%s: node %d took %d MiB", what, id, peak>>20)
		}
		peaks = append(peaks, peak>>20)
	}
	c.t.Logf("%v: %s: peaks %v MiB, group shards %v", time.Since(c.began).Round(time.Second), what, peaks, shards)
}

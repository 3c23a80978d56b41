package balancer_test

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"flag"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/internal/testutil"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/balance"
	"github.com/gregor-broker/gregor/metadata/memstore"
	"github.com/gregor-broker/gregor/node"
	"github.com/gregor-broker/gregor/storage/vfs"
)

const recordBytes = 10_000

var large = flag.Bool("large", false, "move hundreds of MB, which takes minutes, and print the rates and the producers' latency")

func size[T any](usual, withLarge T) T {
	if *large {
		return withLarge
	}
	return usual
}

// cluster is real nodes on one metadata store, each a broker and a controller.
type cluster struct {
	t      *testing.T
	ctx    context.Context
	store  *memstore.Store
	dir    string
	lines  []string
	nodes  map[int32]*node.Node
	client *kgo.Client
	// sent counts the records of the topic, and acknowledged those that the producer was told are stored.
	sent, acknowledged uint64
	mu                 sync.Mutex
	latencies          []time.Duration
}

func newCluster(t *testing.T, brokers int32, lines ...string) *cluster {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 8*time.Minute)
	c := &cluster{t: t, ctx: ctx, store: memstore.New(), dir: t.TempDir(), lines: lines, nodes: map[int32]*node.Node{}}
	t.Cleanup(func() {
		cancel()
		for id := range c.nodes {
			c.kill(id)
		}
		c.store.Close()
	})
	for id := range brokers {
		c.start(id + 1)
	}
	c.client = c.connect(kgo.DefaultProduceTopic("t"), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.ProducerLinger(0), kgo.ProducerBatchMaxBytes(5*recordBytes))
	return c
}

func (c *cluster) connect(opts ...kgo.Opt) *kgo.Client {
	var seeds []string
	for _, n := range c.nodes {
		seeds = append(seeds, n.Addr(""))
	}
	client, err := kgo.NewClient(append(opts, kgo.SeedBrokers(seeds...), kgo.MetadataMinAge(50*time.Millisecond), kgo.UnknownTopicRetries(-1))...)
	c.must(err)
	c.t.Cleanup(client.Close)
	return client
}

func (c *cluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *cluster) start(id int32) {
	source := config.Source{Name: "test"}
	for _, line := range append([]string{
		fmt.Sprint("node.id=", id), "listeners=PLAINTEXT://127.0.0.1:0", "log.dirs=" + filepath.Join(c.dir, fmt.Sprint(id)), "metadata.store=memory",
		"http.address=127.0.0.1:0", "schema.registry.address=", "controlled.shutdown.enable=false", "min.insync.replicas=2", "replica.fetch.wait.max.ms=100",
		"log.dir.high.percent=100", "log.dir.min.free.bytes=0", "balancer.settle.ms=0",
	}, c.lines...) {
		key, value, _ := strings.Cut(line, "=")
		source.Lines = append(source.Lines, config.Line{Key: key, Value: value})
	}
	values, _, err := config.Build(source)
	c.must(err)
	log := zerolog.New(c.t.Output()).Level(zerolog.ErrorLevel).With().Int32("node", id).Logger()
	n, err := node.Start(c.ctx, node.Options{Config: values, Log: log, Store: c.store, Shared: true, FS: vfs.Volatile{FS: vfs.OS{}}})
	c.must(err)
	c.nodes[id] = n
}

// kill stops a node without handing anything over. It comes back on another port, since its own may be taken by then.
func (c *cluster) kill(id int32) {
	if err := c.nodes[id].Close(context.Background()); err != nil {
		c.t.Error(err)
	}
	delete(c.nodes, id)
}

func (c *cluster) image() *metadata.Image {
	kvs, revision, err := c.store.Get(c.ctx, "")
	c.must(err)
	img, err := metadata.FromKVs(kvs, revision)
	c.must(err)
	return img
}

// await polls: the balancer's state is not in the metadata.
func (c *cluster) await(what string, done func() bool) {
	c.t.Helper()
	for !done() {
		select {
		case <-time.After(50 * time.Millisecond):
		case <-c.ctx.Done():
			s, err := c.nodes[2].BalanceStatus(c.t.Context())
			c.t.Fatalf("still waiting for %s: %+v, %v", what, s, err)
		}
	}
}

func (c *cluster) awaitStatus(what string, done func(*balance.Status) bool) {
	c.t.Helper()
	c.await(what, func() bool {
		var s balance.Status
		return c.request("GET", "/balance", &s) == http.StatusOK && done(&s)
	})
}

func (c *cluster) awaitReplicas(want ...int) {
	c.t.Helper()
	c.awaitStatus(fmt.Sprint("replicas ", want), func(s *balance.Status) bool {
		return s.Running+s.Planned == 0 && slices.EqualFunc(s.Brokers, want, func(b balance.BrokerStatus, n int) bool { return b.Replicas == n })
	})
}

func (c *cluster) request(method, path string, into any) int {
	req, err := http.NewRequestWithContext(c.t.Context(), method, "http://"+c.nodes[2].HTTPAddr()+path, nil)
	c.must(err)
	req.Close = true
	resp, err := http.DefaultClient.Do(req)
	c.must(err)
	defer resp.Body.Close()
	if into != nil && resp.StatusCode == http.StatusOK {
		c.must(json.NewDecoder(resp.Body).Decode(into))
	}
	return resp.StatusCode
}

func (c *cluster) create(partitions int32) {
	c.await("the topic", func() bool {
		_, err := kadm.NewClient(c.client).CreateTopic(c.ctx, partitions, 3, nil, "t")
		return err == nil || c.image().Topic("t") != nil
	})
}

func (c *cluster) set(key, value string, brokers ...int32) {
	c.await(key, func() bool {
		results, err := kadm.NewClient(c.client).AlterBrokerConfigs(c.ctx, []kadm.AlterConfig{{Name: key, Value: &value}}, brokers...)
		return err == nil && !slices.ContainsFunc(results, func(r kadm.AlterConfigsResponse) bool { return r.Err != nil })
	})
}

func (c *cluster) produce() {
	value, began := make([]byte, recordBytes), time.Now()
	binary.BigEndian.PutUint64(value, c.sent)
	c.sent++
	c.client.Produce(c.ctx, &kgo.Record{Value: value}, func(_ *kgo.Record, err error) {
		c.mu.Lock()
		defer c.mu.Unlock()
		if err == nil {
			c.acknowledged, c.latencies = c.acknowledged+1, append(c.latencies, time.Since(began))
		}
	})
}

func (c *cluster) fill(bytes int) {
	for range bytes / recordBytes {
		c.produce()
	}
	c.must(c.client.Flush(c.ctx))
}

// under does something while a producer writes, and logs the producer's latency.
func (c *cluster) under(bytesPerSecond int, what string, do func()) (took time.Duration) {
	c.latencies = nil
	stop, stopped := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(stopped)
		tick := time.NewTicker(time.Second * recordBytes / time.Duration(bytesPerSecond))
		defer tick.Stop()
		for {
			select {
			case <-tick.C:
				c.produce()
			case <-stop:
				return
			}
		}
	}()
	began := time.Now()
	func() {
		defer func() { close(stop); <-stopped }()
		do()
	}()
	took = time.Since(began)
	c.must(c.client.Flush(c.ctx))
	if slices.Sort(c.latencies); len(c.latencies) > 0 {
		n := len(c.latencies)
		c.t.Logf("%s took %.1f s; the producer wrote %.2f MB/s with p50 %v and p99 %v", what, took.Seconds(),
			float64(n)*recordBytes/1e6/took.Seconds(), c.latencies[n/2], c.latencies[n*99/100])
	}
	return took
}

// verify reads every record back.
func (c *cluster) verify() {
	if c.acknowledged != c.sent {
		c.t.Fatalf("%d of %d records were acknowledged", c.acknowledged, c.sent)
	}
	consumer := c.connect(kgo.ConsumeTopics("t"), kgo.FetchMaxWait(100*time.Millisecond))
	for seen := map[uint64]bool{}; uint64(len(seen)) < c.sent; {
		if c.ctx.Err() != nil {
			c.t.Fatalf("%d of %d records were read", len(seen), c.sent)
		}
		consumer.PollFetches(c.ctx).EachRecord(func(r *kgo.Record) {
			if n := binary.BigEndian.Uint64(r.Value); seen[n] {
				c.t.Errorf("record %d is there twice", n)
			} else {
				seen[n] = true
			}
		})
	}
}

// killController restarts the controller while moves are running.
func (c *cluster) killController() {
	id := int32(-1)
	c.await("moves and a controller", func() bool {
		img := c.image()
		id = img.ControllerID()
		return id >= 0 && slices.ContainsFunc(img.Topic("t").Partitions, func(p *metadata.Partition) bool { return p.MoveReason != "" })
	})
	c.kill(id)
	c.start(id)
}

func TestThreeBrokersBecomeSixAndThreeAgain(t *testing.T) {
	const partitions = 12
	const throttle = 4_000_000
	bytes, load := size(2_400_000, 240_000_000), size(200_000, 500_000)
	c := newCluster(t, 3, "balancer.mode=full", "balancer.paused=true", "replica.fetch.max.bytes=100000", fmt.Sprint("balancer.throttle.bytes.per.second=", throttle))
	c.create(partitions)
	c.fill(bytes)
	if *large {
		c.under(load, "nothing", func() { time.Sleep(15 * time.Second) }) // the time in which the latency without moves is measured
	}
	for id := range int32(3) {
		c.start(4 + id)
	}
	var plan balance.Proposal
	c.await("a plan", func() bool { return c.request("GET", "/balance/plan", &plan) == http.StatusOK && len(plan.Moves) > 0 })
	t.Logf("the plan copies %d MB in %d s", plan.Bytes/1e6, plan.SecondsLeft)
	// A tiny throttle keeps the first moves running until the controller is gone. Its loss shrinks ISRs, after which no move starts
	// for a minute, so only `make test-full` kills it. TestNewBrokersFillAcrossAChangeOfController covers that in simulated time.
	withoutController := func(begin func()) {
		if !testutil.Full() && !*large {
			begin()
			return
		}
		c.set("balancer.throttle.bytes.per.second", "1")
		begin()
		c.killController()
		c.set("balancer.throttle.bytes.per.second", fmt.Sprint(throttle))
	}
	c.under(load, "growing", func() {
		withoutController(func() {
			c.await("resume", func() bool { return c.request("POST", "/balance/resume", nil) == http.StatusNoContent })
		})
		c.awaitStatus("an even cluster", func(s *balance.Status) bool {
			return s.State == balance.Idle && !slices.ContainsFunc(s.Brokers, func(b balance.BrokerStatus) bool { return b.Replicas < 4 || b.Replicas > 8 })
		})
	})
	var check balance.DrainCheck
	c.await("a drain check", func() bool {
		return c.request("GET", "/balance/drain?brokers=4,5,6", &check) == http.StatusOK && check.Possible
	})
	t.Logf("the drain copies %d MB in %d s", check.Bytes/1e6, check.SecondsLeft)
	c.under(load, "draining", func() {
		withoutController(func() { c.set("broker.mode", "drain", 4, 5, 6) })
		c.awaitReplicas(partitions, partitions, partitions, 0, 0, 0)
	})
	c.verify()
}

// drainBehindThrottle drains one of three brokers into a fourth, and checks that the backlog came no faster than the throttle.
func drainBehindThrottle(t *testing.T, partitions int32, backlog, throttle, load int) {
	c := newCluster(t, 3, fmt.Sprint("balancer.throttle.bytes.per.second=", throttle), "replica.fetch.max.bytes=100000")
	c.create(partitions)
	c.fill(backlog)
	c.start(4)
	took := c.under(load, "the drain", func() {
		c.set("broker.mode", "drain", 1)
		c.awaitReplicas(0, int(partitions), int(partitions), int(partitions))
	})
	t.Logf("the backlog was copied at %.0f%% of the throttle", 100*float64(backlog)/took.Seconds()/float64(throttle))
	// The throttle has a second saved up, and is charged after a response.
	if allowed := float64(throttle)*(took.Seconds()+1) + float64(partitions)*100_000; float64(backlog) > allowed {
		t.Errorf("%d bytes were copied in %v", backlog, took)
	}
	c.verify()
}

func TestCopyingKeepsToTheThrottle(t *testing.T) {
	drainBehindThrottle(t, size[int32](3, 24), size(3_000_000, 200_000_000), size(1_000_000, 5_000_000), 200_000)
}

func TestAMoveEndsThoughProducersWriteTwiceTheThrottle(t *testing.T) {
	throttle := size(400_000, 2_000_000)
	drainBehindThrottle(t, 1, throttle*size(3, 30), throttle, 2*throttle)
}

func TestALostBrokerFindsItsLogsObsolete(t *testing.T) {
	c := newCluster(t, 3, "balancer.mode=heal", "balancer.heal.after.ms=100")
	c.create(2)
	c.fill(100_000)
	c.start(4)
	c.kill(1)
	c.awaitReplicas(0, 2, 2, 2)
	c.start(1)
	if marks, err := filepath.Glob(filepath.Join(c.dir, "1", "t-*-stray", "obsolete.*")); len(marks) != 2 {
		t.Errorf("%q, %v", marks, err)
	}
	c.verify()

	for request, want := range map[string]int{
		"GET /balance/drain": 400, "GET /balance/drain?brokers=2,x": 400, "GET /balance/drain?brokers=9": 404, "GET /balance/pause": 405,
		"POST /balance/unpin?topic=a/b": 400, "POST /balance/unpin?topic=none": 404, "POST /balance/unpin?topic=t": 204,
	} {
		method, path, _ := strings.Cut(request, " ")
		got := 0
		c.await(request, func() bool { got = c.request(method, path, nil); return got != http.StatusServiceUnavailable })
		if got != want {
			t.Errorf("%s: %d, want %d", request, got, want)
		}
	}
}

package cluster

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"path"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/balance"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

const recordBytes = 10_000

// balancedCluster has the topic t and a producer of numbered records.
type balancedCluster struct {
	*clustertest.Cluster
	t      *testing.T
	ctx    context.Context
	client *kgo.Client
	// sent counts the records of the topic, and acknowledged those that the producer was told are stored.
	sent         uint64
	acknowledged atomic.Uint64
}

func withBalancer(t *testing.T, brokers int32, settings []string, test func(*testing.T, *balancedCluster)) {
	settings = append([]string{"http.address=127.0.0.1:9644", "schema.registry.address=", "min.insync.replicas=2", "balancer.settle.ms=0"}, settings...)
	clustertest.Run(t, clustertest.Options{Nodes: brokers, Settings: settings}, func(t *testing.T, nodes *clustertest.Cluster) {
		ctx, cancel := context.WithTimeout(t.Context(), 8*time.Minute)
		defer cancel()
		c := &balancedCluster{t: t, ctx: ctx, Cluster: nodes}
		c.client = c.connect(kgo.DefaultProduceTopic("t"), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()),
			kgo.ProducerLinger(0), kgo.ProducerBatchMaxBytes(5*recordBytes))
		// franz-go asks for the id under a mutex, and the simulated clock stands still while its other goroutines wait for that mutex.
		_, _, err := c.client.ProducerID(ctx)
		check(c.t, err)
		test(t, c)
	})
}

func (c *balancedCluster) connect(opts ...kgo.Opt) *kgo.Client {
	return c.Client(append(opts, kgo.MetadataMinAge(50*time.Millisecond), kgo.UnknownTopicRetries(-1))...)
}

// await polls: the balancer's state is not in the metadata.
func (c *balancedCluster) await(what string, done func() bool) {
	c.t.Helper()
	c.Eventually(what, func() error {
		if done() {
			return nil
		}
		s, err := c.Node(2).BalanceStatus(c.ctx)
		return errors.Join(fmt.Errorf("the balancer's status is %+v", s), err)
	})
}

func (c *balancedCluster) awaitStatus(what string, done func(*balance.Status) bool) {
	c.t.Helper()
	c.await(what, func() bool {
		var s balance.Status
		return c.request("GET", "/balance", &s) == http.StatusOK && done(&s)
	})
}

func (c *balancedCluster) awaitReplicas(want ...int) {
	c.t.Helper()
	c.awaitStatus(fmt.Sprint("replicas ", want), func(s *balance.Status) bool {
		return s.Running+s.Planned == 0 && slices.EqualFunc(s.Brokers, want, func(b balance.BrokerStatus, n int) bool { return b.Replicas == n })
	})
}

func (c *balancedCluster) request(method, path string, into any) int {
	status, body := c.Node(2).Do(method, path, "")
	if into != nil && status == http.StatusOK {
		check(c.t, json.Unmarshal([]byte(body), into))
	}
	return status
}

// glob returns the files in a broker's log directory whose directory and name match two patterns.
func (c *balancedCluster) glob(id int32, dirPattern, namePattern string) (found []string) {
	matching := func(dir, pattern string) (paths []string) {
		entries, err := c.Disk(id).List(dir)
		check(c.t, err)
		for _, e := range entries {
			if matches, _ := path.Match(pattern, e.Name); matches {
				paths = append(paths, path.Join(dir, e.Name))
			}
		}
		return paths
	}
	for _, dir := range matching(clustertest.LogDir, dirPattern) {
		found = append(found, matching(dir, namePattern)...)
	}
	return found
}

func (c *balancedCluster) set(key, value string, brokers ...int32) {
	c.await(key, func() bool {
		results, err := kadm.NewClient(c.client).AlterBrokerConfigs(c.ctx, []kadm.AlterConfig{{Name: key, Value: &value}}, brokers...)
		return err == nil && !slices.ContainsFunc(results, func(r kadm.AlterConfigsResponse) bool { return r.Err != nil })
	})
}

func (c *balancedCluster) produce() {
	value := make([]byte, recordBytes)
	binary.BigEndian.PutUint64(value, c.sent)
	c.sent++
	c.client.Produce(c.ctx, &kgo.Record{Value: value}, func(_ *kgo.Record, err error) {
		if err == nil {
			c.acknowledged.Add(1)
		}
	})
}

func (c *balancedCluster) fill(bytes int) {
	for range bytes / recordBytes {
		c.produce()
	}
	check(c.t, c.client.Flush(c.ctx))
}

// under does something while a producer writes.
func (c *balancedCluster) under(bytesPerSecond int, do func()) (took time.Duration) {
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
	check(c.t, c.client.Flush(c.ctx))
	return took
}

// verify reads every record back.
func (c *balancedCluster) verify() {
	if c.acknowledged.Load() != c.sent {
		c.t.Fatalf("%d of %d records were acknowledged", c.acknowledged.Load(), c.sent)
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
func (c *balancedCluster) killController() {
	id := int32(-1)
	c.await("moves and a controller", func() bool {
		img := c.Image()
		id = img.ControllerID()
		return id >= 0 && slices.ContainsFunc(img.Topic("t").Partitions, func(p *metadata.Partition) bool { return p.MoveReason != "" })
	})
	c.Kill(id)
	c.Start(id)
}

func TestThreeBrokersBecomeSixAndThreeAgain(t *testing.T) {
	const partitions = 12
	const throttle = 4_000_000
	const bytes, load = 2_400_000, 200_000
	withBalancer(t, 3, []string{"balancer.mode=full", "balancer.paused=true", "replica.fetch.max.bytes=100000", fmt.Sprint("balancer.throttle.bytes.per.second=", throttle)}, func(t *testing.T, c *balancedCluster) {
		c.CreateTopic("t", partitions, 3)
		c.fill(bytes)
		for id := range int32(3) {
			c.Start(4 + id)
		}
		var plan balance.Proposal
		c.await("a plan", func() bool { return c.request("GET", "/balance/plan", &plan) == http.StatusOK && len(plan.Moves) > 0 })
		t.Logf("the plan copies %d MB in %d s", plan.Bytes/1e6, plan.SecondsLeft)
		// A tiny throttle keeps the first moves running until the controller is gone. Its loss shrinks ISRs, after which no move starts
		// for a minute, so only `make test-full` kills it. TestNewBrokersFillAcrossAChangeOfController covers that without brokers.
		withoutController := func(begin func()) {
			if !testutil.Full() {
				begin()
				return
			}
			c.set("balancer.throttle.bytes.per.second", "1")
			begin()
			c.killController()
			c.set("balancer.throttle.bytes.per.second", fmt.Sprint(throttle))
		}
		c.under(load, func() {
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
		c.under(load, func() {
			withoutController(func() { c.set("broker.mode", "drain", 4, 5, 6) })
			c.awaitReplicas(partitions, partitions, partitions, 0, 0, 0)
		})
		c.verify()
	})
}

// drainBehindThrottle drains one of three brokers into a fourth, and checks that the backlog came no faster than the throttle.
func drainBehindThrottle(t *testing.T, partitions int32, backlog, throttle, load int) {
	withBalancer(t, 3, []string{fmt.Sprint("balancer.throttle.bytes.per.second=", throttle), "replica.fetch.max.bytes=100000"}, func(t *testing.T, c *balancedCluster) {
		c.CreateTopic("t", partitions, 3)
		c.fill(backlog)
		c.Start(4)
		took := c.under(load, func() {
			c.set("broker.mode", "drain", 1)
			c.awaitReplicas(0, int(partitions), int(partitions), int(partitions))
		})
		t.Logf("the backlog was copied at %.0f%% of the throttle", 100*float64(backlog)/took.Seconds()/float64(throttle))
		// The throttle has a second saved up, and is charged after a response.
		if allowed := float64(throttle)*(took.Seconds()+1) + float64(partitions)*100_000; float64(backlog) > allowed {
			t.Errorf("%d bytes were copied in %v", backlog, took)
		}
		c.verify()
	})
}

func TestCopyingKeepsToTheThrottle(t *testing.T) {
	testutil.OnlyInFull(t, "drains a broker behind a throttle")
	drainBehindThrottle(t, 3, 3_000_000, 1_000_000, 200_000)
}

func TestAMoveEndsThoughProducersWriteTwiceTheThrottle(t *testing.T) {
	testutil.OnlyInFull(t, "simulates a long time or much data")
	const throttle = 400_000
	drainBehindThrottle(t, 1, 3*throttle, throttle, 2*throttle)
}

func TestALostBrokerFindsItsLogsObsolete(t *testing.T) {
	withBalancer(t, 3, []string{"balancer.mode=heal", "balancer.heal.after.ms=100"}, func(t *testing.T, c *balancedCluster) {
		c.CreateTopic("t", 2, 3)
		c.fill(100_000)
		c.Start(4)
		c.Kill(1)
		c.awaitReplicas(0, 2, 2, 2)
		c.Start(1)
		if marks := c.glob(1, "t-*-stray", "obsolete.*"); len(marks) != 2 {
			t.Errorf("the marks of obsolete logs are %q", marks)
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
	})
}

func TestCommandGoesToTheSuccessorOfAControllerThatHangs(t *testing.T) {
	withBalancer(t, 3, nil, func(t *testing.T, c *balancedCluster) {
		time.Sleep(2 * time.Second) // The failure detector suspects only a node that it has heard.
		defer c.Unplug(c.Image().ControllerID())()
		began := time.Now()
		if status := c.request("POST", "/balance/pause", nil); status != http.StatusNoContent || time.Since(began) > 5*time.Second {
			t.Errorf("status %d after %v", status, time.Since(began))
		}
	})
}

// The console and the commands wait five and ten seconds, and must get the real error before that.
func TestCommandFailsSoonWithoutAController(t *testing.T) {
	withBalancer(t, 1, nil, func(t *testing.T, c *balancedCluster) {
		c.Start(2, "process.roles=broker")
		c.Kill(1)
		began := time.Now()
		if status := c.request("POST", "/balance/pause", nil); status < http.StatusBadRequest || time.Since(began) > 4*time.Second {
			t.Errorf("status %d after %v", status, time.Since(began))
		}
	})
}

func TestABrokerWithAnotherFileIsFilledOnlyOnceItIsLikeTheOthers(t *testing.T) {
	withBalancer(t, 3, []string{"balancer.mode=full", "log.retention.bytes=1000000000"}, func(t *testing.T, c *balancedCluster) {
		c.CreateTopic("t", 8, 3)
		c.Settings = slices.DeleteFunc(c.Settings, func(line string) bool { return line == "log.retention.bytes=1000000000" })
		c.Start(4)
		c.awaitStatus("the difference", func(s *balance.Status) bool {
			return s.State == balance.Idle && len(s.Differences) == 1 && slices.Equal(s.Differences[0].TopicDefaults, []string{"retention.bytes"})
		})
		c.awaitReplicas(8, 8, 8, 0)
		c.set("log.retention.bytes", "1000000000", 4)
		c.awaitReplicas(6, 6, 6, 6)
	})
}

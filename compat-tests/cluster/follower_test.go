package cluster

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/compat-tests/harness"
)

// TestFetchFromFollower: a consumer in the rack of a follower reads from it
// (KIP-392), from the leader when that follower dies or the partition moves away
// from it, and from the follower again when it is back. It skips nothing and sees
// no error.
func TestFetchFromFollower(t *testing.T) {
	sideBySide(t)
	onEach(t, func(t *testing.T, name string) {
		racks := apart(4)
		for i := range racks.Brokers {
			racks.Brokers[i].More = []string{
				fmt.Sprintf("broker.rack=rack-%d", i+1),
				"replica.selector.class=org.apache.kafka.common.replica.RackAwareReplicaSelector",
			}
		}
		c := start(t, name, racks)
		t.Run("franz-go", func(t *testing.T) { c.in(t).nearest("franz-go") })
		if *clientsFlag == "all" {
			t.Run("java", func(t *testing.T) { c.in(t).nearest("java") })
		}
	})
}

// nearest reads in the rack of broker 2 what broker 1 leads.
func (c *cluster) nearest(client string) {
	topic := c.create([][]int32{{1, 2, 3}}, "min.insync.replicas=1")
	l := c.load(client, topic, loadConfig{noReader: true})
	var source func() int32 // the broker that the reader reads from, 0 for none yet
	if client == "java" {
		source = c.readJava(l)
	} else {
		h := &fetchedFrom{}
		// By itself franz-go stays with a follower that died for half an hour.
		stop := l.readFranz(kgo.Rack("rack-2"), kgo.WithHooks(h), kgo.RecheckPreferredReplicaInterval(time.Second))
		l.stopReader = sync.OnceFunc(stop)
		source = h.last
	}
	c.t.Cleanup(l.stopReader)
	reads := func(what string, id int32) {
		c.t.Helper()
		c.await(what, func(context.Context) (bool, error) {
			if got := source(); got != id {
				return false, fmt.Errorf("it reads from %d", got)
			}
			return true, nil
		})
		// It really gets there what is written now.
		l.mu.Lock()
		next := l.acks[len(l.acks)-1].offset + 1
		l.mu.Unlock()
		l.await(c.t, what+": what is written now is read", func() bool {
			s := l.read[0]
			return len(s) > 0 && s[len(s)-1].to >= next
		})
	}
	reads("the reader is at the follower in its rack", 2)
	for _, to := range [][]int32{{1, 3, 4}, {1, 4}} {
		c.reassign(topic, [][]int32{to})
		c.awaitAssigned(topic, [][]int32{to})
		reads("the follower is no replica any more, the reader is at the leader", 1)
	}
	back := [][]int32{{1, 4, 2}}
	c.reassign(topic, back)
	c.awaitAssigned(topic, back)
	reads("the follower is a replica again", 2)
	c.kill(2)
	c.awaitTopic(topic, "without the follower", func(p partition) bool { return !slices.Contains(p.ISR, 2) })
	reads("the follower is dead, the reader is at the leader", 1)
	c.restart(2)
	c.awaitWhole(topic)
	reads("the follower is back", 2)
	l.end()
}

// fetchedFrom remembers which broker last answered a fetch.
type fetchedFrom struct {
	mu sync.Mutex
	id int32
}

func (h *fetchedFrom) OnBrokerE2E(meta kgo.BrokerMetadata, key int16, e kgo.BrokerE2E) {
	if key == 1 && e.Err() == nil {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.id = meta.NodeID
	}
}

func (h *fetchedFrom) last() int32 {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.id
}

var javaFetchLine = regexp.MustCompile(`Sending .*FetchRequest.* to broker \S+ \(id: (\d+)`)

// readJava starts Kafka's VerifiableConsumer in the rack of broker 2. The result returns the broker of the consumer's last Fetch request.
// It goes by the consumer's log, because JmxTool exits if it polls while the consumer registers a partition's metrics again.
func (c *cluster) readJava(l *load) func() int32 {
	c.t.Helper()
	cmd, err := harness.JavaToolWith([]string{"-Dfetch.log.level=debug"}, "VerifiableConsumer", "--bootstrap-server", c.bootstrap(), "--topic", l.topic,
		"--group-id", "readers-of-"+l.topic, "--reset-policy", "earliest",
		"--command-config", properties(c.t, "client.rack=rack-2", "metadata.max.age.ms=1000"))
	var last atomic.Int32
	l.stopReader = sync.OnceFunc(l.program("VerifiableConsumer", func(line string) {
		if m := javaFetchLine.FindStringSubmatch(line); m == nil {
			l.heardConsumer(line)
		} else if id, err := strconv.ParseInt(m[1], 10, 32); err == nil {
			last.Store(int32(id))
		}
	})(cmd, err))
	return last.Load
}

// TestThrottledReassignment: kafka-reassign-partitions.sh moves a partition no
// faster than it was told to, and takes the throttle away in the end (KIP-73).
func TestThrottledReassignment(t *testing.T) {
	long(t)
	onEach(t, func(t *testing.T, name string) {
		// The tool throttles only the old replicas as leaders. A preferred leader election would let the first new replica serve the second.
		c := start(t, name, apart(4), "auto.leader.rebalance.enable=false")
		const (
			megabytes = 16
			perSecond = 2 << 20
		)
		topic := c.create([][]int32{{1, 2}}, "segment.bytes=4194304")
		cl := c.Client(c.t, kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.DefaultProduceTopic(topic))
		value := make([]byte, 64<<10)
		for range megabytes << 20 / len(value) {
			cl.Produce(t.Context(), kgo.SliceRecord(value), func(_ *kgo.Record, err error) {
				if err != nil {
					t.Error(err)
				}
			})
		}
		if err := cl.Flush(t.Context()); err != nil {
			t.Fatal(err)
		}
		plan := fmt.Sprintf(`{"version":1,"partitions":[{"topic":%q,"partition":0,"replicas":[3,4]}]}`, topic)
		began := time.Now()
		c.reassignTool(plan, "--execute", "--throttle", strconv.Itoa(perSecond))
		to := [][]int32{{3, 4}}
		c.awaitAssigned(topic, to)
		took := time.Since(began)
		t.Logf("%d MiB to each of two brokers at %d MiB/s from one leader: %v", megabytes, perSecond>>20, took.Round(10*time.Millisecond))
		// Both new replicas come from one leader, which sends both together at this
		// rate; a window of the quota may go by at once.
		if least := time.Duration(2*megabytes<<20/perSecond) * time.Second * 8 / 10; took < least {
			t.Errorf("it took %v, which is less than %v", took, least)
		}
		out := c.reassignTool(plan, "--verify")
		if !strings.Contains(out, "is completed") || strings.Contains(out, "still in progress") {
			t.Errorf("--verify says:\n%s", out)
		}
		c.await("no throttle", func(ctx context.Context) (bool, error) {
			conf, err := c.adm.DescribeTopicConfigs(ctx, topic)
			if err != nil {
				return false, err
			}
			for _, r := range conf {
				for _, kv := range r.Configs {
					if strings.HasSuffix(kv.Key, ".replication.throttled.replicas") && kv.MaybeValue() != "" {
						return false, fmt.Errorf("%s is %s", kv.Key, kv.MaybeValue())
					}
				}
			}
			return true, nil
		})
		l := c.load("franz-go", c.create([][]int32{{3, 4, 1}}), loadConfig{})
		l.more(10)
		l.end()
	})
}

var blank = regexp.MustCompile(`\n\s*\n`)

// reassignTool runs kafka-reassign-partitions.sh. All calls of a test share one JVM, which takes seconds to start.
func (c *cluster) reassignTool(plan string, args ...string) string {
	c.t.Helper()
	var err error
	if c.tools == nil {
		c.tools, err = harness.NewTools()
		harness.Must(c.t, err)
		c.t.Cleanup(func() { harness.Must(c.t, c.tools.Close()) })
	}
	ran, err := c.tools.Run(patience, "org.apache.kafka.tools.reassign.ReassignPartitionsCommand",
		append([]string{"--bootstrap-server", c.bootstrap(), "--reassignment-json-file", properties(c.t, plan)}, args...), "")
	harness.Must(c.t, err)
	text := blank.ReplaceAllString(ran.Out+ran.Err, "\n")
	if ran.Code != 0 {
		c.t.Fatalf("kafka-reassign-partitions.sh %v: exit code %d\n%s", args, ran.Code, text)
	}
	return text
}

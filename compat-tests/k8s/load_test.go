package k8s

import (
	"context"
	"net"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/compat-tests/k8s/kubelet"
)

// Clients run in the tests' process, and ask the lab's DNS.
func init() {
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		return net.Dial("udp", kubelet.HostIP+":53")
	}}
}

const (
	loadPartitions = 6
	// withLoadTopic is the value that creates the topic of the load.
	withLoadTopic = "provisioning.topics[0].name=load,provisioning.topics[0].partitions=6"
)

func (r *release) client(opts ...kgo.Opt) *kgo.Client {
	c := must(kgo.NewClient(append([]kgo.Opt{
		kgo.SeedBrokers("kafka." + r.namespace + ".svc.cluster.local:9092"), kgo.AlwaysRetryEOF(), kgo.DefaultProduceTopic("load"),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0), kgo.ProducerBatchCompression(kgo.NoCompression()),
	}, opts...)...))
	r.Cleanup(c.Close)
	return c
}

// load writes 100 numbered records a second with acks=all.
type load struct {
	r        *release
	producer *kgo.Client
	opts     []kgo.Opt
	stop     func()

	mu       sync.Mutex
	acked    map[string]bool
	failures []error
	lastAck  [loadPartitions]time.Time
	// These are since the last report.
	longestSilence time.Duration
	silenceEnd     time.Time
	mostDown       int
}

// startLoad connects as admin, unless there are options.
func (r *release) startLoad(recordBytes int, opts ...kgo.Opt) *load {
	r.Helper()
	if opts == nil {
		opts = []kgo.Opt{r.asAdmin()}
	}
	l := &load{r: r, producer: r.client(opts...), opts: opts, acked: map[string]bool{}}
	ctx, cancel := context.WithCancel(r.Context())
	var writing sync.WaitGroup
	l.stop = func() { cancel(); writing.Wait() }
	pods, value, tick := len(r.pods()), make([]byte, recordBytes), time.Tick(10*time.Millisecond)
	writing.Go(func() {
		for n := 0; ctx.Err() == nil; n++ {
			<-tick
			l.producer.Produce(r.Context(), &kgo.Record{Key: []byte(strconv.Itoa(n)), Value: value, Partition: int32(n % loadPartitions)}, l.answered)
			l.mu.Lock()
			l.mostDown = max(l.mostDown, pods-r.readyPods())
			l.mu.Unlock()
		}
	})
	l.report("at rest", 0)
	return l
}

func (l *load) answered(record *kgo.Record, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err != nil {
		l.failures = append(l.failures, err)
		return
	}
	now := time.Now()
	if last := l.lastAck[record.Partition]; !last.IsZero() && now.Sub(last) > l.longestSilence {
		l.longestSilence, l.silenceEnd = now.Sub(last), now
	}
	l.acked[string(record.Key)], l.lastAck[record.Partition] = true, now
}

// writeFor returns when every partition has acknowledged a record after that time.
func (l *load) writeFor(d time.Duration) {
	l.r.Helper()
	end := time.Now().Add(d)
	for p := range loadPartitions {
		if !poll(func() bool { l.mu.Lock(); defer l.mu.Unlock(); return l.lastAck[p].After(end) }) {
			l.r.Fatalf("partition %d takes no writes", p)
		}
	}
}

// report ends a phase, in which so many pods may have been unready at once.
func (l *load) report(phase string, mayBeDown int) {
	l.r.Helper()
	l.writeFor(2 * time.Second)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.r.Logf("%s: longest silence %.2f s (until %s), at most %d unready",
		phase, l.longestSilence.Seconds(), l.silenceEnd.UTC().Format("15:04:05.000"), l.mostDown)
	if l.mostDown > mayBeDown {
		l.r.Errorf("%s: too many pods were unready at once", phase)
	}
	l.longestSilence, l.mostDown = 0, 0
}

// finish checks that no write failed, and that each acknowledged record is there once.
func (l *load) finish() {
	l.r.Helper()
	l.stop()
	ctx, cancel := context.WithTimeout(l.r.Context(), patience)
	defer cancel()
	l.r.check(l.producer.Flush(ctx))
	written, surplus := len(l.acked), 0
	for consumer := l.r.client(append(l.opts, kgo.ConsumeTopics("load"))...); len(l.acked) > 0 && ctx.Err() == nil; {
		consumer.PollFetches(ctx).EachRecord(func(record *kgo.Record) {
			if !l.acked[string(record.Key)] {
				surplus++
			}
			delete(l.acked, string(record.Key))
		})
	}
	l.r.Logf("%d acknowledged, %d lost, %d twice, %d failed %v", written, len(l.acked), surplus, len(l.failures), l.failures[:min(1, len(l.failures))])
	if len(l.acked)+surplus+len(l.failures) > 0 {
		l.r.Fail()
	}
}

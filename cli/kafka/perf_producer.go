package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/cli"
)

var producerPerfTool = tool{
	name:     "kafka-producer-perf-test",
	does:     "Measure how fast records are written",
	about:    "This tool is used to verify the producer performance.",
	argparse: true,
	options: []option{
		serverOption,
		configOption,
		propertyOption,
		mandatory(topicOption),
		{name: "num-records", value: "n", required: true, about: "How many records to write."},
		{name: "throughput", value: "records/s", required: true, about: "How fast; -1 for no limit."},
		{name: "record-size", value: "bytes", about: "Write random letters."},
		{name: "payload-file", value: "file", about: "Write random lines of a file."},
		{name: "payload-delimiter", value: "regex", initial: `\r?\n`, about: "What separates the values in the file."},
		{name: "payload-monotonic", about: "Write 0, 1, 2 and so on."},
		{name: "key-distribution", value: "kind", initial: "none", about: "Keys: none, range or random."},
		{name: "record-key-range", value: "n", about: "How many different keys there are."},
		{name: "random-seed", value: "n", initial: "0", about: "The same seed gives the same records."},
		{name: "transactional-id", value: "id", about: "Write in transactions."},
		{name: "transaction-duration-ms", value: "ms", initial: "3000", about: "Write in transactions that last so long."},
		{name: "warmup-records", value: "n", initial: "0", about: "Print a second summary without the first records."},
		{name: "reporting-interval", value: "ms", initial: "5000", about: "How often to print progress."},
		{name: "producer-props", value: "key=value", several: true, about: "The old name of --command-property."},
		{name: "producer.config", value: "file", about: "The old name of --command-config."},
		metricsOption,
	},
	run:    runProducerPerf,
	failed: groupsFailed,
}

// producerPerf is one measurement.
type producerPerf struct {
	*call
	topic, distribution   string
	records, warmup, keys int64
	rate                  float64
	// size is that of the largest value.
	size     int
	payloads []string
	random   *rand.Rand
	// transaction is how long one lasts, 0 without transactions.
	transaction, interval time.Duration

	mu                    sync.Mutex
	total, steady, window *latencies
	failure               error
}

func (c *call) newProducerPerf() (*producerPerf, error) {
	a := c.arguments()
	p := &producerPerf{
		call: c, topic: a.text("topic"), distribution: a.text("key-distribution"), keys: a.int64("record-key-range"),
		records: a.int64("num-records"), warmup: a.int64("warmup-records"), size: int(a.int32("record-size")),
		transaction: a.millis("transaction-duration-ms"), interval: a.millis("reporting-interval"),
		random: rand.New(rand.NewPCG(uint64(a.int64("random-seed")), 0)),
	}
	for _, name := range []string{"num-records", "record-size", "transaction-duration-ms", "reporting-interval", "record-key-range"} {
		if c.has(name) && a.int64(name) <= 0 {
			return nil, cmp.Or(a.err, c.wrongLine("--%s should be greater than zero.", name))
		}
	}
	var err error
	switch p.rate, err = strconv.ParseFloat(a.text("throughput"), 64); {
	case err != nil:
		return nil, c.wrongLine("argument --throughput: could not convert '%s' to Double", a.text("throughput"))
	case c.given("record-size", "payload-file", "payload-monotonic") != 1:
		return nil, c.wrongLine("one of the arguments --record-size --payload-file --payload-monotonic is required")
	case p.warmup >= p.records:
		return nil, c.wrongLine("The value for --warmup-records must be strictly fewer than the number of records in the test, --num-records.")
	case p.keys > 0 && p.distribution != "range" && p.distribution != "random":
		return nil, c.wrongLine("--key-distribution must be 'range' or 'random' when --record-key-range is specified.")
	case p.keys == 0 && p.distribution != "none":
		return nil, c.wrongLine("--record-key-range is required when --key-distribution is 'range' or 'random'.")
	case c.has("payload-file"):
		return p, p.readPayloads(a)
	}
	return p, a.err
}

func (p *producerPerf) readPayloads(a *arguments) error {
	path, badPath := filepath.Abs(a.text("payload-file"))
	fmt.Fprintln(p.Out, "Reading payloads from:", path)
	delimiter, err := regexp.Compile(a.text("payload-delimiter"))
	text := a.file("payload-file")
	if err := cmp.Or(a.err, badPath, err); err != nil {
		return err
	}
	const most = 1_000_000
	if p.payloads = delimiter.Split(string(text), most+2); len(p.payloads) > most+1 {
		return wrongArgument("%s has more than %d payloads.", path, most)
	}
	if p.payloads = slices.DeleteFunc(p.payloads, func(s string) bool { return s == "" }); len(p.payloads) == 0 {
		return wrongArgument("File does not exist or empty file provided.")
	}
	for _, payload := range p.payloads {
		p.size = max(p.size, len(payload))
	}
	fmt.Fprintln(p.Out, "Number of records read:", len(p.payloads))
	return nil
}

func runProducerPerf(ctx context.Context, c *call) error {
	p, err := c.newProducerPerf()
	if err := cmp.Or(err, c.renamed(deprecated, [2]string{"producer-props", "command-property"}, [2]string{"producer.config", "command-config"})); err != nil {
		return err
	}
	props, err := c.clientProperties("perf-producer-client", map[string]string{"transactional-id": "transactional.id"})
	if err != nil {
		return err
	}
	if c.has("transaction-duration-ms") {
		props["transactional.id"] = cmp.Or(props["transactional.id"], fmt.Sprintf("performance-producer-%x", rand.Uint64()))
	} else if props["transactional.id"] == "" {
		p.transaction = 0
	}
	client, err := c.loadProducer(ctx, props, p.topic, int64(p.size))
	if err != nil {
		return err
	}
	defer client.Close()
	c.warnOfMetrics()
	if p.warmup > 0 {
		fmt.Fprintf(c.Out, "Warmup first %d records. Steady state results will print after the complete test summary.\n", p.warmup)
	}
	p.total, p.window = newLatencies(), newLatencies()
	err = p.write(ctx, client)
	return cmp.Or(p.summarize(), cli.Refused(err))
}

func (p *producerPerf) record(i int64) *kgo.Record {
	r := new(kgo.Record)
	switch {
	case p.payloads != nil:
		r.Value = []byte(p.payloads[p.random.IntN(len(p.payloads))])
	case p.size > 0:
		r.Value = letters(p.random, p.size)
	default:
		r.Value = strconv.AppendInt(nil, i, 10)
	}
	switch p.distribution {
	case "range":
		r.Key = strconv.AppendInt(nil, i%p.keys, 10)
	case "random":
		r.Key = strconv.AppendInt(nil, p.random.Int64N(p.keys), 10)
	}
	return r
}

func (p *producerPerf) write(ctx context.Context, client *kgo.Client) error {
	var begun time.Time
	for i := range paced(ctx, p.records, p.rate) {
		if p.transaction > 0 && begun.IsZero() {
			if err := client.BeginTransaction(); err != nil {
				return err
			}
			begun = time.Now()
		}
		r, sent := p.record(i), time.Now()
		client.Produce(ctx, r, func(r *kgo.Record, err error) { p.recordResult(i, sent, len(r.Value), err) })
		if p.transaction > 0 && sent.Sub(begun) >= p.transaction {
			if err := p.flush(ctx, client); err != nil {
				return err
			}
			begun = time.Time{}
		}
	}
	return p.flush(ctx, client)
}

// flush waits for all answers and ends the transaction. An open one would hold up readers,
// so it is ended after Ctrl-C, too.
func (p *producerPerf) flush(ctx context.Context, client *kgo.Client) error {
	ctx, cancel := cli.Lingering(ctx)
	defer cancel()
	if err := client.Flush(ctx); err != nil || p.transaction == 0 {
		return err
	}
	p.mu.Lock()
	failure := p.failure
	p.mu.Unlock()
	return cmp.Or(failure, client.EndTransaction(ctx, failure == nil))
}

func (p *producerPerf) recordResult(i int64, sent time.Time, size int, err error) {
	now := time.Now()
	p.mu.Lock()
	defer p.mu.Unlock()
	if err != nil {
		if p.failure == nil && !errors.Is(err, context.Canceled) {
			p.failure = cli.Refused(err)
			fmt.Fprintln(p.Err, thrown(p.failure))
		}
		return
	}
	p.total.add(now.Sub(sent), size)
	if p.warmup > 0 && i >= p.warmup {
		if p.steady == nil {
			p.steady, p.window = newLatencies(), newLatencies()
			p.steady.start, p.window.start = sent, sent
		}
		p.steady.add(now.Sub(sent), size)
	}
	p.window.add(now.Sub(sent), size)
	if w, took := p.window, now.Sub(p.window.start); took >= p.interval {
		if p.steady != nil && p.steady.start.Equal(w.start) {
			fmt.Fprintln(p.Out, "In steady state.")
		}
		fmt.Fprintf(p.Out, "%d records sent, %.1f records/sec (%.2f MB/sec), %.1f ms avg latency, %.1f ms max latency.\n",
			w.count, perSecond(float64(w.count), took), perSecond(megabytes(w.bytes), took), w.mean(), w.worst)
		p.window = newLatencies()
	}
}

func (p *producerPerf) summarize() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	print := func(l *latencies, kind string) {
		took := time.Since(l.start)
		fmt.Fprintf(p.Out, "%d %s sent, %f records/sec (%.2f MB/sec), %.2f ms avg latency, %.2f ms max latency, %d ms 50th, %d ms 95th, %d ms 99th, %d ms 99.9th.\n",
			l.count, kind, perSecond(float64(l.count), took), perSecond(megabytes(l.bytes), took), l.mean(), l.worst,
			l.percentile(0.5), l.percentile(0.95), l.percentile(0.99), l.percentile(0.999))
	}
	print(p.total, "records")
	if p.steady != nil {
		print(p.steady, "steady state records")
	}
	if p.failure != nil {
		return p.quit("%d of %d records were not acknowledged.", p.records-p.total.count, p.records)
	}
	return nil
}

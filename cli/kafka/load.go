package kafka

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/cli"
)

var (
	propertyOption = option{name: "command-property", value: "key=value", several: true, about: "A property of the client. May be repeated."}
	metricsOption  = option{name: "print-metrics", about: "Accepted with a warning: the metrics are those of Kafka's Java client."}
)

func (c *call) warnOfMetrics() {
	if c.has("print-metrics") {
		fmt.Fprintln(c.Err, "Warning: --print-metrics has no effect, because this tool does not use Kafka's Java client.")
	}
}

// clientProperties are those of --command-config, then --command-property, then of the options
// that stand for keys. The default of an option counts only where the key is not set.
func (c *call) clientProperties(clientID string, keys map[string]string) (cli.Properties, error) {
	a := c.arguments()
	props, err := c.Load(a.text("command-config"))
	if err != nil {
		return nil, err
	}
	maps.Copy(props, c.pairs("command-property"))
	for name, key := range keys {
		if c.has(name) || props[key] == "" {
			props[key] = a.text(name)
		}
	}
	props["bootstrap.servers"] = cmp.Or(a.text("bootstrap-server"), props["bootstrap.servers"])
	props["client.id"] = cmp.Or(props["client.id"], clientID)
	return props, a.err
}

// dialer makes clients, and waits for a broker for as long as wait.
func (c *call) dialer(ctx context.Context, props cli.Properties, wait time.Duration) func(...kgo.Opt) (*kgo.Client, error) {
	return func(opts ...kgo.Opt) (*kgo.Client, error) {
		ctx, cancel := context.WithTimeout(ctx, wait)
		defer cancel()
		return c.Connect(ctx, props, opts...)
	}
}

// loadProducer is a client for a topic whose records have at most the given size.
func (c *call) loadProducer(ctx context.Context, props cli.Properties, topic string, largest int64) (*kgo.Client, error) {
	const overhead = 128
	opts, err := props.ProducerOptions()
	limit, badLimit := props.MaxRequestSize()
	batch, badBatch := props.Number("batch.size", 16<<10)
	buffer, badBuffer := props.Number("buffer.memory", 32<<20)
	wait, badWait := props.Millis("max.block.ms", time.Minute)
	if err := cmp.Or(err, badLimit, badBatch, badBuffer, badWait); err != nil {
		return nil, err
	}
	if largest > int64(limit) {
		return nil, &cli.LongLineError{Size: int(largest), Limit: int(limit)}
	}
	if id := props["transactional.id"]; id != "" {
		opts = append(opts, kgo.TransactionalID(id))
	}
	batch = min(max(batch, largest+overhead, 1<<10), int64(limit))
	return c.dialer(ctx, props, wait)(append(opts, kgo.DefaultProduceTopic(topic), kgo.ProducerBatchMaxBytes(int32(batch)),
		kgo.MaxBufferedRecords(int(max(buffer/(largest+overhead), 1))))...)
}

// paced counts up to total, or for ever if that is negative, at so many steps a second. A
// negative rate means no limit. It ends with ctx.
func paced(ctx context.Context, total int64, rate float64) iter.Seq[int64] {
	return func(yield func(int64) bool) {
		start := time.Now()
		for i := int64(0); i != total && ctx.Err() == nil; i++ {
			if rate >= 0 && i > 0 {
				const never = 1 << 62
				due := time.Duration(min(float64(i)/rate*float64(time.Second), never))
				if early := due - time.Since(start); early > time.Millisecond && !cli.Pause(ctx, early) {
					return
				}
			}
			if !yield(i) {
				return
			}
		}
	}
}

// perSecond is 0 for no time at all.
func perSecond(amount float64, d time.Duration) float64 {
	if d <= 0 {
		return 0
	}
	return amount / d.Seconds()
}

func megabytes(n int64) float64 { return float64(n) / (1 << 20) }

func milliseconds(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }

// latencies counts records by whole milliseconds, so its size does not grow with their number.
type latencies struct {
	start        time.Time
	count, bytes int64
	sum, worst   float64
	byMillis     map[int64]int64
}

func newLatencies() *latencies { return &latencies{start: time.Now(), byMillis: map[int64]int64{}} }

func (l *latencies) add(took time.Duration, size int) {
	l.count++
	l.bytes += int64(size)
	l.sum += milliseconds(took)
	l.worst = max(l.worst, milliseconds(took))
	l.byMillis[took.Milliseconds()]++
}

func (l *latencies) mean() float64 { return l.sum / float64(max(l.count, 1)) }

func (l *latencies) percentile(share float64) int64 {
	rank := int64(share * float64(l.count))
	for _, millis := range slices.Sorted(maps.Keys(l.byMillis)) {
		if rank -= l.byMillis[millis]; rank < 0 {
			return millis
		}
	}
	return 0
}

// letters are random capitals, which compress as those of Kafka's tools do.
func letters(random *rand.Rand, n int) []byte {
	const perDraw = 12 // 26^12 is far below 2^64
	out := make([]byte, n)
	for part := range slices.Chunk(out, perDraw) {
		bits := random.Uint64()
		for i := range part {
			part[i], bits = 'A'+byte(bits%26), bits/26
		}
	}
	return out
}

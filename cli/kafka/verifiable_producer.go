package kafka

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"iter"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/cli"
)

var maxMessagesOption = option{name: "max-messages", value: "n", initial: "-1", about: "Exit after this many records; -1 for never."}

var verifiableProducerTool = tool{
	name:     "kafka-verifiable-producer",
	does:     "Produce numbers, and print each result as JSON",
	about:    "This tool writes 0, 1, 2 and so on to a topic, and prints for each record whether it was acknowledged.",
	argparse: true,
	options: []option{
		mandatory(serverOption),
		mandatory(topicOption),
		configOption,
		maxMessagesOption,
		{name: "throughput", value: "records/s", initial: "-1", about: "How fast; -1 for no limit."},
		{name: "acks", value: "acks", initial: "-1", about: "The acknowledgements to require: -1 for all, 1 or 0."},
		{name: "message-create-time", value: "ms", initial: "-1", about: "The time of the first record, since 1970."},
		{name: "value-prefix", value: "n", about: "Write n.0, n.1 and so on."},
		{name: "repeating-keys", value: "n", about: "Give the records the keys 0 to n-1 in turns."},
		{name: "producer.config", value: "file", about: "The old name of --command-config."},
	},
	run:    runVerifiableProducer,
	failed: groupsFailed,
}

// events prints JSON lines for several goroutines.
type events struct {
	mu  sync.Mutex
	out io.Writer
	// stop ends the tool when a line cannot be printed.
	stop context.CancelCauseFunc
}

func (c *call) newEvents(ctx context.Context) (context.Context, *events) {
	ctx, stop := context.WithCancelCause(ctx)
	return ctx, &events{out: c.Out, stop: stop}
}

func (e *events) print(name string, fields ...any) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if err := printJSON(e.out, append(object{"timestamp", time.Now().UnixMilli(), "name", name}, fields...)); err != nil {
		e.stop(err)
	}
}

func nullableText(field []byte) *string {
	if field == nil {
		return nil
	}
	return new(string(field))
}

// numbered makes the records that the options describe.
func (a *arguments) numbered() func(i int64) *kgo.Record {
	keys, created, prefix, start := a.int64("repeating-keys"), a.int64("message-create-time"), "", time.Now()
	if a.from.has("value-prefix") {
		prefix = fmt.Sprint(a.int32("value-prefix"), ".")
	}
	return func(i int64) *kgo.Record {
		r := &kgo.Record{Value: strconv.AppendInt([]byte(prefix), i, 10)}
		if keys > 0 {
			r.Key = strconv.AppendInt(nil, i%keys, 10)
		}
		if i == 0 {
			start = time.Now()
		}
		if created >= 0 {
			r.Timestamp = time.UnixMilli(created).Add(time.Since(start))
		}
		return r
	}
}

func runVerifiableProducer(ctx context.Context, c *call) error {
	const largest = 64
	a := c.arguments()
	topic, total, rate, record := a.text("topic"), a.int64("max-messages"), a.int64("throughput"), a.numbered()
	badName := c.renamed(deprecated, [2]string{"producer.config", "command-config"})
	props, err := c.clientProperties("producer-1", map[string]string{"acks": "acks"})
	if err := cmp.Or(a.err, badName, err); err != nil {
		return err
	}
	client, err := c.loadProducer(ctx, props, topic, largest)
	if err != nil {
		return err
	}
	ctx, log := c.newEvents(ctx)
	defer log.stop(nil)
	log.print("startup_complete")
	start := time.Now()
	sent, acked := sendVerifiably(ctx, client, log, paced(ctx, total, float64(rate)), record)
	log.print("shutdown_complete")
	log.print("tool_data", "sent", sent, "acked", acked, "target_throughput", rate, "avg_throughput", perSecond(float64(acked), time.Since(start)))
	c.incomplete.Store(acked < sent)
	return context.Cause(ctx)
}

// sendVerifiably prints one event for every record that it sent, and closes the client.
func sendVerifiably(ctx context.Context, client *kgo.Client, log *events, numbers iter.Seq[int64], record func(int64) *kgo.Record) (sent, acked int64) {
	ctx, cancel := cli.Lingering(ctx)
	defer cancel()
	var inFlight sync.WaitGroup
	var good atomic.Int64
	for i := range numbers {
		sent++
		inFlight.Add(1)
		client.Produce(ctx, record(i), func(r *kgo.Record, err error) {
			defer inFlight.Done()
			if err = cli.Refused(err); err != nil {
				log.print("producer_send_error", "key", nullableText(r.Key), "value", string(r.Value), "topic", r.Topic, "exception", "class "+class(err), "message", message(err))
				return
			}
			good.Add(1)
			log.print("producer_send_success", "key", nullableText(r.Key), "value", string(r.Value), "offset", r.Offset, "topic", r.Topic, "partition", r.Partition)
		})
	}
	_ = client.Flush(ctx) // Close fails the records that are left, each with its event
	client.Close()
	inFlight.Wait()
	return sent, good.Load()
}

package kafka

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/admin/requests"
	"github.com/gregor-broker/gregor/cli"
)

var latencyTool = tool{
	name:  "kafka-e2e-latency",
	does:  "Measure how long a record takes from producer to consumer",
	about: "This tool measures end-to-end latency in Kafka by sending messages and timing their reception.",
	// The first six may be given without their names, in this order.
	options: []option{
		serverOption,
		{name: "topic", value: "topic", about: "REQUIRED: a topic that no other producer writes to."},
		{name: "num-records", value: "n", about: "REQUIRED: how many records to send, one after the other."},
		{name: "producer-acks", value: "acks", about: "REQUIRED: 1 or all."},
		{name: "record-size", value: "bytes", about: "REQUIRED: the size of a value."},
		configOption,
		{name: "record-key-size", value: "bytes", initial: "0", about: "The size of a key."},
		{name: "num-headers", value: "n", initial: "0", about: "How many headers a record has."},
		{name: "record-header-key-size", value: "bytes", initial: "0", about: "The size of a header's key."},
		{name: "record-header-size", value: "bytes", initial: "0", about: "The size of a header's value; -1 for null."},
	},
	run:    runLatency,
	failed: topicsFailed,
}

// probe is the shape of the records whose way is timed.
type probe struct{ value, key, headers, headerKey, headerValue int }

func (p probe) size() int64 {
	const lengths = 10
	return int64(p.value+p.key) + int64(p.headers)*min(int64(p.headerKey+p.headerValue+lengths), math.MaxInt32)
}

func (p probe) record(random *rand.Rand) *kgo.Record {
	r := &kgo.Record{Key: letters(random, p.key), Value: letters(random, p.value), Headers: make([]kgo.RecordHeader, p.headers)}
	for i := range r.Headers {
		r.Headers[i].Key = string(letters(random, p.headerKey))
		if p.headerValue >= 0 {
			r.Headers[i].Value = letters(random, p.headerValue)
		}
	}
	return r
}

func checkLatency(c *call) error {
	if len(c.order) == 0 {
		if len(c.args) != 5 && len(c.args) != 6 {
			return c.quit("Invalid number of arguments. Expected 5 or 6 positional arguments, but got %d. Usage: bootstrap-server topic num-records producer-acks record-size [optional] command-config", len(c.args))
		}
		for i, arg := range c.args {
			c.values[c.known[i].name] = []string{arg}
		}
		fmt.Fprintln(c.Out, "WARNING: Positional argument usage is deprecated and will be removed in Apache Kafka 5.0. Please use named arguments instead: --bootstrap-server, --topic, --num-records, --producer-acks, --record-size, --command-config")
	}
	a := c.arguments()
	switch err := c.required("bootstrap-server", "topic", "num-records", "producer-acks", "record-size"); {
	case err != nil:
		return err
	case !slices.Contains([]string{"1", "all"}, a.text("producer-acks")):
		return misused("Invalid value for --producer-acks. Latency testing requires synchronous acknowledgement. Please use '1' or 'all'.")
	case a.int32("num-records") <= 0:
		return misused("Value for --num-records must be a positive integer.")
	case a.int32("record-header-size") < -1:
		return misused("Value for --record-header-size must be a non-negative integer or -1 for null header value.")
	}
	for _, name := range []string{"record-size", "record-key-size", "record-header-key-size", "num-headers"} {
		if a.int32(name) < 0 {
			return misused("Value for --%s must be a non-negative integer.", name)
		}
	}
	return a.err
}

func runLatency(ctx context.Context, c *call) error {
	if err := checkLatency(c); err != nil {
		return err
	}
	a := c.arguments()
	size := func(name string) int { return int(a.int32(name)) }
	topic, shape := a.text("topic"), probe{size("record-size"), size("record-key-size"), size("num-headers"), size("record-header-key-size"), size("record-header-size")}
	props, err := c.clientProperties("e2e-latency", map[string]string{"producer-acks": "acks"})
	if err := cmp.Or(a.err, err); err != nil {
		return err
	}
	props["linger.ms"], props["group.id"], props["transactional.id"] = "0", "", ""
	to, err := c.loadProducer(ctx, props, topic, shape.size())
	if err != nil {
		return err
	}
	defer to.Close()
	ends, err := c.endsOrCreate(ctx, topic)
	if err != nil {
		return cli.Refused(err)
	}
	from, err := cli.NewReader(props, c.dialer(ctx, props, time.Minute), nil, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: ends}))
	if err != nil {
		return err
	}
	defer from.Close()
	return c.measureLatency(ctx, to, from, shape, size("num-records"))
}

// endsOrCreate are the ends of a topic's partitions. It creates a topic that does not exist.
func (c *call) endsOrCreate(ctx context.Context, topic string) (map[int32]kgo.Offset, error) {
	admin, disconnect, err := c.admin(ctx, 0)
	if err != nil {
		return nil, err
	}
	defer disconnect()
	listed, err := admin.ListEndOffsets(ctx, topic)
	if err = cmp.Or(err, listed.Error()); errors.Is(err, kerr.UnknownTopicOrPartition) {
		fmt.Fprintf(c.Out, "Topic \"%s\" does not exist. Will create topic with 1 partition(s) and replication factor = 1\n", topic)
		changes, _, err := requests.CreateTopics(ctx, admin, changeTimeout, requests.NewTopic{Topic: topic, NumPartitions: 1, ReplicationFactor: 1})
		return map[int32]kgo.Offset{0: kgo.NewOffset().At(0)}, requests.FirstError(changes, err)
	}
	ends := map[int32]kgo.Offset{}
	for id, end := range listed[topic] {
		ends[id] = kgo.NewOffset().At(end.Offset)
	}
	return ends, err
}

func (c *call) measureLatency(ctx context.Context, to *kgo.Client, from *cli.Reader, shape probe, count int) error {
	all, random := newLatencies(), rand.New(rand.NewPCG(0, 0))
	for i := range count {
		took, err := roundTrip(ctx, to, from, shape.record(random))
		if err != nil {
			return cmp.Or(ctx.Err(), cli.Refused(err))
		}
		all.add(took, shape.value)
		if i%1000 == 0 {
			fmt.Fprintf(c.Out, "%d\t%s\n", i, javaFloat(milliseconds(took), 64))
		}
	}
	fmt.Fprintf(c.Out, "Avg latency: %.4f ms\nPercentiles: 50th = %d, 99th = %d, 99.9th = %d\n", all.mean(), all.percentile(0.5), all.percentile(0.99), all.percentile(0.999))
	return nil
}

func roundTrip(ctx context.Context, to *kgo.Client, from *cli.Reader, sent *kgo.Record) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	start := time.Now()
	if err := to.ProduceSync(ctx, sent).FirstErr(); err != nil {
		return 0, err
	}
	got, err := from.Poll(ctx, 1)
	took := time.Since(start)
	sameHeader := func(a, b kgo.RecordHeader) bool { return a.Key == b.Key && bytes.Equal(a.Value, b.Value) }
	switch {
	case err != nil:
		return 0, err
	case len(got) == 0:
		return 0, errors.New("poll() timed out before finding a result (timeout:[60000ms])")
	case got[0].Offset != sent.Offset || !bytes.Equal(got[0].Value, sent.Value) || !bytes.Equal(got[0].Key, sent.Key) || !slices.EqualFunc(got[0].Headers, sent.Headers, sameHeader):
		return 0, fmt.Errorf("The message read at offset %d did not match the message sent. Does another producer write to %s?", got[0].Offset, sent.Topic)
	}
	return took, nil
}

package kafka

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/admin/outcome"
	"github.com/gregor-broker/gregor/cli"
	"github.com/gregor-broker/gregor/protocol"
)

var replicaVerificationTool = tool{
	name:  "kafka-replica-verification",
	does:  "Check that the replicas of partitions have the same records",
	about: "Validate that all replicas for a set of topics have the same data.",
	options: []option{
		{name: "broker-list", value: "host:port", about: "REQUIRED: the bootstrap servers."},
		configOption,
		{name: "topics-include", value: "regex", initial: ".*", about: "The topics."},
		{name: "time", value: "ms", initial: "-1", about: "Where to begin: at a time, -1 for the end, -2 for the start."},
		{name: "fetch-size", value: "bytes", initial: "1048576", about: "How much to fetch of a partition at a time."},
		{name: "max-wait-ms", value: "ms", initial: "1000", about: "How long a fetch waits for records."},
		{name: "report-interval-ms", value: "ms", initial: "30000", about: "How often to print the largest lag."},
	},
	run:    runReplicaVerification,
	failed: topicsFailed,
}

// verifier reads all replicas in step and compares their batches.
type verifier struct {
	*call
	cluster *cli.Admin
	// fetch has, in Offsets, how far each partition has been compared.
	fetch cli.Fetch
	// unread are the replicas whose failure has been reported.
	unread map[brokerReplica]bool
}

// replicaResponse is what one replica has from the next offset to compare.
type replicaResponse struct {
	broker    int32
	watermark int64
	batches   []byte
}

func runReplicaVerification(ctx context.Context, c *call) error {
	a := c.arguments()
	v := &verifier{call: c, fetch: cli.Fetch{PartitionBytes: a.int32("fetch-size"), Wait: a.millis("max-wait-ms")}, unread: map[brokerReplica]bool{}}
	from, interval := a.int64("time"), a.millis("report-interval-ms")
	wanted, err := topicFilter(a.text("topics-include"))
	if err := cmp.Or(c.required("broker-list"), a.err, err); err != nil {
		return err
	}
	c.values["bootstrap-server"] = c.values["broker-list"]
	return c.withAdmin(ctx, func(starting context.Context, admin *cli.Admin) error {
		v.cluster = admin
		if err := v.start(starting, wanted, from); err != nil {
			return err
		}
		v.say("verification process is started")
		return v.run(ctx, interval)
	})
}

func (v *verifier) say(format string, args ...any) {
	fmt.Fprintf(v.Out, "%s: %s\n", time.Now().Format("2006-01-02 15:04:05,000"), fmt.Sprintf(format, args...))
}

func (v *verifier) start(ctx context.Context, wanted func(string) bool, from int64) (err error) {
	if v.fetch.Topics, err = v.cluster.ListTopicsWithInternal(ctx); err != nil {
		return err
	}
	var partitions []cli.TopicPartition
	v.fetch.Topics.EachPartition(func(p kadm.PartitionDetail) {
		if wanted(p.Topic) {
			partitions = append(partitions, topicPartition(p.Topic, p.Partition))
		}
	})
	// A partition without records since the time begins at its end.
	ends, err := v.cluster.OffsetsAt(ctx, partitions, cli.Latest)
	if err != nil {
		return err
	}
	if v.fetch.Offsets = ends.Known(); len(v.fetch.Offsets) == 0 {
		return v.quit("No topics found. [topics-include] if specified, is either filtering out all topics or there is no topic.")
	}
	found, err := v.cluster.OffsetsAt(ctx, partitions, from)
	maps.Copy(v.fetch.Offsets, found.Known())
	return err
}

func (v *verifier) run(ctx context.Context, interval time.Duration) error {
	for reported := time.Now(); ctx.Err() == nil; {
		responses, moved, aligned := v.ask(ctx), false, true
		for _, tp := range partitionsIn(responses) {
			before := v.fetch.Offsets[tp]
			aligned = v.compare(tp, responses[tp]) && aligned
			moved = moved || v.fetch.Offsets[tp] != before
		}
		if !aligned {
			return status(1)
		}
		if time.Since(reported) >= interval && len(responses) > 0 {
			v.reportLag(responses)
			reported = time.Now()
		}
		if !moved {
			cli.Pause(ctx, 100*time.Millisecond)
		}
	}
	return nil
}

// ask fetches from all replicas. One that fails is reported once and left out until it answers again.
func (v *verifier) ask(ctx context.Context) map[cli.TopicPartition][]replicaResponse {
	type result struct {
		partitions map[cli.TopicPartition]*kmsg.FetchResponseTopicPartition
		err        error
	}
	hosted := v.offsetsByBroker()
	brokers := slices.Sorted(maps.Keys(hosted))
	results := askEach(v.call, brokers, "fetch", func(broker int32) (r result, _ error) {
		f := v.fetch
		f.Broker, f.Offsets = broker, hosted[broker]
		r.partitions, r.err = v.cluster.Fetch(ctx, f)
		return r, nil
	})
	if ctx.Err() != nil {
		return nil
	}
	out := map[cli.TopicPartition][]replicaResponse{}
	for _, broker := range brokers {
		for _, tp := range partitionsIn(hosted[broker]) {
			p, err := results[broker].partitions[tp], cmp.Or(results[broker].err, outcome.ErrNoResponse)
			if p != nil {
				err = cli.Refusal(p.ErrorCode, nil)
			}
			if err == nil {
				out[tp] = append(out[tp], replicaResponse{broker, p.HighWatermark, p.RecordBatches})
			} else if !v.unread[brokerReplica{tp, broker}] {
				v.complain("partition %s: replica %d is not compared from offset %d on: %s", tp, broker, hosted[broker][tp], message(err))
			}
			v.unread[brokerReplica{tp, broker}] = err != nil
		}
	}
	return out
}

func (v *verifier) offsetsByBroker() map[int32]map[cli.TopicPartition]int64 {
	out := map[int32]map[cli.TopicPartition]int64{}
	for tp, offset := range v.fetch.Offsets {
		for _, broker := range v.fetch.Topics[tp.Topic].Partitions[tp.Partition].Replicas {
			if out[broker] == nil {
				out[broker] = map[cli.TopicPartition]int64{}
			}
			out[broker][tp] = offset
		}
	}
	return out
}

// compare goes through the batches that all replicas have sent. It returns false if they
// cannot be read in step any further.
func (v *verifier) compare(tp cli.TopicPartition, replicas []replicaResponse) bool {
	for batches := make([]protocol.Batch, len(replicas)); ; {
		for i, r := range replicas {
			var err error
			if batches[i], replicas[i].batches, err = protocol.NextBatch(r.batches); protocol.IsBatchShort(err) {
				return true
			} else if err != nil {
				v.say("partition %s: replica %d is damaged at offset %d: %v", tp, r.broker, v.fetch.Offsets[tp], err)
				return false
			}
		}
		// Checksums are computed, because a flipped bit leaves the stored ones equal.
		first, last, sum := replicas[0].broker, batches[0].LastOffset(), batches[0].ComputeCRC()
		for i := 1; i < len(batches); i++ {
			if batches[i].LastOffset() != last {
				v.say("partition %s: replica %d's offset %d doesn't match replica %d's offset %d", tp, first, last, replicas[i].broker, batches[i].LastOffset())
				return false
			}
			if other := batches[i].ComputeCRC(); other != sum {
				v.incomplete.Store(true)
				v.say("partition %s has unmatched checksum at offset %d; replica %d's checksum %d; replica %d's checksum %d", tp, last, first, sum, replicas[i].broker, other)
			}
		}
		v.fetch.Offsets[tp] = last + 1
	}
}

func (v *verifier) reportLag(responses map[cli.TopicPartition][]replicaResponse) {
	byWatermark := func(a, b replicaResponse) int { return cmp.Compare(a.watermark, b.watermark) }
	lag := func(tp cli.TopicPartition) int64 {
		return slices.MaxFunc(responses[tp], byWatermark).watermark - slices.MinFunc(responses[tp], byWatermark).watermark
	}
	worst := slices.MaxFunc(partitionsIn(responses), func(a, b cli.TopicPartition) int { return cmp.Compare(lag(a), lag(b)) })
	v.say("max lag is %d for partition %s at offset %d among %d partitions", lag(worst), worst, v.fetch.Offsets[worst], len(responses))
}

package short

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/admin/recordjson"
	"github.com/gregor-broker/gregor/cli"
)

func newCopy(f *flags) *cobra.Command {
	c := &copying{reading: reading{flags: f, holdsPartitions: true}, lost: map[int32][]lostRecord{}, passed: map[int32]int64{}}
	c.sink = c
	var headers []string
	cmd := &cobra.Command{
		Use:   "copy TOPIC TARGET-TOPIC",
		Short: "Copy records to another topic or cluster, with their schemas",
		Example: `  gregor copy orders orders-v2
  gregor copy orders orders --cluster dev --target-cluster staging
  gregor copy orders sample --from 2h --key ada --append
  gregor copy orders.dead orders -g replay --new-timestamps --rate 100   # safe to repeat`,
		Args: cobra.ExactArgs(2),
		RunE: func(cmd *cobra.Command, topics []string) (err error) {
			c.source.topic, c.target.topic = topics[0], topics[1]
			if c.headers, err = parseHeaders(headers); err != nil {
				return err
			}
			if err := c.prepare(cmd); err != nil {
				return err
			}
			return c.run(cmd.Context())
		},
	}
	c.addFlags(cmd, "copy")
	c.source.registry = addRegistryFlag(f, cmd)
	c.target.addTargetFlags(cmd)
	c.schemas.addFlags(cmd)
	c.placement.addFlags(cmd)
	cmd.Flags().BoolVar(&c.appends, "append", false, "copy also if the target has records, or with a new -g group these records")
	cmd.Flags().Float64Var(&c.pace.rate, "rate", 0, "copy at most this many records a second")
	cmd.Flags().BoolVar(&c.newTimestamps, "new-timestamps", false, "give each record the time of the copy")
	cmd.Flags().StringArrayVarP(&headers, "header", "H", nil, "add a header to all records, as key=value; may be repeated")
	cmd.Flags().StringArrayVar(&c.dropped, "drop-header", nil, "remove the headers with this key; may be repeated")
	cmd.Flags().StringVarP(&c.compression, "compression", "z", "", "none, gzip, snappy, lz4 or zstd; by default that of the source")
	cmd.Flags().StringSliceVar((*[]string)(&c.allowed), "allow", nil, "copy what the command would reject: "+strings.Join(copyDoubts, ", "))
	return cmd
}

// copying is the sink of copy. It prepares each record as the flags say, and passes it to a delivery.
type copying struct {
	reading
	source, target copyEnd
	schemas        copiedSchemas
	placement      placement
	pace           pace
	// waitingGiven says that the user has decided about the records that wait for their delay.
	waitingGiven, newTimestamps bool
	headers                     []recordjson.Header
	dropped                     []string
	compression                 string
	allowed                     allowed
	appends                     bool

	// delivery is opened by the first record.
	delivery delivery
	// lost has the records of each source partition that the target has not taken. The delivery writes it until it is flushed.
	lost map[int32][]lostRecord
	// passed has the offset after the last record of each source partition that was sent or left out.
	passed map[int32]int64
	// lossesAreFinal says that the delivery was flushed after its failure.
	lossesAreFinal bool
	// isPlain says that the delivery does not compress only because no record was compressed yet.
	isPlain bool
	began   time.Time
	// retention is the age from which a record would not last in the target, or 0.
	retention time.Duration
	// record is reused.
	record recordjson.Record
}

// prepare checks the options, and reads the properties of both ends.
func (c *copying) prepare(cmd *cobra.Command) (err error) {
	switch {
	case cmd.Flags().Changed("rate") && !(c.pace.rate >= 0.001):
		return errors.New("--rate is a number of records a second, from 0.001 on")
	case c.output == "json":
		return errors.New("copy prints no records, so it has no -o json")
	}
	c.waitingGiven = cmd.Flags().Changed("waiting")
	if c.pace.rate > 0 { // a group commits, and the copy notices a failure, about once a second
		c.largestPoll = int(min(c.pace.rate, 10_000)) + 1
	}
	c.source.flags = c.flags
	if c.source.props, err = c.properties(); err != nil {
		return err
	}
	if err := c.target.chooseTarget(cmd, &c.source); err != nil {
		return fmt.Errorf("the target: %w", err)
	}
	// A client file is often an application's. With its values, a copy could skip, repeat or reorder records, or revive aborted ones.
	maps.Copy(c.source.props, cli.Properties{"isolation.level": "read_committed", "auto.offset.reset": "earliest", "enable.auto.commit": "true"})
	c.source.props["auto.commit.interval.ms"] = "1000" // what a killed copy repeats
	maps.Copy(c.target.props, cli.Properties{"acks": "all", "enable.idempotence": "true", "transactional.id": ""})
	if err := c.chooseGroup(c.source.props, c.group, c.noGroup); err != nil {
		return err
	}
	if c.group = c.source.props["group.id"]; c.group != "" {
		if err := c.prepareMember(c.source.props); err != nil {
			return err
		}
	}
	c.target.props["compression.type"] = cmp.Or(c.compression, c.target.props["compression.type"])
	_, err = c.target.props.ProducerOptions()
	return cmp.Or(
		err, c.allowed.checkAmong(copyDoubts),
		c.schemas.prepare(cmd.Context(), &c.source, &c.target),
		c.placement.prepare(&c.source, &c.target),
		c.prepareSearch(cmd, false, c.group, c.schemas.keyDecoder(c.keyFormat)),
	)
}

func (c *copying) run(ctx context.Context) error {
	c.began = time.Now()
	starts, ends, err := c.plan(ctx)
	if err != nil {
		return err
	}
	c.delivery.topic, c.delivery.noteLoss = c.target.topic, c.noteLoss
	stopProgress := c.progress.show(c.session.Err, "read")
	open := maps.Clone(ends)
	err = c.readSource(ctx, starts, open)
	if errors.Is(err, errNotDelivered) {
		err = nil // the delivery has the cause
	}
	err = cmp.Or(c.delivery.close(ctx), err)
	stopProgress()
	if err == nil && c.search != nil && !c.search.found && !c.follow && !c.allowed.has(unknownKeys) {
		err = errors.New(c.search.describeAbsence("give --key-format long, int or hex"))
	}
	if c.delivery.producer == nil {
		fmt.Fprintf(c.session.Err, "0 records written to %s\n", c.target.topic)
		return err
	}
	if err = c.delivery.summarize(c.session.Err, err); err != nil {
		c.tellPositions(ctx, starts, ends, open)
	}
	if err != nil && c.group != "" && c.lossesAreFinal {
		return c.adviseSkip(err)
	}
	return err
}

func (c *copying) readSource(ctx context.Context, starts, ends map[cli.TopicPartition]int64) (err error) {
	var watchers sync.WaitGroup
	defer watchers.Wait()
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	if c.follow {
		watchers.Go(func() { c.source.watchPartitions(ctx, stop) })
		watchers.Go(func() { c.target.watchPartitions(ctx, stop) })
	}
	switch {
	case c.group == "":
		err = c.between(ctx, maps.Clone(c.source.props), starts, ends)
	case c.follow:
		err = c.inGroup(ctx, c.source.props, []string{c.source.topic}, nil)
	default: // also without new records, because Apache Kafka expires the offsets of a group that nobody joins
		err = c.inGroup(ctx, c.source.props, []string{c.source.topic}, ends)
	}
	if cause := context.Cause(ctx); errors.Is(cause, errGrown) {
		return cause
	}
	return err
}

var errNotDelivered = errors.New("the target has not taken a record")

func (c *copying) take(ctx context.Context, from *kgo.Record) error {
	if err := c.pace.wait(ctx); err != nil {
		return err
	}
	if c.delivery.hasFailed() {
		return errNotDelivered
	}
	if c.delivery.producer == nil || c.isPlain && from.Attrs.CompressionType() != 0 {
		if err := c.openDelivery(ctx, from); err != nil {
			return fmt.Errorf("the target: %w", err)
		}
	}
	where := origin{line: int(from.Offset), partition: from.Partition}
	r, err := c.convert(ctx, from)
	if err == nil {
		err = c.delivery.send(ctx, r, where)
	}
	if err != nil {
		return c.locate(where, err)
	}
	c.progress.add(from)
	return nil
}

func (c *copying) locate(at origin, err error) error {
	return fmt.Errorf("offset %d of %s-%d: %w", at.line, c.source.topic, at.partition, err)
}

// openDelivery compresses as the source does, so that the copy takes about the same space. librdkafka leaves a batch plain if compression
// gains nothing, so the first compressed record replaces a plain delivery.
func (c *copying) openDelivery(ctx context.Context, first *kgo.Record) error {
	if err := c.delivery.flush(ctx); err != nil {
		return err
	}
	if c.delivery.hasFailed() {
		return errNotDelivered
	}
	props, codecs := maps.Clone(c.target.props), map[uint8]string{1: "gzip", 2: "snappy", 3: "lz4", 4: "zstd"}
	props["compression.type"] = cmp.Or(props["compression.type"], codecs[first.Attrs.CompressionType()])
	c.isPlain = props["compression.type"] == ""
	props["linger.ms"] = cmp.Or(props["linger.ms"], "50")
	props["max.request.size"] = cmp.Or(props["max.request.size"], strconv.Itoa(largestCopiedRecord))
	if c.given("timeout") { // otherwise records outlast the restart of a broker
		props["delivery.timeout.ms"] = strconv.FormatInt(c.timeout.Milliseconds(), 10)
	}
	previous := c.delivery.producer
	err := c.delivery.open(ctx, c.target.flags, props, true)
	if err != nil {
		c.delivery.producer = previous
	} else if previous != nil {
		previous.Close()
	}
	return err
}

// largestCopiedRecord leaves the usual limit to the target's max.message.bytes, which counts after compression.
const largestCopiedRecord = 16 << 20

// convert returns the record for the target.
func (c *copying) convert(ctx context.Context, from *kgo.Record) (*kgo.Record, error) {
	c.record = fromKafka(from)
	r := &c.record
	if c.newTimestamps {
		r.Time = time.Time{}
	}
	if err := c.check(r); err != nil {
		return nil, err
	}
	if c.search != nil {
		detach(r)
	}
	if err := c.schemas.translate(ctx, r); err != nil {
		return nil, err
	}
	r.Headers = append(slices.DeleteFunc(r.Headers, func(h recordjson.Header) bool { return slices.Contains(c.dropped, h.Key) }), c.headers...)
	var err error
	r.Partition, err = c.placement.of(ctx, from, r.Key.Bytes)
	return toKafka(r), err
}

// detach lets a rare record wait for the target without the whole response that it came in.
func detach(r *recordjson.Record) {
	r.Key.Bytes, r.Value.Bytes = slices.Clone(r.Key.Bytes), slices.Clone(r.Value.Bytes)
	for i, h := range r.Headers {
		r.Headers[i] = recordjson.Header{Key: strings.Clone(h.Key), Value: slices.Clone(h.Value)}
	}
}

// flush lets a group commit each partition up to the first record that the target has not acknowledged.
func (c *copying) flush(ctx context.Context, records []*kgo.Record) ([]*kgo.Record, error) {
	for i, r := range records {
		if i+1 == len(records) || records[i+1].Partition != r.Partition {
			c.passed[r.Partition] = r.Offset + 1
		}
	}
	if c.group == "" && !c.follow {
		return nil, nil // the next poll overlaps with the writes
	}
	if err := c.delivery.flush(ctx); err != nil {
		return nil, err
	}
	if c.delivery.hasFailed() {
		if err := c.resendValid(ctx); err != nil {
			return nil, err
		}
		c.lossesAreFinal = true
		losses := c.firstLosses()
		return slices.DeleteFunc(records, func(r *kgo.Record) bool {
			first, ok := losses[r.Partition]
			return ok && r.Offset >= first.offset
		}), errNotDelivered
	}
	return records, nil
}

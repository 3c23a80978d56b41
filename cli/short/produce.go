package short

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/spf13/cobra"

	"github.com/gregor-broker/gregor/admin/recordjson"
	"github.com/gregor-broker/gregor/admin/records"
	"github.com/gregor-broker/gregor/cli"
	"github.com/gregor-broker/gregor/cli/internal/schemas"
	"github.com/gregor-broker/gregor/internal/text"
)

func newProduce(f *flags) *cobra.Command {
	p := &producer{flags: f, order: orderCheck{}}
	var compression, partitioner string
	var headers []string
	cmd := &cobra.Command{
		Use:   "produce TOPIC [VALUE...]",
		Short: "Produce records from the arguments, or from standard input",
		Example: `  gregor produce orders 'one coffee' 'two teas'
  gregor produce orders -k : < orders.txt             # lines are KEY:VALUE
  gregor produce orders --with-key ada 'one coffee'
  gregor produce orders --key-field id < values.jsonl
  gregor produce customers --tombstone ada bob        # in each partition that has the key
  gregor produce orders --input json < orders.jsonl   # what consume -o json prints
  gregor produce payments --encode '{"total":12.5}'   # with the schema of payments-value
  gregor produce payments --input json --copy-schemas-from dev < payments.jsonl`,
		Args: cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			p.topic = args[0]
			if err := cmp.Or(p.keys.parse(cmd), p.checkFlags(), p.allowed.check(), p.parseHeaders(headers)); err != nil {
				return err
			}
			props, err := f.properties()
			if err != nil {
				return err
			}
			props["compression.type"] = cmp.Or(compression, props["compression.type"])
			props["partitioner"] = cmp.Or(partitioner, props["partitioner"])
			if err := p.placement.prepare(props); err != nil {
				return err
			}
			if p.readsRecords() { // an import gains more from full batches than from a low latency
				props["linger.ms"] = cmp.Or(props["linger.ms"], "50")
			}
			if f.given("timeout") { // otherwise records outlast the restart of a broker
				props["delivery.timeout.ms"] = strconv.FormatInt(f.timeout.Milliseconds(), 10)
			}
			if p.serializer, err = p.openSerializer(cmd.Context(), props); err != nil {
				return err
			}
			return p.run(cmd.Context(), props, args[1:], cmd.OutOrStdout())
		},
	}
	p.keys.addTo(cmd)
	cmd.Flags().StringArrayVarP(&headers, "header", "H", nil, "a header of all records, as key=value; may be repeated")
	cmd.Flags().Int32VarP(&p.partition, "partition", "p", -1, "the partition; -1 lets the key decide")
	cmd.Flags().StringVar(&partitioner, "partitioner", "", "hash the keys with this partitioner, and not as the topic's records show: "+records.PartitionerNames)
	cmd.Flags().StringVarP(&compression, "compression", "z", "", "gzip, snappy, lz4 or zstd")
	cmd.Flags().StringVarP(&p.format, "input", "i", "lines", "lines for values, or json for whole records as consume -o json prints them")
	cmd.Flags().BoolVar(&p.keepPartitions, "keep-partitions", false, "with --input json, write each record to the partition that it names")
	cmd.Flags().BoolVar(&p.includeAborted, "include-aborted", false, "with --input json, also write records that were aborted, or may have been")
	cmd.Flags().StringSliceVar((*[]string)(&p.allowed), "allow", nil, "write records that the command would reject: "+strings.Join(doubts, ", "))
	cmd.Flags().BoolVar(&p.dryRun, "dry-run", false, "read and encode the input, but write nothing")
	p.schemas = addSchemaFlags(f, cmd)
	p.schemas.addEncodingFlags(cmd)
	return cmd
}

// producer takes records from an input, prepares them as the flags say, and passes them to a delivery.
type producer struct {
	*flags
	topic, format                          string
	partition                              int32
	keepPartitions, includeAborted, dryRun bool
	headers                                []recordjson.Header
	schemas                                *schemaFlags
	keys                                   keyFlags
	serializer                             *serializer
	placement                              keyPlacement
	allowed                                allowed

	order orderCheck
	// tombstones is nil unless the command has to find the partitions of keys.
	tombstones *tombstones
	// aborted counts the skipped records. After an interrupt, the summary reads it while the input may still be read.
	aborted atomic.Int64
}

func (p *producer) readsRecords() bool { return p.format == "json" }

func (p *producer) checkFlags() error {
	switch {
	case p.format != "lines" && !p.readsRecords():
		return fmt.Errorf("--input %s: the format is lines or json; to read a file, add < FILE", p.format)
	case p.readsRecords() && p.keys.makesKeys():
		return errors.New("-k, --with-key, --key-field and --tombstone do not go with --input json, whose records have the field key")
	case !p.readsRecords() && (p.keepPartitions || p.includeAborted):
		return errors.New("--keep-partitions and --include-aborted need --input json")
	case p.schemas.copyFrom == "" && p.owner.Flags().Changed("copy-schemas-from"):
		return errors.New("--copy-schemas-from is empty; name a cluster or a registry, or leave the option out")
	case p.schemas.copyFrom != "" && !p.readsRecords():
		return errors.New("--copy-schemas-from needs --input json")
	case p.keepPartitions && p.partition >= 0:
		return errors.New("choose either -p or --keep-partitions")
	}
	return nil
}

func (p *producer) parseHeaders(pairs []string) (err error) {
	p.headers, err = parseHeaders(pairs)
	return err
}

func parseHeaders(pairs []string) (headers []recordjson.Header, _ error) {
	for _, pair := range pairs {
		key, value, ok := strings.Cut(pair, "=")
		if !ok {
			return nil, fmt.Errorf("-H %s is not of the form key=value", pair)
		}
		headers = append(headers, recordjson.Header{Key: key, Value: []byte(value)})
	}
	return headers, nil
}

func (p *producer) run(ctx context.Context, props cli.Properties, values []string, out io.Writer) error {
	limit, err := props.MaxRequestSize()
	if err != nil {
		return err
	}
	to := &delivery{topic: p.topic, namesLines: p.readsRecords()}
	if p.output == "json" {
		to.echo = out
	}
	lingers := p.keys.areInInput() && props["linger.ms"]+props["delivery.timeout.ms"] == "" // a short timeout has no time to spare
	if lingers {
		props["linger.ms"] = busyLingerMs
	}
	if p.keys.tombstone && p.partition < 0 {
		p.tombstones, err = p.newTombstones()
	} else {
		err = p.openDelivery(ctx, props, to)
	}
	if err != nil {
		return err
	}
	defer func() {
		if to.producer != nil {
			to.producer.Close()
		}
	}()
	typed, stopProgress := len(values) == 0 && p.session.Interactive(), func() {}
	if typed {
		p.prompt()
	} else if p.tombstones == nil && (to.echo == nil || isFile(out)) {
		stopProgress = to.progress.show(p.session.Err, to.verb())
	}
	stdin := p.session.In
	if lingers && to.producer != nil {
		stdin = &flushingReader{from: stdin, flush: to.producer.Hurry}
	}
	err = cli.Until(ctx, func() error { return p.sendAll(ctx, p.openInput(values, stdin, int(limit)), to) })
	if err = withFileHint(err, values); err == nil && p.tombstones != nil {
		err = p.sendTombstones(ctx, props, to)
	}
	if ctx.Err() != nil {
		if err = errors.New("interrupted before the end of the input"); typed && p.tombstones == nil {
			err = nil // that is how one ends it
		}
	}
	// What was read before an error is written all the same.
	err = cmp.Or(to.flush(ctx), err)
	stopProgress()
	if skipped := p.aborted.Load(); skipped > 0 {
		fmt.Fprintf(p.session.Err, "%s of aborted transactions skipped; --include-aborted writes such records\n", text.Count(skipped, "record"))
	}
	if moved := p.placement.moved.Load(); moved > 0 {
		fmt.Fprintf(p.session.Err, "warning: %s with a key went to another partition than the input names; --keep-partitions keeps the partitions\n",
			text.Count(moved, "record"))
	}
	if to.producer == nil && !p.dryRun { // the search for keys has failed or had none, which a delivery would take for a dry run
		fmt.Fprintf(p.session.Err, "0 records written to %s\n", p.topic)
		return to.summarize(io.Discard, err)
	}
	return to.summarize(p.session.Err, err)
}

func (p *producer) openDelivery(ctx context.Context, props cli.Properties, to *delivery) error {
	if p.dryRun {
		return nil
	}
	if !props.NamesPartitioner() {
		to.hash = p.placement.partitioner.Load
	}
	return to.open(ctx, p.flags, props, p.partition >= 0 || p.keepPartitions || p.keys.tombstone)
}

func (p *producer) prompt() {
	if p.keys.tombstone {
		fmt.Fprintf(p.session.Err, "Each line is a key to delete from %s. Ctrl-D ends.\n", p.topic)
		return
	}
	fmt.Fprintf(p.session.Err, "Each line becomes a record of %s. Ctrl-D ends.\n", p.topic)
	if encoder := p.serializer.encoders[schemas.Value]; encoder != nil {
		fmt.Fprintf(p.session.Err, "A value of %s looks like this: %s\n", encoder.Name, encoder.Example())
	}
}

func (p *producer) sendAll(ctx context.Context, in input, to *delivery) error {
	var r recordjson.Record
	// A copy stops at the first rejected record. Lines are independent of each other, as in Kafka's console producer.
	for ctx.Err() == nil && !(p.readsRecords() && to.hasFailed()) {
		var err error
		r, err = in.Next()
		switch _, long := errors.AsType[*cli.LongLineError](err); {
		case errors.Is(err, io.EOF):
			return nil
		case long:
			to.fail(err)
		case errors.Is(err, recordjson.ErrTooLong):
			return fmt.Errorf("%w; -X max.request.size raises the limit", err)
		case err != nil:
			return err
		case r.Transaction == recordjson.Aborted && !p.includeAborted:
			p.aborted.Add(1)
		default:
			if err := p.send(ctx, to, &r, in); err != nil {
				return atLine(in.Line(), err)
			}
		}
	}
	return ctx.Err()
}

func (p *producer) send(ctx context.Context, to *delivery, r *recordjson.Record, in input) error {
	from := originOfLatest(in)
	if err := p.keys.apply(r); err != nil {
		return err
	}
	if p.tombstones != nil {
		return p.addTombstone(ctx, r, from.line)
	}
	named, key := r.Partition, r.Key.Bytes
	if err := p.prepare(ctx, r); err != nil {
		return err
	}
	if r.Key.Bytes != nil && r.Partition < 0 && !p.placement.isChosen {
		if err := p.choosePartitioner(ctx, to, importedKeys(key, named, in)); err != nil {
			return err
		}
	}
	if hasNewID := key != nil && !bytes.Equal(key, r.Key.Bytes); hasNewID || !p.readsRecords() {
		named = -1 // no partition has this key yet, or the input names none
	}
	if err := cmp.Or(p.checkKey(r.Key.Bytes), p.checkAge(ctx, to, r.Time), p.checkPartition(ctx, to, r, named)); err != nil {
		return err
	}
	return to.send(ctx, toKafka(r), from)
}

// The client counts time in nanoseconds, which limits the years of timestamps.
const firstYear, lastYear = 1678, 2261

// prepare checks a record, and applies the flags to it.
func (p *producer) prepare(ctx context.Context, r *recordjson.Record) error {
	switch year := r.Time.Year(); {
	case r.Transaction == recordjson.Unknown && !p.includeAborted:
		return errors.New("transaction: the record may have been aborted; export it with gregor consume and isolation.level=read_committed, or add --include-aborted")
	case p.keepPartitions && r.Partition < 0:
		return errors.New("partition: the field is missing, and --keep-partitions needs it")
	case !r.Time.IsZero() && (year < firstYear || year > lastYear):
		return fmt.Errorf("time: the year %d is not between %d and %d; a number counts milliseconds", year, firstYear, lastYear)
	case p.readsRecords():
		if err := p.checkExport(r); err != nil {
			return err
		}
	}
	if !p.keepPartitions {
		r.Partition = p.partition
	}
	for _, part := range []schemas.Part{schemas.Key, schemas.Value} {
		if err := p.serializer.serialize(ctx, r, part); err != nil {
			return fmt.Errorf("%s: %w", part, err)
		}
	}
	r.Headers = append(r.Headers, p.headers...)
	return nil
}

package short

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/cmd/cli"
	"github.com/gregor-broker/gregor/internal/delayed"
)

func newConsume(f *flags) *cobra.Command {
	c := &consumer{flags: f}
	var group, key, keyFormat string
	var latest, noGroup bool
	cmd := &cobra.Command{
		Use:   "consume TOPIC...",
		Short: "Print the records of topics; with -f, keep waiting for new records",
		Example: `  gregor consume orders                  # all existing records
  gregor consume orders --from -10 -f    # the last ten of each partition, then new ones
  gregor consume orders -p 0 --from 2h --to 1h
  gregor consume orders --key ada        # the records of one key; --latest for the last one
  gregor consume orders -g clerks -f     # in a consumer group, which commits its offsets
  gregor consume orders -o json | jq .value
  gregor consume orders --format '{{.Offset}} {{.Header "trace"}} {{.Field "total"}}'
  gregor consume payments --decode       # Avro, Protobuf or JSON Schema as JSON`,
		Args: cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, topics []string) error {
			props, err := f.properties()
			if err != nil {
				return err
			}
			props["isolation.level"] = cmp.Or(props["isolation.level"], "read_committed")
			if err := f.chooseGroup(props, group, noGroup); err != nil {
				return err
			}
			if err := c.prepareSearch(cmd, key, keyFormat, latest, props["group.id"]); err != nil {
				return err
			}
			c.needsAll = (f.output == "json" || c.search != nil) && !c.follow && !cmd.Flags().Changed("waiting")
			if err := c.preparePrinter(cmd, props); err != nil {
				return err
			}
			defer c.printer.summarize()
			if c.showProgress || !cmd.Flags().Changed("progress") && isFile(cmd.OutOrStdout()) {
				defer c.progress.show(f.session.Err, "read")()
			}
			if props["group.id"] != "" {
				return c.asMember(cmd.Context(), props, topics)
			}
			return c.alone(cmd.Context(), props, topics)
		},
	}
	cmd.Flags().StringVar(&c.from, "from", "", "where to begin: "+places)
	cmd.Flags().StringVar(&c.to, "to", "", "stop before this offset or time, in any form of --from")
	cmd.Flags().Int32SliceVarP(&c.only, "partition", "p", nil, "read only these partitions, such as 0 or 0,3")
	cmd.Flags().Lookup("partition").DefValue = "" // the help would show []
	cmd.Flags().BoolVarP(&c.follow, "follow", "f", false, "wait for new records")
	cmd.Flags().Int64VarP(&c.most, "count", "n", -1, "exit after this many records")
	cmd.Flags().BoolVarP(&c.printer.keys, "keys", "k", false, "print keys, too, before a tab")
	cmd.Flags().StringVar(&key, "key", "", "print only the records with this key; with --decode, a key with a schema is given as JSON")
	cmd.Flags().StringVar(&keyFormat, "key-format", "text", "how --key is stored: text, long or int as by Kafka's serializers, or hex for any bytes")
	cmd.Flags().BoolVar(&latest, "latest", false, "with --key, print only the latest record of each topic")
	cmd.Flags().StringVarP(&group, "group", "g", "", "join this consumer group; --from start or end says where a new group begins")
	cmd.Flags().BoolVar(&noGroup, "no-group", false, "ignore the group.id of the client file")
	cmd.Flags().StringVar(&c.format, "format", "", formatHelp)
	cmd.MarkFlagsMutuallyExclusive("group", "no-group")
	cmd.Flags().BoolVarP(&c.decode, "decode", "d", false, "print keys and values that have a schema as JSON; the default on a terminal and with --registry")
	cmd.Flags().BoolVar(&c.showProgress, "progress", false, "show progress on the terminal; the default if the output is a file")
	cmd.Flags().BoolVar(&c.withWaiting, "waiting", false, "in a topic with a delay, also print the records that are not due yet")
	c.schemas = addSchemaFlags(f, cmd)
	return cmd
}

type consumer struct {
	*flags
	from, to, format             string
	only                         []int32
	most                         int64
	follow, decode, showProgress bool
	// withWaiting includes the records that wait for their delay. needsAll says that these must not be left out by default.
	withWaiting, needsAll bool
	schemas               *schemaFlags

	// search is nil without --key.
	search   *keySearch
	printer  printer
	progress recordProgress
	// client is that of the reader.
	client *kgo.Client
	// joining ends when the group has said which partitions are this member's. It is nil without a group.
	joining context.Context
}

// preparePrinter decodes by default only for a person: scripts rely on getting the bytes.
func (c *consumer) preparePrinter(cmd *cobra.Command, props cli.Properties) (err error) {
	p, out := &c.printer, cmd.OutOrStdout()
	p.target, p.out, p.warnings = out, bufio.NewWriterSize(out, 64<<10), c.session.Err
	p.json, p.uncommitted = c.output == "json", props["isolation.level"] != "read_committed"
	if cmd.Flags().Changed("format") {
		if p.json || p.keys {
			return errors.New("--format does not go with -o json or -k")
		}
		if p.format, err = parseFormat(c.format); err != nil {
			return err
		}
	}
	if !cmd.Flags().Changed("decode") {
		c.decode = c.schemas.registry.address != ""
		p.optional = !c.decode && !p.json && len(c.schemas.protoFiles) == 0 && isTerminal(out)
	}
	if p.decoder, err = c.schemas.decoder(cmd.Context(), c.decode || p.optional); p.decoder != nil {
		p.decoder.Undecoded = p.warnUndecoded
	}
	return err
}

func (c *consumer) dial(ctx context.Context, props cli.Properties) func(...kgo.Opt) (*kgo.Client, error) {
	return func(opts ...kgo.Opt) (_ *kgo.Client, err error) {
		c.client, err = c.connect(ctx, props, append(opts, fetchSizeOptions(props)...)...)
		return c.client, err
	}
}

// alone reads the selected partitions, at most up to where they end now unless it follows.
func (c *consumer) alone(ctx context.Context, props cli.Properties, topics []string) error {
	if c.follow && c.to != "" {
		return errors.New("choose either -f or --to; with -f, -n limits the records")
	}
	selected, err := parseSelection(c.only, c.from, c.to, time.Now())
	if err != nil {
		return err
	}
	if selected.onlyDue = !c.withWaiting; c.withWaiting {
		props["client.id"] = delayed.ReadingWaiting(props["client.id"])
	}
	selected.from.warnIfTimestamp(c.session.Err, "--from")
	selected.to.warnIfTimestamp(c.session.Err, "--to")
	client, err := c.connect(ctx, props)
	if err != nil {
		return err
	}
	admin, end := cli.NewAdmin(client), int64(cli.LastStable)
	if props["isolation.level"] != "read_committed" {
		end = cli.Latest
	}
	starts, ends, err := c.findOffsets(ctx, admin, selected, topics, end)
	client.Close()
	if err != nil {
		return cli.Refused(err)
	}
	if waiting := describeWaiting(admin, maps.Keys(ends)); waiting != "" && c.needsAll { // an export or a search must not look complete
		return fmt.Errorf("%s; add --waiting to include them, or --waiting=false to leave them out", waiting)
	} else if waiting != "" && selected.onlyDue {
		fmt.Fprintf(c.session.Err, "%s; --waiting prints them too\n", waiting)
	}
	unread := admin.Incomplete()
	if unread != nil && c.follow {
		fmt.Fprintf(c.session.Err, "warning: reading only the other partitions, because %v\n", unread)
	}
	err = c.between(ctx, props, starts, ends)
	if err == nil && c.search != nil {
		err = c.search.finish(ctx, &c.printer)
	}
	return errors.Join(err, unread)
}

func (c *consumer) between(ctx context.Context, props cli.Properties, starts, ends map[cli.TopicPartition]int64) error {
	// If retention overtakes the reader, it goes on with the records that are left.
	props["auto.offset.reset"] = cmp.Or(props["auto.offset.reset"], "earliest")
	assigned := map[string]map[int32]kgo.Offset{}
	for tp, at := range starts {
		if !c.follow && at >= ends[tp] {
			delete(ends, tp)
			continue
		}
		if !c.follow && c.most < 0 {
			c.progress.expected.Add(ends[tp] - at)
		}
		if assigned[tp.Topic] == nil {
			assigned[tp.Topic] = map[int32]kgo.Offset{}
		}
		assigned[tp.Topic][tp.Partition] = kgo.NewOffset().At(at)
	}
	if len(assigned) == 0 {
		return nil
	}
	// Markers of transactions are at the end of a partition, too: they have to be seen.
	r, err := cli.NewReader(props, c.dial(ctx, props), c.only, kgo.ConsumePartitions(assigned), kgo.KeepControlRecords())
	if err != nil {
		return err
	}
	defer r.Close()
	r.BeginsAt(starts)
	if c.follow {
		ends = nil
	}
	return c.read(ctx, r, ends)
}

// partitions are those of the topics, all of which have to exist.
func partitions(ctx context.Context, admin *cli.Admin, topics []string) (all []cli.TopicPartition, _ error) {
	found, err := admin.ListTopicsWithInternal(ctx, topics...)
	if err != nil {
		return nil, err
	}
	for _, t := range found.Sorted() {
		if t.Err != nil {
			return nil, of(t.Topic, t.Err)
		}
		for id := range t.Partitions {
			all = append(all, cli.TopicPartition{Topic: t.Topic, Partition: id})
		}
	}
	return all, nil
}

// silence is how long nothing may come before a reader that does not follow ends.
const silence = 3 * time.Second

// read prints records until there are enough, or until all partitions are at their ends.
func (c *consumer) read(ctx context.Context, r *cli.Reader, ends map[cli.TopicPartition]int64) error {
	last := time.Now() // when records came last, or the member its partitions
	for c.most != 0 && (ends == nil || len(ends) > 0) {
		joining := c.joining != nil && c.joining.Err() == nil
		waiting, cancel := c.pollContext(ctx, joining)
		records, err := r.Poll(waiting, c.pollSize())
		over := done(waiting)
		cancel()
		if err != nil {
			return errors.Join(c.deliver(ctx, r, records, ends), unread(err))
		}
		switch {
		case len(records) > 0 || joining && c.joining.Err() != nil:
			last = time.Now()
		case ctx.Err() != nil && c.follow:
			return nil
		case ctx.Err() != nil:
			return errors.New("interrupted before the end of the records")
		case joining && over:
			return fmt.Errorf("the group gave this member no partitions within %v (--timeout)", c.timeout)
		case over:
			asking, cancel := context.WithTimeout(ctx, c.timeout)
			silent := r.Undrained(asking, last, c.expected(r, ends))
			cancel()
			if len(silent) == 0 {
				return nil // they have nothing more
			}
			if time.Since(last) >= c.timeout {
				return fmt.Errorf("nothing came from %s within %v (--timeout): there may be more", cli.Names(silent), c.timeout)
			}
		}
		if err := c.deliver(ctx, r, records, ends); err != nil {
			return err
		}
		if len(records) > 0 {
			last = time.Now() // a slow reader of the output is no slow broker
		}
	}
	return nil
}

// deliver prints records, and then lets them count as read.
func (c *consumer) deliver(ctx context.Context, r *cli.Reader, records []*kgo.Record, ends map[cli.TopicPartition]int64) error {
	err := c.show(ctx, records, ends)
	if err == nil && c.joining != nil {
		err = c.awaitNextProgram(ctx)
	}
	if err == nil {
		r.MarkRead(records...)
	}
	return err
}

// expected are the partitions of which there may be more.
func (c *consumer) expected(r *cli.Reader, ends map[cli.TopicPartition]int64) []cli.TopicPartition {
	if ends == nil {
		return r.Assigned()
	}
	return slices.SortedFunc(maps.Keys(ends), cli.TopicPartition.Compare)
}

// show prints records, and takes partitions out of ends that are there.
func (c *consumer) show(ctx context.Context, records []*kgo.Record, ends map[cli.TopicPartition]int64) error {
	var tp cli.TopicPartition
	var end int64
	var bounded bool
	for _, r := range records {
		if r.Partition != tp.Partition || r.Topic != tp.Topic { // a partition's records come in a row
			tp = cli.TopicPartition{Topic: r.Topic, Partition: r.Partition}
			end, bounded = ends[tp]
		}
		if !r.Attrs.IsControl() && (ends == nil || bounded && r.Offset < end) {
			if err := c.printSelected(ctx, r); err != nil {
				return cmp.Or(c.printer.out.Flush(), err)
			}
			c.progress.add(r)
			if c.most == 0 {
				break
			}
		}
		if bounded && r.Offset+1 >= end {
			delete(ends, tp)
			bounded = false
			c.client.PauseFetchPartitions(map[string][]int32{r.Topic: {r.Partition}}) // much may follow --to
		}
	}
	return c.printer.out.Flush()
}

func (c *consumer) printSelected(ctx context.Context, r *kgo.Record) error {
	if selected, err := c.search.selects(ctx, &c.printer, r); !selected {
		return err
	}
	c.most--
	return c.printer.print(ctx, r)
}

// pollContext limits how long a poll may take. For a reader in a group, the idle timeout begins when the reader has its
// partitions, because a broker makes the first members of a group wait for others (group.initial.rebalance.delay.ms).
func (c *consumer) pollContext(ctx context.Context, joining bool) (context.Context, context.CancelFunc) {
	switch {
	case c.follow:
		return context.WithCancel(ctx)
	case joining:
		waiting, cancel := context.WithTimeout(ctx, c.timeout)
		context.AfterFunc(c.joining, cancel)
		return waiting, cancel
	default:
		return context.WithTimeout(ctx, silence)
	}
}

// pollSize takes no more records than will be printed, because a consumer group commits what was polled.
func (c *consumer) pollSize() int {
	const usual = 10_000
	if c.most < 0 || c.search != nil {
		return usual
	}
	return int(min(c.most, usual))
}

// unread names the topic that cannot be read.
func unread(err error) error {
	var at *cli.ReadError
	if errors.As(err, &at) && at.Topic != "" {
		return of(at.Topic, at.Err)
	}
	return cli.Refused(err)
}

func done(ctx context.Context) bool {
	select {
	case <-ctx.Done():
		return true
	default:
		return false
	}
}

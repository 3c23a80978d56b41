package short

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/admin/records"
	"github.com/gregor-broker/gregor/cli"
	"github.com/gregor-broker/gregor/internal/delayed"
)

// recordSink is what consume or copy does with the records that it reads.
type recordSink interface {
	// take gets each selected record, in the order of its partition.
	take(ctx context.Context, r *kgo.Record) error
	// flush gets the records of a poll that were taken or left out, and returns those that a group may commit.
	flush(ctx context.Context, records []*kgo.Record) ([]*kgo.Record, error)
}

// reading passes the records that the options of consume or copy select to a sink.
type reading struct {
	*flags
	sink     recordSink
	from, to string
	only     []int32
	most     int64
	follow   bool
	// withWaiting includes the records that wait for their delay.
	withWaiting    bool
	group          string
	noGroup        bool
	key, keyFormat string
	// largestPoll is 0, or limits the records between two calls of flush.
	largestPoll int

	// holdsPartitions delays a rebalance until the records of a poll are flushed, so that the next member repeats none.
	holdsPartitions bool

	// search is nil without --key.
	search *keySearch
	// progress has the records that the sink adds, and those that the search leaves out.
	progress recordProgress
	// client is that of the reader.
	client *kgo.Client
	// joining ends when the group has said which partitions are this member's. It is nil without a group.
	joining context.Context
}

// addFlags takes the verb for what happens to the records.
func (c *reading) addFlags(cmd *cobra.Command, verb string) {
	cmd.Flags().StringVar(&c.from, "from", "", "where to begin: "+places)
	cmd.Flags().StringVar(&c.to, "to", "", "stop before this offset or time, in any form of --from")
	cmd.Flags().Int32SliceVarP(&c.only, "partition", "p", nil, "read only these partitions, such as 0 or 0,3")
	cmd.Flags().Lookup("partition").DefValue = "" // the help would show []
	cmd.Flags().BoolVarP(&c.follow, "follow", "f", false, "wait for new records")
	cmd.Flags().Int64VarP(&c.most, "count", "n", -1, "exit after this many records")
	cmd.Flags().StringVar(&c.key, "key", "", verb+" only the records with this key; a decoded key is given as JSON")
	cmd.Flags().StringVar(&c.keyFormat, "key-format", "text", "how --key is stored: text, long or int as by Kafka's serializers, or hex for any bytes")
	cmd.Flags().StringVarP(&c.group, "group", "g", "", "join this consumer group; --from start or end says where a new group begins")
	cmd.Flags().BoolVar(&c.noGroup, "no-group", false, "ignore the group.id of the client file")
	cmd.MarkFlagsMutuallyExclusive("group", "no-group")
	cmd.Flags().BoolVar(&c.withWaiting, "waiting", false, "in a topic with a delay, also "+verb+" the records that are not due yet")
}

// selection is for a reader without a group.
func (c *reading) selection() (selection, error) {
	if c.follow && c.to != "" {
		return selection{}, errors.New("choose either -f or --to; with -f, -n limits the records")
	}
	selected, err := parseSelection(c.only, c.from, c.to, time.Now())
	selected.onlyDue = !c.withWaiting
	return selected, err
}

func (c *reading) newReader(ctx context.Context, props cli.Properties, opts ...kgo.Opt) (*cli.Reader, error) {
	r, err := cli.NewReader(props, func(opts ...kgo.Opt) (_ *kgo.Client, err error) {
		c.client, err = c.connect(ctx, props, append(opts, fetchSizeOptions(props)...)...)
		return c.client, err
	}, c.only, opts...)
	if err == nil {
		r.ChecksGaps(ctx, c.timeout, func(opts ...kgo.Opt) (*kgo.Client, error) { return c.connect(ctx, props, opts...) })
	}
	return r, err
}

func (c *reading) between(ctx context.Context, props cli.Properties, starts map[cli.TopicPartition]int64, ends records.Ends) error {
	// If retention overtakes the reader, it goes on with the records that are left. A jump to the log's end would feign the end of the read.
	if reset := props["auto.offset.reset"]; reset == "" || !c.follow && reset != "none" {
		props["auto.offset.reset"] = "earliest"
	}
	if c.withWaiting {
		props["client.id"] = delayed.ReadingWaiting(props["client.id"])
	}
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
	r, err := c.newReader(ctx, props, kgo.ConsumePartitions(assigned), kgo.KeepControlRecords())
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

// silence is how long nothing may come before a reader that does not follow asks whether it is at the end.
const silence = 3 * time.Second

// read delivers records until there are enough, or until all partitions are at their ends. Without ends, a member that does not follow
// reads until it has caught up.
func (c *reading) read(ctx context.Context, r *cli.Reader, ends records.Ends) error {
	if !c.follow {
		r.ReadsToAnEnd()
	}
	delivered := time.Now() // a slow reader of the output is no slow broker
	for c.most != 0 && (ends == nil || len(ends) > 0 || c.isJoining()) {
		joining := c.isJoining()
		waiting, cancel := c.pollContext(ctx, joining)
		polled, err := r.Poll(waiting, c.pollSize())
		over := done(waiting)
		cancel()
		if err != nil && ctx.Err() == nil {
			return errors.Join(c.deliver(ctx, r, polled, ends), unread(err))
		}
		switch {
		case len(polled) > 0 || joining && c.joining.Err() != nil:
		case ctx.Err() != nil:
			return c.interrupted()
		case joining && over:
			return fmt.Errorf("the group gave this member no partitions within %v (--timeout)", c.timeout)
		case over:
			if isAtEnd, err := c.explainSilence(ctx, r, ends, delivered); isAtEnd || err != nil {
				return err
			}
		}
		if err := c.deliver(ctx, r, polled, ends); errors.Is(err, context.Canceled) && ctx.Err() != nil {
			return c.interrupted()
		} else if err != nil {
			return err
		}
		if err != nil { // the interrupt has ended the check of a gap, and the client is past the records that Poll has dropped
			return c.interrupted()
		}
		if len(polled) > 0 {
			delivered = time.Now()
		}
	}
	return nil
}

// explainSilence asks the leaders whether the reader is at its ends, and fails if it has not got ahead within --timeout.
func (c *reading) explainSilence(ctx context.Context, r *cli.Reader, ends records.Ends, delivered time.Time) (isAtEnd bool, _ error) {
	lastProgress := func() time.Time { return slices.MaxFunc([]time.Time{delivered, r.Progressed()}, time.Time.Compare) }
	since := lastProgress()
	if time.Since(since) < silence { // the client is passing aborted records
		return false, nil
	}
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	if ends == nil {
		ends = r.CurrentEnds(ctx)
	}
	cause := r.Confirm(ctx, since, c.expected(r, ends), ends)
	open := c.expected(r, ends)
	switch isSettled := !r.IsRebalancing() && lastProgress().Equal(since); {
	case len(open) == 0 && (isSettled || c.joining == nil):
		return true, nil
	case time.Since(lastProgress()) < c.timeout:
		return false, nil
	case len(open) == 0:
		return false, fmt.Errorf("the group is rebalancing, and gave this member no partitions within %v (--timeout)", c.timeout)
	}
	return false, errors.Join(fmt.Errorf("nothing came from %s within %v (--timeout): there may be more", cli.Names(open), c.timeout), cli.Refused(cause))
}

func (c *reading) isJoining() bool { return c.joining != nil && c.joining.Err() == nil }

// interrupted is nil for a reader that follows, because that is how one ends it.
func (c *reading) interrupted() error {
	if c.follow {
		return nil
	}
	return errors.New("interrupted before the end of the records")
}

// deliver passes records to the sink, and then lets those count as read that the sink is done with.
func (c *reading) deliver(ctx context.Context, r *cli.Reader, polled []*kgo.Record, ends records.Ends) error {
	passed, err := c.pass(ctx, polled, ends)
	flushed, unflushed := c.sink.flush(ctx, passed)
	r.MarkRead(flushed...)
	return cmp.Or(unflushed, err)
}

// expected are the partitions of which there may be more.
func (c *reading) expected(r *cli.Reader, ends records.Ends) []cli.TopicPartition {
	if c.joining == nil {
		return slices.SortedFunc(maps.Keys(ends), cli.TopicPartition.Compare)
	}
	return slices.DeleteFunc(r.Assigned(), func(tp cli.TopicPartition) bool {
		_, isOpen := ends[tp]
		return !isOpen
	})
}

// pass returns the records before the ends that it has dealt with, and takes partitions out of ends that are there.
func (c *reading) pass(ctx context.Context, polled []*kgo.Record, ends records.Ends) ([]*kgo.Record, error) {
	var tp cli.TopicPartition
	var end int64
	var bounded bool
	passed := polled[:0]
	for _, r := range polled {
		if r.Partition != tp.Partition || r.Topic != tp.Topic { // a partition's records come in a row
			tp = cli.TopicPartition{Topic: r.Topic, Partition: r.Partition}
			if end, bounded = ends[tp]; ends != nil && !bounded {
				c.pause(tp) // a group also assigns partitions that were at their end from the start
			}
		}
		if ends == nil || bounded && r.Offset < end {
			if err := c.passSelected(ctx, r); err != nil {
				return passed, err
			}
			if passed = append(passed, r); c.most == 0 {
				break
			}
		}
		if bounded && r.Offset+1 >= end && ends.Reach(tp, r.Offset+1) {
			bounded = false
			c.pause(tp) // much may follow --to
		}
	}
	return passed, nil
}

func (c *reading) pause(tp cli.TopicPartition) {
	c.client.PauseFetchPartitions(map[string][]int32{tp.Topic: {tp.Partition}})
}

func (c *reading) passSelected(ctx context.Context, r *kgo.Record) error {
	if r.Attrs.IsControl() {
		return nil
	}
	if selected, err := c.search.selects(ctx, r); !selected {
		c.progress.add(r)
		return err
	}
	c.most--
	return c.sink.take(ctx, r)
}

// pollContext limits how long a poll may take. For a reader in a group, the idle timeout begins when the reader has its
// partitions, because a broker makes the first members of a group wait for others (group.initial.rebalance.delay.ms).
func (c *reading) pollContext(ctx context.Context, joining bool) (context.Context, context.CancelFunc) {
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
func (c *reading) pollSize() int {
	usual := cmp.Or(c.largestPoll, 10_000)
	if c.most < 0 || c.search != nil {
		return usual
	}
	return int(min(c.most, int64(usual)))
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

package short

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/admin/outcome"
	"github.com/gregor-broker/gregor/cmd/cli"
	"github.com/gregor-broker/gregor/internal/overlap"
)

// behind is LagSeconds for a table.
func (r lagRow) behind() string {
	if r.LagSeconds == nil {
		return "-"
	}
	return (time.Duration(*r.LagSeconds) * time.Second).String()
}

// addLagSeconds reads the first unread record of each row. A failure is only a warning: the lag in
// records needs no right to read the topic.
func addLagSeconds(ctx context.Context, admin *cli.Admin, rows []lagRow, warnings io.Writer) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var unread kadm.TopicsSet
	for i, r := range rows {
		if r.Lag > 0 {
			unread.Add(r.Topic, r.Partition)
		} else if !r.Incomplete {
			rows[i].LagSeconds = new(0.0)
		}
	}
	if len(unread) == 0 {
		return
	}
	topics, err := admin.ListTopicsWithInternal(ctx, unread.Topics()...)
	// Groups that are at the same offset share one read, which is made for the first of their rows.
	type position struct {
		topic     string
		partition int32
		offset    int64
	}
	positionOf := func(r lagRow) position { return position{r.Topic, r.Partition, r.End - r.Lag} }
	first := map[position]int{}
	var toRead []int
	for i, r := range rows {
		if _, asked := first[positionOf(r)]; asked || r.Lag == 0 || err != nil {
			continue
		}
		first[positionOf(r)] = i
		toRead = append(toRead, i)
	}
	const readers = 8
	errs := make([]error, len(rows))
	overlap.Limited(readers, toRead, func(_, i int) {
		rows[i].LagSeconds, errs[i] = lagSeconds(ctx, admin, topics[rows[i].Topic], rows[i])
		if errors.Is(errs[i], context.DeadlineExceeded) {
			cancel(errs[i]) // Otherwise a leader that hangs would cost a timeout for each row.
		}
	})
	for i, r := range rows {
		if j, ok := first[positionOf(r)]; ok && r.Lag > 0 {
			rows[i].LagSeconds = rows[j].LagSeconds
		}
	}
	if err = cmp.Or(err, context.Cause(ctx), cmp.Or(errs...)); err != nil {
		fmt.Fprintln(warnings, "the lag in seconds is not known everywhere:", err)
	}
}

// lagSeconds is 0 if only the markers of transactions are unread, and nil for a record without a time.
func lagSeconds(ctx context.Context, admin *cli.Admin, topic kadm.TopicDetail, r lagRow) (*float64, error) {
	for offset := r.End - r.Lag; offset < r.End; {
		fetched, err := fetchFrom(ctx, admin, topic, r.Partition, offset)
		if err != nil {
			return nil, fmt.Errorf("%s-%d: %w", r.Topic, r.Partition, err)
		}
		read, next := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{Offset: offset}, fetched, kgo.DefaultDecompressor(), nil)
		switch {
		case read.Err != nil:
			return nil, fmt.Errorf("%s-%d: %w", r.Topic, r.Partition, read.Err)
		case len(read.Records) > 0 && read.Records[0].Timestamp.UnixMilli() < 0:
			return nil, nil
		case len(read.Records) > 0:
			return new(float64(max(0, time.Since(read.Records[0].Timestamp).Milliseconds())) / 1000), nil
		case next <= offset: // Compaction has removed the rest.
			next = r.End
		}
		offset = next
	}
	return new(0.0), nil
}

// bucketWait is how long a read waits for a record that is in tiered storage.
const bucketWait = 10 * time.Second

// fetchFrom asks for a few bytes, and so gets little more than one batch.
func fetchFrom(ctx context.Context, admin *cli.Admin, topic kadm.TopicDetail, partition int32, offset int64) (*kmsg.FetchResponseTopicPartition, error) {
	tp := cli.TopicPartition{Topic: topic.Topic, Partition: partition}
	fetch := cli.Fetch{
		Broker: topic.Partitions[partition].Leader, Topics: kadm.TopicDetails{topic.Topic: topic},
		Offsets: map[cli.TopicPartition]int64{tp: offset}, PartitionBytes: 4 << 10,
	}
	responses, err := admin.FetchOrFail(ctx, fetch)
	if responses[tp] != nil && responses[tp].ErrorCode == kerr.RequestTimedOut.Code {
		fetch.Wait = bucketWait
		responses, err = admin.FetchOrFail(ctx, fetch)
	}
	if responses[tp] == nil {
		return nil, cmp.Or(err, outcome.ErrNoResponse)
	}
	return responses[tp], nil
}

package short

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/broker/lag"
	"github.com/gregor-broker/gregor/cli"
	"github.com/gregor-broker/gregor/internal/overlap"
)

// behind is LagSeconds for a table.
func (r lagRow) behind() string {
	if r.LagSeconds == nil {
		return "-"
	}
	return (time.Duration(*r.LagSeconds) * time.Second).String()
}

// firstUnread is the same for groups that are at the same offset, so that they share one lookup.
func (r lagRow) firstUnread() lag.Position {
	return lag.Position{Topic: r.Topic, Partition: r.Partition, Offset: r.due() - r.Lag}
}

// ages has the lag in seconds at some positions. It is nil for a record without a time.
type ages map[lag.Position]*float64

// addLagSeconds finds the age of the first unread record of each row. A failure is only a warning, because the lag in records is known.
func (f *flags) addLagSeconds(ctx context.Context, admin *cli.Admin, rows []lagRow) {
	behind := map[lag.Position]lagRow{}
	for i, r := range rows {
		if r.Lag > 0 {
			behind[r.firstUnread()] = r
		} else if !r.Incomplete {
			rows[i].LagSeconds = new(0.0)
		}
	}
	if len(behind) == 0 {
		return
	}
	found, err := f.askForAges(ctx, slices.Collect(maps.Keys(behind)))
	if err != nil { // as with Apache Kafka
		found, err = fetchAges(ctx, admin, slices.Collect(maps.Values(behind)))
	} else if len(found) < len(behind) {
		err = errors.New("a leader did not respond in time")
	}
	for i, r := range rows {
		if r.Lag > 0 {
			rows[i].LagSeconds = found[r.firstUnread()]
		}
	}
	if err != nil {
		fmt.Fprintln(f.session.Err, "the lag in seconds is not known everywhere:", err)
	}
}

// askForAges has gregor's brokers look up the timestamps beside their logs.
func (f *flags) askForAges(ctx context.Context, positions []lag.Position) (ages, error) {
	found := ages{}
	for some := range slices.Chunk(positions, lag.MostPositions) {
		query, err := json.Marshal(some)
		if err != nil {
			return nil, err
		}
		var results []*lag.Unread
		if err := f.askBroker(ctx, lag.Path, url.Values{"positions": {string(query)}}, &results); err != nil {
			return nil, err
		}
		for i, unread := range results[:min(len(results), len(some))] {
			if unread == nil {
				continue
			}
			found[some[i]] = nil
			if age, known := unread.Age(time.Now()); known {
				found[some[i]] = new(float64(age.Milliseconds()) / 1000)
			}
		}
	}
	return found, nil
}

// fetchAges downloads a batch for each row, and so needs the permission to read the topics.
func fetchAges(ctx context.Context, admin *cli.Admin, rows []lagRow) (ages, error) {
	var unread kadm.TopicsSet
	for _, r := range rows {
		unread.Add(r.Topic, r.Partition)
	}
	topics, err := admin.ListTopicsWithInternal(ctx, unread.Topics()...)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	const readers = 8
	errs := make([]error, len(rows))
	overlap.Limited(readers, rows, func(i int, r lagRow) {
		rows[i].LagSeconds, errs[i] = lagSeconds(ctx, admin, topics[r.Topic], r)
		if errors.Is(errs[i], context.DeadlineExceeded) {
			cancel(errs[i]) // Otherwise a leader that hangs would cost a timeout for each row.
		}
	})
	found := ages{}
	for _, r := range rows {
		found[r.firstUnread()] = r.LagSeconds
	}
	return found, cmp.Or(context.Cause(ctx), cmp.Or(errs...))
}

// lagSeconds is 0 if only the markers of transactions are unread, and nil for a record without a time.
func lagSeconds(ctx context.Context, admin *cli.Admin, topic kadm.TopicDetail, r lagRow) (*float64, error) {
	for offset := r.firstUnread().Offset; offset < r.due(); {
		fetched, err := admin.FetchOne(ctx, topic, r.Partition, offset, 4<<10) // little more than one batch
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

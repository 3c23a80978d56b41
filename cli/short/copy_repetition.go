package short

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/admin/records"
	"github.com/gregor-broker/gregor/cli"
	"github.com/gregor-broker/gregor/internal/text"
	"github.com/gregor-broker/gregor/schema/decode"
)

// checkRepetition rejects a copy that may repeat an earlier one. Without a group, any record in the target is reason enough. A group also
// replays and merges topics, so a new group is rejected only if the target has a record that it would write. With --new-timestamps, there
// is no such record: the original of a dead-letter record differs from its replay in nothing else.
func (c *copying) checkRepetition(ctx context.Context, source, target *cli.Admin, ends map[cli.TopicPartition]int64) error {
	if c.appends || c.allowed.has(sameTopic) || c.target.isNew || c.most == 0 || c.group != "" && (c.newTimestamps || !c.groupBeginsAtStart(ctx, source)) {
		return nil
	}
	found, err := target.Spans(ctx, cli.PartitionsOf(c.target.detail))
	spans, unknown := found.All()
	if err = cmp.Or(err, unknown); err != nil {
		return fmt.Errorf("it is unknown whether %s has records: %w\nTo copy all the same, add --append", c.target.topic, cli.Refused(err))
	}
	if c.group != "" {
		return c.checkNewGroup(ctx, source, target, spans, ends)
	}
	var count int64
	for _, span := range spans {
		count += span.Count()
	}
	if count > 0 {
		return fmt.Errorf("%s has up to %s already, which a second copy would repeat; add --append to copy all the same, with --from to leave out what was copied\n"+
			"-g continues only a copy that was made with the same group: a new group begins at the start", c.target.topic, text.Count(count, "record"))
	}
	return nil
}

func (c *copying) groupBeginsAtStart(ctx context.Context, source *cli.Admin) bool {
	source.AwaitCoordinators(ctx, []string{c.group})
	committed, err := source.Committed(ctx, c.group) // the reader reports a group that it cannot use
	for tp := range committed {
		if tp.Topic == c.source.topic {
			return false
		}
	}
	return err == nil && c.from != "end"
}

func (c *copying) checkNewGroup(ctx context.Context, source, target *cli.Admin, spans map[cli.TopicPartition]records.Span, ends map[cli.TopicPartition]int64) error {
	if !c.given("timeout") {
		source.SetSearchTimeout(searchTimeout)
	}
	outer, err := c.target.outerRecords(ctx, target, spans)
	if errors.Is(err, kerr.TopicAuthorizationFailed) { // a copy of records without keys needs only the permission to write
		return nil
	}
	var original *kgo.Record
	for i := 0; i < len(outer) && original == nil && err == nil; i++ {
		original, err = c.findOriginal(ctx, source, outer[i], ends)
	}
	switch {
	case err != nil:
		return fmt.Errorf("it is unknown whether %s has records of %s: %w\nTo copy all the same, add --append", c.target.topic, c.source.topic, cli.Refused(err))
	case original != nil:
		return fmt.Errorf("%s already has the record at offset %d of %s-%d, which the new group %s would repeat; "+
			"add --append to copy all the same, or first move the group past what was copied, with gregor group reset",
			c.target.topic, original.Offset, c.source.topic, original.Partition, c.group)
	}
	return nil
}

// outerRecords returns a record from both ends of a few partitions. An earlier copy has written the first ones, or with --append the last.
func (e *copyEnd) outerRecords(ctx context.Context, admin *cli.Admin, spans map[cli.TopicPartition]records.Span) (outer []*kgo.Record, _ error) {
	const partitions = 4 // each record costs a search by time, perhaps in a bucket
	filled := slices.SortedFunc(maps.Keys(spans), cli.TopicPartition.Compare)
	filled = slices.DeleteFunc(filled, func(tp cli.TopicPartition) bool { return spans[tp].Count() == 0 })
	for _, tp := range filled[:min(len(filled), partitions)] {
		for _, offset := range slices.Compact([]int64{spans[tp].Start, spans[tp].Last()}) {
			batch, err := e.recordsFrom(ctx, admin, tp.Partition, offset, 1)
			if err != nil {
				return nil, err
			}
			outer = append(outer, batch[:min(len(batch), 1)]...)
		}
	}
	return outer, nil
}

// findOriginal searches the source, up to its ends, for the record that a record of the target is a copy of. It returns nil if it finds none.
func (c *copying) findOriginal(ctx context.Context, source *cli.Admin, copied *kgo.Record, ends map[cli.TopicPartition]int64) (*kgo.Record, error) {
	const searchedBytes = 1 << 20
	timestamp := copied.Timestamp.UnixMilli()
	if timestamp < 0 {
		return nil, nil
	}
	firsts, err := source.OffsetAnswers(ctx, slices.SortedFunc(maps.Keys(ends), cli.TopicPartition.Compare), timestamp)
	if err != nil {
		return nil, err
	}
	for _, first := range firsts {
		if first.ErrorCode != 0 {
			return nil, cli.Refusal(first.ErrorCode, nil)
		} else if first.Offset < 0 || first.Timestamp != timestamp {
			continue
		}
		candidates, err := c.source.recordsFrom(ctx, source, first.Partition, first.Offset, searchedBytes)
		if err != nil {
			return nil, err
		}
		tp := cli.TopicPartition{Topic: c.source.topic, Partition: first.Partition}
		for _, r := range candidates {
			if r.Offset < ends[tp] && isCopy(copied, r) {
				return r, nil
			}
		}
	}
	return nil, nil
}

// recordsFrom returns the records of one fetch, or none if retention has just deleted the offset.
func (e *copyEnd) recordsFrom(ctx context.Context, admin *cli.Admin, partition int32, offset int64, size int32) ([]*kgo.Record, error) {
	response, err := admin.FetchOne(ctx, e.detail, partition, offset, size)
	if err != nil || response.ErrorCode == kerr.OffsetOutOfRange.Code {
		return nil, err
	}
	opts := kgo.ProcessFetchPartitionOpts{Offset: offset, Topic: e.topic, Partition: partition}
	got, _ := kgo.ProcessFetchPartition(opts, response, kgo.DefaultDecompressor(), nil)
	return got.Records, got.Err
}

// isCopy allows for other schema ids and for added headers. It allows for no missing header, because the headers may be all that tells a
// dead-letter record from its original.
func isCopy(copied, original *kgo.Record) bool {
	isMissing := func(h kgo.RecordHeader) bool {
		return !slices.ContainsFunc(copied.Headers, func(other kgo.RecordHeader) bool { return other.Key == h.Key && bytes.Equal(other.Value, h.Value) })
	}
	return copied.Timestamp.Equal(original.Timestamp) && haveSamePayload(copied.Key, original.Key) && haveSamePayload(copied.Value, original.Value) &&
		!slices.ContainsFunc(original.Headers, isMissing)
}

func haveSamePayload(a, b []byte) bool {
	_, ofA, aHasID := decode.Split(a, nil)
	_, ofB, bHasID := decode.Split(b, nil)
	return bytes.Equal(a, b) || aHasID && bHasID && bytes.Equal(ofA, ofB)
}

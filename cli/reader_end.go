package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/admin/records"
)

// BeginsAt tells a reader without a group the offsets that its options name.
func (r *Reader) BeginsAt(offsets map[TopicPartition]int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.Copy(r.next, offsets)
}

// ReadsToAnEnd makes Poll fail where an offset would feign the end: in a topic that was created again, and in a damaged batch.
func (r *Reader) ReadsToAnEnd() { r.hasEnd = true }

var _ kgo.HookFetchBatchRead = (*Reader)(nil)

// OnFetchBatchRead implements kgo.HookFetchBatchRead. The client counts no records in a batch that it has read before.
func (r *Reader) OnFetchBatchRead(_ kgo.BrokerMetadata, _ string, _ int32, batch kgo.FetchBatchMetrics) {
	if batch.NumRecords > 0 {
		r.noteProgress()
	}
}

func (r *Reader) noteProgress() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.progressed = time.Now()
}

// Progressed is when the reader last got ahead, also through aborted records, which Poll does not return.
func (r *Reader) Progressed() time.Time {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.progressed
}

// dropMisplaced removes the records whose offsets lie beyond their log, or in another batch. No checksum covers a batch's first offset.
func (r *Reader) dropMisplaced(ctx context.Context, fetches kgo.Fetches) (err error) {
	for _, fetch := range fetches {
		for _, topic := range fetch.Topics {
			for i := range topic.Partitions {
				err = cmp.Or(err, r.dropBeyondEnd(ctx, topic.Topic, &topic.Partitions[i]))
			}
			err = cmp.Or(err, r.dropAfterBadGaps(topic))
		}
	}
	return err
}

func (r *Reader) dropBeyondEnd(ctx context.Context, topic string, p *kgo.FetchPartition) error {
	if !r.hasEnd || len(p.Records) == 0 || p.Records[len(p.Records)-1].Offset < p.HighWatermark {
		return nil
	}
	// Apache Kafka reports the high watermark from before its read, so the records may only be new.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 10*time.Second)
	defer cancel()
	tp := TopicPartition{Topic: topic, Partition: p.Partition}
	ends, err := NewAdmin(r.client).OffsetsAt(ctx, []TopicPartition{tp}, Latest)
	end := max(ends.Known()[tp], p.HighWatermark)
	first := slices.IndexFunc(p.Records, func(record *kgo.Record) bool { return record.Offset >= end })
	if first < 0 {
		return nil
	}
	damage := fmt.Errorf("partition %d has a damaged batch: it claims the offset %d, but the log ends at %d", p.Partition, p.Records[first].Offset, end)
	p.Records = p.Records[:first]
	return &ReadError{Topic: topic, Err: cmp.Or(err, ends.Err(), damage)}
}

// CurrentEnds returns where a member's partitions end now. The end of a partition whose leader does not tell cannot be reached.
func (r *Reader) CurrentEnds(ctx context.Context) records.Ends {
	admin, assigned, end, ends := NewAdmin(r.client), r.Assigned(), int64(Latest), records.Ends{}
	if r.committed {
		end = LastStable
	}
	found, _ := admin.OffsetsAt(ctx, assigned, end) // the caller reports the partitions that stay open
	for _, tp := range assigned {
		ends[tp] = math.MaxInt64
	}
	for _, row := range found.Rows {
		ends[row.TopicPartition] = row.Value - row.Delay.Waiting
	}
	return ends
}

// Confirm is for a reader that has got no records since a given time. It asks the leaders of some partitions directly what follows the
// reader's positions, and takes the partitions out of ends that have no record left for it. The error may say why others are still open.
func (r *Reader) Confirm(ctx context.Context, since time.Time, of []TopicPartition, ends records.Ends) error {
	if len(of) == 0 || !r.hasHeard(since, of) { // a second fetch would only slow down the client's
		return nil
	}
	var names []string
	for _, tp := range of {
		names = append(names, tp.Topic)
	}
	admin := NewAdmin(r.client)
	topics, err := admin.ListTopicsWithInternal(ctx, slices.Compact(names)...)
	if err != nil {
		return err
	}
	for leader, offsets := range r.positions(topics, of) {
		fetch := Fetch{Broker: leader, Topics: topics, Offsets: offsets, PartitionBytes: 1 << 20, Committed: r.committed}
		err = cmp.Or(r.walk(ctx, admin, fetch, ends), err)
	}
	return err
}

// walk moves the positions at one leader past aborted records and gaps, until each is at its end or at a record for the client.
func (r *Reader) walk(ctx context.Context, admin *Admin, f Fetch, ends records.Ends) (failure error) {
	maps.DeleteFunc(f.Offsets, func(tp TopicPartition, offset int64) bool { return offset == ends[tp] && ends.Reach(tp, offset) })
	for answered := true; answered && len(f.Offsets) > 0; {
		responses, err := admin.FetchFromLeader(ctx, f)
		if err != nil {
			return err
		}
		answered = false
		for tp, offset := range f.Offsets {
			response := responses[tp]
			if response == nil || response.isWithheld() { // it gets its turn when the others are done
				continue
			}
			answered = true
			next, hasRecord, err := r.nextIn(ctx, admin, tp, response)
			if failure = cmp.Or(failure, err); err == nil {
				f.Offsets[tp] = next
				r.moveTo(tp, next)
			}
			if err != nil || ends.Reach(tp, next) || hasRecord || next == offset {
				delete(f.Offsets, tp)
			}
		}
	}
	return failure
}

func (r *Reader) moveTo(tp TopicPartition, next int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if next > r.next[tp] {
		r.next[tp], r.progressed = next, time.Now()
	}
}

// nextIn returns the offset before which a response proves that the reader has nothing more to get, and whether a record is there.
func (r *Reader) nextIn(ctx context.Context, admin *Admin, tp TopicPartition, response *Fetched) (_ int64, hasRecord bool, _ error) {
	offset := response.ifEmpty.Offset
	opts := kgo.ProcessFetchPartitionOpts{Offset: offset, Topic: tp.Topic, Partition: tp.Partition}
	if r.committed {
		opts.IsolationLevel = kgo.ReadCommitted()
	}
	got, next := kgo.ProcessFetchPartition(opts, response.FetchResponseTopicPartition, kgo.DefaultDecompressor(), nil)
	last := next - 1
	if hasRecord = len(got.Records) > 0; hasRecord {
		next, last = got.Records[0].Offset, got.Records[0].Offset
	}
	switch {
	case errors.Is(got.Err, kerr.OffsetOutOfRange):
		next, err := r.afterReset(ctx, admin, tp)
		return next, false, err
	case got.Err != nil:
		return offset, false, Refused(got.Err)
	case len(response.RecordBatches) == 0:
		return response.ifEmpty.Next(), false, nil
	case last >= response.HighWatermark: // a damaged offset, or new records of Apache Kafka: the client tells them apart
		return offset, true, nil
	}
	return next, hasRecord, nil
}

// afterReset is where the client goes on from an offset that the log lacks, as after retention.
func (r *Reader) afterReset(ctx context.Context, admin *Admin, tp TopicPartition) (int64, error) {
	place := int64(Latest)
	if r.reset == kgo.NewOffset().AtStart() || r.reset == kgo.NoResetOffset() {
		place = Earliest
	}
	offsets, err := admin.OffsetsAt(ctx, []TopicPartition{tp}, place)
	if len(offsets.Rows) == 0 {
		return 0, cmp.Or(err, Refusal(kerr.OffsetOutOfRange.Code, nil))
	}
	return offsets.Rows[0].Value, nil
}

// positions are the next offsets of partitions by their leaders, -1 where one is not known.
func (r *Reader) positions(topics kadm.TopicDetails, of []TopicPartition) map[int32]map[TopicPartition]int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	out := map[int32]map[TopicPartition]int64{}
	for _, tp := range of {
		leader := topics[tp.Topic].Partitions[tp.Partition].Leader
		if out[leader] == nil {
			out[leader] = map[TopicPartition]int64{}
		}
		next, known := r.next[tp]
		if !known {
			next = -1
		}
		out[leader][tp] = next
	}
	return out
}

var _ kgo.HookBrokerRead = (*Reader)(nil)

// OnBrokerRead implements kgo.HookBrokerRead.
func (r *Reader) OnBrokerRead(meta kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, err error) {
	if err == nil && key == int16(kmsg.Fetch) {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.heard[meta.NodeID] = time.Now()
	}
}

// hasHeard reports whether the leader of any of the partitions has responded to a fetch since a time.
func (r *Reader) hasHeard(since time.Time, of []TopicPartition) bool {
	return slices.ContainsFunc(of, func(tp TopicPartition) bool {
		leader, _, err := r.client.PartitionLeader(tp.Topic, tp.Partition)
		r.mu.Lock()
		defer r.mu.Unlock()
		return err == nil && leader >= 0 && r.heard[leader].After(since)
	})
}

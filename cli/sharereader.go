package cli

import (
	"cmp"
	"context"
	"math"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/cli/internal/reason"
)

// ShareReader is a member of a share group.
type ShareReader struct {
	client  *kgo.Client
	verdict kgo.AckStatus
	// ackErr is the error of the first acknowledgement that a broker has rejected.
	ackErr atomic.Pointer[error]
}

// NewShareReader joins the group of group.id. MarkRead acknowledges with the verdict. A reader
// that wants only so many records says so in most, and any other passes -1.
func NewShareReader(props Properties, dial func(opts ...kgo.Opt) (*kgo.Client, error), topic string, verdict kgo.AckStatus, most int64) (*ShareReader, error) {
	r := &ShareReader{verdict: verdict}
	atOnce, badCount := props.Number("max.poll.records", 500)
	wait, badWait := props.Millis("fetch.max.wait.ms", 500*time.Millisecond)
	err := cmp.Or(badCount, badWait)
	if err != nil {
		return nil, err
	}
	opts := []kgo.Opt{
		kgo.ShareGroup(props["group.id"]), kgo.ConsumeTopics(topic), kgo.FetchMaxWait(wait), kgo.Rack(props["client.rack"]), kgo.AllowAutoTopicCreation(),
		kgo.ShareAckCallback(func(_ *kgo.Client, results kgo.ShareAckResults) {
			if err := results.Error(); err != nil {
				r.ackErr.CompareAndSwap(nil, &err)
			}
		}),
	}
	if most >= 0 {
		// A record that is fetched and not printed uses up one of its deliveries.
		atOnce, opts = min(atOnce, most), append(opts, kgo.ShareMaxRecordsStrict(), kgo.MaxConcurrentFetches(0))
	}
	r.client, err = dial(append(opts, kgo.ShareMaxRecords(int32(min(max(atOnce, 1), math.MaxInt32))))...)
	return r, err
}

// CheckGroup rejects the id of a group of another type, which the client would silently try to
// join forever. CheckGroup does not reject the id merely because a broker does not respond.
func (r *ShareReader) CheckGroup(ctx context.Context, id string) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	resp, err := (&kmsg.ShareGroupDescribeRequest{GroupIDs: []string{id}}).RequestWith(ctx, r.client)
	if err == nil && len(resp.Groups) == 1 {
		// Only the text tells this from a group that does not exist yet.
		if g := resp.Groups[0]; g.ErrorMessage != nil && reason.NotShareGroup.In(*g.ErrorMessage) {
			return Refusal(g.ErrorCode, g.ErrorMessage)
		}
	}
	return nil
}

// Poll waits for up to most records. If Poll returns an error, the client does not continue.
func (r *ShareReader) Poll(ctx context.Context, most int) ([]*kgo.Record, error) {
	for {
		fetches := r.client.PollRecords(ctx, most)
		for _, e := range fetches.Errors() {
			if !passes(e.Err) && !kerr.IsRetriable(e.Err) {
				return fetches.Records(), e.Err
			}
		}
		if fetches.NumRecords() > 0 || ctx.Err() != nil {
			return fetches.Records(), nil //nolint:nilerr // the caller ended the wait itself
		}
	}
}

// MarkRead acknowledges the records that have no verdict yet.
func (r *ShareReader) MarkRead(records ...*kgo.Record) {
	for _, record := range records {
		record.Ack(r.verdict)
	}
}

// Commit gives back what was not marked, and waits until the brokers have all acknowledgements.
func (r *ShareReader) Commit(ctx context.Context, within time.Duration) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), within)
	defer cancel()
	r.client.MarkAcks(kgo.AckRelease)
	err := r.client.FlushAcks(ctx)
	return Refused(*cmp.Or(r.ackErr.Load(), &err))
}

// Close leaves the group.
func (r *ShareReader) Close() { leaveAndClose(r.client) }

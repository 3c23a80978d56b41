package cli

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Producer writes records in batches of batch.size, and a larger record in a batch of its
// own, as Kafka's producer does. So a topic with a low max.message.bytes rejects only the records
// that are too large, and none of the adjacent records.
type Producer struct {
	topic string
	// client writes batches, and alone the records that are too large for one.
	client, alone *kgo.Client
	rejections    *rejections
	// batch is the size of a batch. The first Send sets it to what the topic takes, up to largestBatch.
	batch        atomic.Int32
	largestBatch int32
	sized        sync.Once
	// retention is 0 if it is unknown, or if the topic deletes no record for its timestamp.
	retention time.Duration
	timeout   time.Duration
	// settings are empty if they are unknown.
	settings TopicSettings
	// partitions is 0 if it is unknown.
	partitions int32
	// mayNotRead says that the broker would deny a fetch.
	mayNotRead bool
	// unfinished counts the records whose callback has not returned, and finished signals that the count has reached 0. The client's
	// Flush does not wait for a record that the client rejects at once, for example because of its topic's name.
	unfinished atomic.Int64
	finished   chan struct{}
}

const (
	// smallestBatch is the lowest limit that the client takes.
	smallestBatch = 512
	// bulkBatch replaces the default of batch.size if the topic is known to accept it.
	bulkBatch = 512 << 10
	// bufferedBytes limits the records that wait for their acknowledgment.
	bufferedBytes = 8 << 20
)

// NewProducer makes a producer from the properties of Kafka's, with clients that dial makes.
func NewProducer(props Properties, topic string, dial func(opts ...kgo.Opt) (*kgo.Client, error)) (*Producer, error) {
	opts, err := props.ProducerOptions()
	whole, badLimit := props.MaxRequestSize()
	batch, badBatch := props.Number("batch.size", 16<<10)
	timeout, badTimeout := props.deliveryTimeout()
	if err := cmp.Or(err, badLimit, badBatch, badTimeout); err != nil {
		return nil, err
	}
	p := &Producer{topic: topic, timeout: timeout, rejections: newRejections(), finished: make(chan struct{}, 1)}
	p.batch.Store(int32(min(max(batch, smallestBatch), int64(whole))))
	if p.largestBatch = p.batch.Load(); props["batch.size"] == "" {
		p.largestBatch = min(bulkBatch, whole)
	}
	// A record waits for these pauses and retries of the client too. The constants are franz-go's defaults.
	opts = append(opts, newResponseLimit(timeout), kgo.RetryTimeout(min(30*time.Second, timeout)), kgo.MetadataMinAge(min(5*time.Second, timeout/4)))
	opts = slices.Clip(append(opts, p.rejections, kgo.DefaultProduceTopic(topic), kgo.MaxBufferedBytes(max(bufferedBytes, int(whole)))))
	if p.alone, err = dial(append(opts, kgo.ProducerBatchMaxBytes(whole))...); err != nil {
		return nil, err
	}
	if p.client, err = dial(append(opts, kgo.ProducerBatchMaxBytesFn(func(string) int32 { return max(p.batch.Load(), smallestBatch) }))...); err != nil {
		p.alone.Close()
	}
	return p, err
}

// readSettings notes the retention, and keeps batches within the topic's max.message.bytes, because the client cannot split
// one that was refused. If the broker does not tell, batch.size stays.
func (p *Producer) readSettings(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, min(5*time.Second, p.timeout))
	defer cancel()
	// This creates the topic where the first record would.
	req := kmsg.NewPtrMetadataRequest()
	req.Topics, req.AllowAutoTopicCreation, req.IncludeTopicAuthorizedOperations = []kmsg.MetadataRequestTopic{{Topic: &p.topic}}, true, true
	resp, err := req.RequestWith(ctx, p.alone)
	if err == nil && len(resp.Topics) == 1 && resp.Topics[0].ErrorCode != 0 {
		resp, err = req.RequestWith(ctx, p.alone) // the answer that creates a topic names no rights
	}
	if err != nil || len(resp.Topics) != 1 {
		return
	}
	p.partitions = int32(len(resp.Topics[0].Partitions))
	denies := func(operation kmsg.ACLOperation) bool {
		return resp.Topics[0].ErrorCode == 0 && resp.Topics[0].AuthorizedOperations&(1<<operation) == 0
	}
	if p.mayNotRead = denies(kmsg.ACLOperationRead); denies(kmsg.ACLOperationDescribeConfigs) {
		return // asking would leave a denial in the audit log
	}
	topics, _ := kadm.NewClient(p.alone).DescribeTopicConfigs(ctx, p.topic)
	settings := Properties{}
	for _, topic := range topics {
		for _, c := range topic.Configs {
			settings[c.Key] = c.MaybeValue()
		}
	}
	if limit, err := settings.Number("max.message.bytes", -1); err == nil && limit >= 0 {
		p.batch.Store(int32(min(int64(p.largestBatch), limit)))
	}
	p.settings = TopicSettings(settings)
	p.retention = p.settings.TimestampRetention()
}

// Retention is the age of a timestamp from which the topic may delete its record. It is 0 if there is no such age, or if it is unknown.
func (p *Producer) Retention(ctx context.Context) time.Duration {
	p.sized.Do(func() { p.readSettings(ctx) })
	return p.retention
}

// Settings returns the topic's settings, or none if they are unknown.
func (p *Producer) Settings(ctx context.Context) TopicSettings {
	p.sized.Do(func() { p.readSettings(ctx) })
	return p.settings
}

// MayRead is false if the user is known to lack the permission to read the topic.
func (p *Producer) MayRead(ctx context.Context) bool {
	p.sized.Do(func() { p.readSettings(ctx) })
	return !p.mayNotRead
}

// Partitions counts the topic's partitions. It creates the topic where the first record would, and waits for it until ctx ends.
func (p *Producer) Partitions(ctx context.Context) (int32, error) {
	if p.sized.Do(func() { p.readSettings(ctx) }); p.partitions > 0 {
		return p.partitions, nil
	}
	req := kmsg.NewPtrMetadataRequest()
	req.Topics, req.AllowAutoTopicCreation = []kmsg.MetadataRequestTopic{{Topic: &p.topic}}, true
	for {
		resp, err := req.RequestWith(ctx, p.alone)
		if err != nil {
			return 0, err
		}
		err = kerr.UnknownTopicOrPartition
		for _, t := range resp.Topics {
			if len(t.Partitions) > 0 {
				return int32(len(t.Partitions)), nil
			}
			err = cmp.Or(kerr.ErrorForCode(t.ErrorCode), err)
		}
		if !kerr.IsRetriable(err) {
			return 0, err
		}
		if Pause(ctx, 100*time.Millisecond); ctx.Err() != nil {
			return 0, err
		}
	}
}

// sizeOf is at least what a record takes in a batch that has no other.
func sizeOf(r *kgo.Record) int {
	const batch, field = 128, 10
	n := batch + len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		n += 2*field + len(h.Key) + len(h.Value)
	}
	return n
}

// Send writes a record, and has done called when it is written or lost. Records that were
// sent are not taken back when ctx ends.
func (p *Producer) Send(ctx context.Context, r *kgo.Record, done func(*kgo.Record, error)) {
	p.sized.Do(func() { p.readSettings(ctx) })
	if batch := int(p.batch.Load()); sizeOf(r) <= batch && batch >= smallestBatch {
		p.unfinished.Add(1)
		p.client.Produce(context.WithoutCancel(ctx), r, func(r *kgo.Record, err error) {
			done(r, p.rejections.explain(r, err))
			p.finishOne()
		})
		return
	}
	// Records keep their order.
	if err := p.client.Flush(ctx); err != nil {
		done(r, err)
		return
	}
	err := p.alone.ProduceSync(context.WithoutCancel(ctx), r).FirstErr()
	done(r, p.rejections.explain(r, err))
}

func (p *Producer) finishOne() {
	if p.unfinished.Add(-1) > 0 {
		return
	}
	select {
	case p.finished <- struct{}{}:
	default:
	}
}

// SendSync writes a record and waits for the response.
func (p *Producer) SendSync(ctx context.Context, r *kgo.Record) error {
	result := make(chan error, 1)
	p.Send(ctx, r, func(_ *kgo.Record, err error) { result <- err })
	return <-result
}

// lastFlush is how long records may take that were sent before somebody ended the command.
const lastFlush = 10 * time.Second

// Lingering is a context that ends a while after ctx does, for work that has begun.
func Lingering(ctx context.Context) (context.Context, context.CancelFunc) {
	lingering, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, func() {
		Pause(lingering, lastFlush)
		cancel()
	})
	return lingering, func() { stop(); cancel() }
}

// Flush waits until all that was sent is written or lost, also when ctx ends, then for a while.
func (p *Producer) Flush(ctx context.Context) error {
	ctx, cancel := Lingering(ctx)
	defer cancel()
	err := p.client.Flush(ctx)
	for err == nil && p.unfinished.Load() > 0 {
		select {
		case <-p.finished:
		case <-ctx.Done():
			err = ctx.Err()
		}
	}
	return err
}

// Hurry lets no record linger until all are written or lost, or until ctx ends.
func (p *Producer) Hurry(ctx context.Context) { _ = p.client.Flush(ctx) } // it fails only with ctx

// Close ends the producer. What was not flushed is lost.
func (p *Producer) Close() {
	p.client.Close()
	p.alone.Close()
}

// Until runs f, which may wait for user input, until f returns or ctx ends.
func Until(ctx context.Context, f func() error) error {
	done := make(chan error, 1)
	go func() { done <- f() }()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

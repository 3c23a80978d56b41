// Package forward writes producers' batches for mirror topics to the source of a link (rules F8 to F10 of
// design/invariants.md). Each batch takes four steps:
//
//  1. It is admitted by the link's access rules and by the leader of its mirror partition, or rejected without being sent.
//  2. It is sent once, behind the earlier batches of its connection. If it has to wait, as for the source's quota, it is admitted again.
//  3. The mirror partition commits the offsets that the source has assigned.
//  4. The mirror's batch at these offsets is compared with the batch that was sent (verify.go).
//
// The connection's goroutine takes the first step, and queues the batch. One goroutine for each request takes the other steps.
package forward

import (
	"bytes"
	"context"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"golang.org/x/sync/semaphore"

	"github.com/gregor-broker/gregor/broker/handler"
	"github.com/gregor-broker/gregor/link/source"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/replication"
)

const (
	// maxBytes bounds the requests in flight. Each request counts requestOverhead beside its records, for its goroutine.
	maxBytes        = 64 << 20
	requestOverhead = 8 << 10
	// memoryTimeout is short, because a waiting request keeps its frame, and so takes memory from all other clients.
	memoryTimeout = time.Second

	// A request's timeout is kept within these limits. A producer with acks=1 does not expect its timeout to matter.
	minTimeout = 5 * time.Second
	maxTimeout = 2 * time.Minute
)

// Options is what a Forwarder works with. All fields are required.
type Options struct {
	Source   *source.Source
	ClientID string
	// Denial returns a sentence that says why a request's batches for a topic must not be forwarded now, or "".
	Denial func(req *handler.ForwardRequest, topic string) string
	// Activity outlives the Forwarder.
	Activity *Activity
}

// Forwarder implements handler.Forwarder for one source. Its methods may be called from any goroutine.
type Forwarder struct {
	o        Options
	producer *source.Producer
	memory   *semaphore.Weighted
	open     context.Context //nolint:containedctx // the lifetime of the requests, which outlast their connections with acks=0
	close    context.CancelFunc

	mu sync.Mutex
	// inFlight counts the requests with admitted batches. idle is closed when it returns to 0.
	inFlight int
	idle     chan struct{}
}

// New returns a Forwarder without connections. The caller must close it.
func New(o Options) *Forwarder {
	f := &Forwarder{o: o, producer: o.Source.NewProducer(o.ClientID), memory: semaphore.NewWeighted(maxBytes)}
	f.open, f.close = context.WithCancel(context.Background())
	return f
}

// Close fails all present and future batches with a retriable error.
func (f *Forwarder) Close() {
	f.close()
	f.producer.Close()
}

// write is an admitted batch.
type write struct {
	source.Write
	outcome *handler.ForwardedBatch
	mirror  *replication.Forwarded
}

func (w *write) count() int64 { return int64(protocol.Batch(w.Records).LastOffsetDelta()) + 1 }
func (w *write) end() int64   { return w.BaseOffset + w.count() }

// Forward implements handler.Forwarder.
func (f *Forwarder) Forward(ctx context.Context, req *handler.ForwardRequest) <-chan struct{} {
	release, ok := f.reserveMemory(ctx, req)
	if !ok {
		return f.o.Activity.Reject(req, "Too many batches are waiting for the source cluster.")
	}
	f.begin() // before the admission, so that AwaitIdle misses no batch
	client := clientOf(req)
	writes := f.admitAll(req)
	done := make(chan struct{})
	finish := func() {
		f.o.Activity.note(client, req)
		close(done)
		for _, w := range writes {
			w.mirror.End()
		}
		f.end()
		release()
	}
	if len(writes) == 0 {
		finish()
		return done
	}
	toSource := make([]*source.Write, len(writes))
	for i, w := range writes {
		toSource[i] = &w.Write
	}
	request := source.Request{
		Client: req.Conn, Writes: toSource, Timeout: min(max(req.Timeout, minTimeout), maxTimeout),
		Recheck: func() error { return f.readmit(req, writes) }, Abandoned: req.Abandoned,
	}
	awaitSource := f.producer.Send(request)
	go func() {
		defer finish()
		timing := awaitSource()
		req.Throttle = timing.Throttle
		f.verify(f.awaitMirrors(appendedOf(writes), timing.Deadline))
	}()
	return done
}

func (f *Forwarder) reserveMemory(ctx context.Context, req *handler.ForwardRequest) (release func(), ok bool) {
	size := int64(requestOverhead)
	for _, b := range req.Batches {
		size += int64(len(b.Records))
	}
	size = min(size, maxBytes)
	release = func() { f.memory.Release(size) }
	if f.memory.TryAcquire(size) {
		return release, true
	}
	ctx, cancel := context.WithTimeout(ctx, memoryTimeout)
	defer cancel()
	return release, f.memory.Acquire(ctx, size) == nil
}

// admitAll copies the batches that may be sent, and gives the others their errors.
func (f *Forwarder) admitAll(req *handler.ForwardRequest) (writes []*write) {
	seen := make(map[*replication.Partition]bool, len(req.Batches))
	for i := range req.Batches {
		b := &req.Batches[i]
		records := b.Records
		b.Records = nil // of the request's frame
		if seen[b.Partition] {
			b.Err = clientError(kerr.InvalidRequest, "The request names the partition twice.")
			continue
		}
		seen[b.Partition] = true
		w := &write{outcome: b}
		if w.mirror, b.Err = f.admit(req, b.Partition, records); b.Err == nil {
			w.PartitionID = metadata.PartitionID{Topic: metadata.ID(b.Partition.TopicID()), Partition: b.Partition.Index()}
			w.Records = bytes.Clone(records)
			writes = append(writes, w)
		}
	}
	return writes
}

// admit leaves the validation of the records to the source, which has the topic's current settings.
func (f *Forwarder) admit(req *handler.ForwardRequest, p *replication.Partition, records []byte) (*replication.Forwarded, error) {
	batch, rest, err := protocol.NextBatch(records)
	if err != nil || len(rest) > 0 || batch.IsControl() || batch.IsTransactional() || batch.LastOffsetDelta() < 0 {
		return nil, clientError(kerr.InvalidRecord, "The records for a partition must be one batch of data records in format v2.")
	}
	if reason := f.o.Denial(req, p.Topic()); reason != "" {
		return nil, notForwarded(reason)
	}
	mirror, err := p.BeginForward(batch)
	return mirror, admissionError(err)
}

// readmit fails if admitted batches must no longer be sent. Without it, a pause, a handover and the cutover would wait for the
// source's quota, and the source would get the batches that a producer has already sent again.
func (f *Forwarder) readmit(req *handler.ForwardRequest, writes []*write) error {
	if req.Abandoned != nil && req.Abandoned() {
		return notForwarded("The producer has disconnected while the batch was waiting for the source cluster.")
	}
	for _, w := range writes {
		if reason := f.o.Denial(req, w.outcome.Partition.Topic()); reason != "" {
			return notForwarded(reason)
		}
		if err := w.mirror.Recheck(); err != nil {
			return notForwarded("The mirror partition cannot commit it now.").because(err)
		}
	}
	return nil
}

// appendedOf returns the writes that the source has acknowledged, and gives the others their errors.
func appendedOf(writes []*write) (appended []*write) {
	for _, w := range writes {
		if w.Err == nil {
			appended = append(appended, w)
		} else {
			w.outcome.Err = sourceError(w.Err)
		}
	}
	return appended
}

// awaitMirrors returns the writes whose offsets are committed in their mirror partitions, and gives the others their errors.
func (f *Forwarder) awaitMirrors(writes []*write, deadline time.Time) (committed []*write) {
	var wait replication.ProduceWait
	for _, w := range writes {
		wait.AddAppended(w.mirror.EndingAt(w.end()))
	}
	wait.Wait(f.open, time.Until(deadline))
	for i, w := range writes {
		if w.outcome.Err = mirrorError(wait.Err(i)); w.outcome.Err == nil {
			committed = append(committed, w)
		}
	}
	return committed
}

func (f *Forwarder) begin() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.inFlight++; f.inFlight == 1 {
		f.idle = make(chan struct{})
	}
}

func (f *Forwarder) end() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.inFlight--; f.inFlight == 0 {
		close(f.idle)
	}
}

// Busy reports whether a batch may still reach the source.
func (f *Forwarder) Busy() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.inFlight > 0
}

// AwaitIdle returns when no batch is in flight, or when ctx ends.
func (f *Forwarder) AwaitIdle(ctx context.Context) {
	f.mu.Lock()
	idle := f.idle
	f.mu.Unlock()
	if idle == nil {
		return
	}
	select {
	case <-idle:
	case <-ctx.Done():
	}
}

package handler

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
)

const (
	// retryAwaitedFor is how long a connection remembers a refused batch. Its producer may have written it elsewhere.
	retryAwaitedFor = time.Minute
	// mostRetriesAwaited bounds what a connection remembers.
	mostRetriesAwaited = 1024
)

// awaitedRetries are the batches that failed on a connection, and that their idempotent producers will send again.
//
// A log takes any sequence from a producer that it does not know (KIP-360). If it took a batch that was under way behind
// a failed one, it would refuse the retry for ever (KAFKA-15591). So such a batch must follow something in the log.
// The producer may also have written the failed batch to another broker. So the rejection is retriable, and a batch that comes a second
// time is the first in the producer's queue. The zero value is ready. It belongs to the goroutine that sends the connection's responses.
type awaitedRetries struct {
	first map[producerStream]failedBatch
	// until is when the last of them is forgotten.
	until time.Time
}

// producerStream is what one producer writes to one partition. A request names the topic or its id.
type producerStream struct {
	topic     string
	topicID   [16]byte
	partition int32
	producer  int64
	epoch     int16
}

type failedBatch struct {
	// overtaker is the sequence of the first batch that got errOvertakes, or else sequence.
	sequence, overtaker int32
	until               time.Time
}

// errOvertakes replaces OUT_OF_ORDER_SEQUENCE_NUMBER, which is fatal for a producer that has no earlier batch to retry.
var errOvertakes = fmt.Errorf("%w: an earlier batch of the producer has failed, and must be sent again first", kerr.NotEnoughReplicas)

// guardOrder decides whether a batch must follow one of its producer's batches in the log. While earlier requests have no outcome,
// every batch must. If the log then rejects the batch, afterAppend waits for these outcomes and decides again.
func (c *produceCall) guardOrder(r *Request, w *partitionPlan, now time.Time) {
	w.followsDeferred = r.followsDeferred()
	w.overtakes = !w.followsDeferred && r.Conn.retries.overtakenBy(w, c.req.Version, now)
	w.strict = c.fromPreviousLeader || w.overtakes || w.followsDeferred
}

// batchSequence is a batch's place among the batches of its producer.
type batchSequence struct {
	producer   int64
	sequence   int32
	epoch      int16
	idempotent bool
}

func sequenceOf(records []byte) batchSequence {
	batch, _, err := protocol.NextBatch(records)
	if err != nil || batch.ProducerID() < 0 {
		return batchSequence{}
	}
	return batchSequence{batch.ProducerID(), batch.BaseSequence(), batch.ProducerEpoch(), true}
}

func streamOf(w *partitionPlan, version int16) (stream producerStream, sequence int32, idempotent bool) {
	batch := w.dropped
	if w.rec.Records != nil {
		batch = sequenceOf(w.rec.Records)
	}
	if !batch.idempotent {
		return stream, 0, false
	}
	stream = producerStream{partition: w.rec.Partition, producer: batch.producer, epoch: batch.epoch}
	if version >= 13 {
		stream.topicID = w.t.TopicID
	} else {
		stream.topic = w.t.Topic
	}
	return stream, batch.sequence, true
}

// overtakenBy reports whether a batch comes while the retry of another one is awaited.
func (a *awaitedRetries) overtakenBy(w *partitionPlan, version int16, now time.Time) bool {
	if len(a.first) == 0 {
		return false
	}
	stream, sequence, idempotent := streamOf(w, version)
	failed := a.first[stream]
	return idempotent && now.Before(failed.until) && sequence != failed.sequence && sequence != failed.overtaker
}

// noteTopic takes the rejection of a topic whose batches never get a plan.
func (a *awaitedRetries) noteTopic(t *kmsg.ProduceRequestTopic, err *kerr.Error, version int16, now time.Time) {
	out := &kmsg.ProduceResponseTopicPartition{ErrorCode: err.Code}
	for i := range t.Partitions {
		a.note(&partitionPlan{t: t, rec: &t.Partitions[i], out: out, err: err}, version, now)
	}
}

// note takes the outcome of a batch.
func (a *awaitedRetries) note(w *partitionPlan, version int16, now time.Time) {
	if a.first != nil && !now.Before(a.until) {
		a.first = nil
	}
	if w.err == nil && len(a.first) == 0 {
		return
	}
	stream, sequence, idempotent := streamOf(w, version)
	failed, known := a.first[stream]
	switch {
	case !idempotent:
	case w.err == nil:
		delete(a.first, stream)
	case !kerr.IsRetriable(kerr.ErrorForCode(w.out.ErrorCode)):
	case stream.topic != "" && !metadata.ValidTopicName(stream.topic): // it will never be written, and may be long
	case now.Before(failed.until) && sequence != failed.sequence: // the first failure counts
		if errors.Is(w.err, errOvertakes) && failed.overtaker == failed.sequence {
			failed.overtaker, stream.topic = sequence, strings.Clone(stream.topic)
			a.first[stream] = failed
		}
	case known || len(a.first) < mostRetriesAwaited:
		if a.first == nil {
			a.first = map[producerStream]failedBatch{}
		}
		stream.topic = strings.Clone(stream.topic) // the request's memory is used again
		a.until = now.Add(retryAwaitedFor)
		a.first[stream] = failedBatch{sequence, sequence, a.until}
	}
}

package tier

import (
	"context"
	"slices"
	"time"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/replication/tier/object"
)

// A producer retries only the batches that had no response when the former leader failed. Those are among the last of the log.
const (
	retriedChunks = 32
	retriedTime   = 10 * time.Minute
)

// recoverProducers gives a leader that has begun again at the end of the bucket the state of its producers.
func (c *Copier) recoverProducers(ctx context.Context, part *partition) (more bool, err error) {
	led, leads := part.p.Led()
	if !leads || led.Key == nil || !part.p.LacksProducers() {
		return false, nil
	}
	batches, err := lastBatches(ctx, c.chainOf(part.p, led.Key))
	if err != nil && !object.IsLost(err) {
		return false, err
	}
	return false, part.p.RecoverProducers(led.Epoch, led.Key.End, batches)
}

// lastBatches returns producerBatches for the last chunks of a chain. An error comes with the batches that follow its cause.
func lastBatches(ctx context.Context, chain object.Chain) (batches []protocol.Batch, _ error) {
	var items []object.Item
	from, chunks := chain.Key.End, 0
	recent := func(e object.Entry) bool {
		return e.Name.End >= chain.Key.End || e.Age >= chain.Key.Newest-retriedTime.Milliseconds()
	}
	for item, err := range chain.Walk(ctx, recent) {
		if err != nil {
			return nil, err
		}
		items = append(items, item)
	}
	for _, item := range slices.Backward(items) {
		if item.Lost != nil || item.Name.End != from { // the state before a gap would be out of date
			return batches, item.Lost
		}
		f, err := chain.Footers(ctx, item.Ref)
		if err != nil {
			return batches, err
		}
		for _, chunk := range slices.Backward(f.Chunks) {
			data, err := object.ReadChunk(ctx, chain.Store, chain.Folder, item.Name, chunk)
			if err != nil {
				return batches, err
			}
			if batches, chunks = append(producerBatches(data), batches...), chunks+1; chunks == retriedChunks {
				return batches, nil
			}
		}
		from = f.Start
	}
	return batches, nil
}

// producerBatches copies the markers of a chunk, and the headers of the other batches that have a producer id.
func producerBatches(chunk []byte) (batches []protocol.Batch) {
	for b, rest, err := protocol.NextBatch(chunk); err == nil; b, rest, err = protocol.NextBatch(rest) {
		if !b.IsControl() {
			b = b[:protocol.BatchHeaderLen]
		}
		if b.ProducerID() >= 0 {
			batches = append(batches, slices.Clone(b))
		}
	}
	return batches
}

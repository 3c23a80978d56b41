package tier

import (
	"context"
	"slices"
	"time"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/replication"
	"github.com/gregor-broker/gregor/replication/tier/object"
)

// A producer retries only the batches that had no response when the former leader failed. Those are among the last of the log.
const (
	retriedChunks = 32
	retriedTime   = 10 * time.Minute
)

// recoverProducers gives a leader that has begun again at the end of the bucket the state of its producers. The leader waits only for a
// limited time. So each step reads one chunk, the newest first, and hands over all that has been read.
func (c *Copier) recoverProducers(ctx context.Context, part *partition) (more bool, err error) {
	switch led, leads := part.p.Led(); {
	case !leads || led.Key == nil:
	case part.p.LacksProducers():
		if more, err = c.recoverChunk(ctx, part, led); more || err != nil {
			return more, err
		}
	default:
		c.o.Log.Warn().Stringer("partition", part.p.TopicPartition()).
			Msg("the state of the producers was not read from the bucket completely in time; a retried batch may be written twice")
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	part.lastBatches, part.recovers = nil, false
	return false, nil
}

func (c *Copier) recoverChunk(ctx context.Context, part *partition, led replication.Led) (more bool, err error) {
	chain, last := c.chainOf(part.p, led.Key), part.lastBatches
	if last == nil || last.epoch != led.Epoch {
		last = &lastBatches{epoch: led.Epoch, end: led.Key.End, from: led.Key.End}
		if last.items, err = recentItems(ctx, chain); err != nil && !object.IsLost(err) {
			return false, err
		}
		part.lastBatches = last
	}
	if more, err = last.readChunk(ctx, chain); err != nil && !object.IsLost(err) {
		return false, err
	}
	err = part.p.RecoverProducers(led.Epoch, last.end, last.batches, !more)
	return more && err == nil, err
}

// lastBatches collects producerBatches for the last chunks before end.
type lastBatches struct {
	epoch      int32
	end        int64
	batches    []protocol.Batch
	chunksRead int
	// chunks have yet to be read of the object name, which begins at from. items are the objects before it.
	name   object.Name
	from   int64
	chunks []object.Chunk
	items  []object.Item
}

func recentItems(ctx context.Context, chain object.Chain) (items []object.Item, _ error) {
	recent := func(e object.Entry) bool {
		return e.Name.End >= chain.Key.End || e.Age >= chain.Key.Newest-retriedTime.Milliseconds()
	}
	for item, err := range chain.Walk(ctx, recent) {
		if err == nil && !object.IsLost(item.Lost) && item.End == chain.Key.End {
			err = item.Lost // the next attempt may be able to read the newest object
		}
		if err != nil {
			return nil, err
		}
		items = append(items, item)
	}
	return items, nil
}

// readChunk adds the chunk before those that were read. It can be called again after an error.
func (l *lastBatches) readChunk(ctx context.Context, chain object.Chain) (more bool, _ error) {
	for len(l.chunks) == 0 {
		if len(l.items) == 0 {
			return false, nil
		}
		item := l.items[len(l.items)-1]
		if item.Lost != nil || item.Name.End != l.from { // the state before a gap would be out of date
			return false, nil //nolint:nilerr // a lost object ends the search, and the batches after it count
		}
		f, err := chain.Footers(ctx, item.Ref)
		if err != nil {
			return false, err
		}
		l.name, l.from, l.chunks, l.items = item.Name, f.Start, f.Chunks, l.items[:len(l.items)-1]
	}
	data, err := object.ReadChunk(ctx, chain.Store, chain.Folder, l.name, l.chunks[len(l.chunks)-1])
	if err != nil {
		return false, err
	}
	l.batches, l.chunks, l.chunksRead = append(producerBatches(data), l.batches...), l.chunks[:len(l.chunks)-1], l.chunksRead+1
	return l.chunksRead < retriedChunks, nil
}

// producerBatches copies the markers of a chunk, and the headers of the other batches that have a producer id.
func producerBatches(chunk []byte) (batches []protocol.Batch) {
	for b := range protocol.Batches(chunk) {
		if !b.IsControl() {
			b = b[:protocol.BatchHeaderLen]
		}
		if b.ProducerID() >= 0 {
			batches = append(batches, slices.Clone(b))
		}
	}
	return batches
}

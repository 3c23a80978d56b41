package tier

import (
	"container/list"
	"slices"
	"sort"
	"time"

	"github.com/gregor-broker/gregor/replication"
	"github.com/gregor-broker/gregor/replication/tier/object"
	"github.com/gregor-broker/gregor/storage/remote"
)

// A chunk first waits in the queue, then has its memory reserved and is loaded, and then stays until it has been served and its
// memory is needed, or until nobody has used it for keepTime. So the cache never evicts what a reader is waiting for, however many
// partitions are read at once: the others wait their turn.

const (
	// mostAhead is how many chunks are loaded ahead of a reader that reads in order.
	mostAhead = 8
	// mostChunkLoads is how many chunks are loaded at once. With the footers that stays below remote.Slots.
	mostChunkLoads = 32
	// servedTime protects a chunk that was just served, because a fetch may read a partition again before its response leaves.
	servedTime = 100 * time.Millisecond
	// chunkOverhead stands for the bookkeeping of a chunk, so that tiny chunks cannot exceed the limit.
	chunkOverhead = 1 << 10
)

type chunkCache struct {
	capacity int64
	// reserved counts the chunks that are loaded or loading, and evictable those in served.
	reserved, evictable int64
	// stalled counts the chunks that responses have held for keepTime, because their clients do not read.
	stalled int64
	loading int
	// queue has the chunks that wait for memory. served has those that were served and that no slice holds. Both have the oldest
	// chunk first.
	queue, served list.List
}

// layout is what chunks need of their object's footer. It leaves out the list of objects, which is most of the footer, so that a
// chunk can be served after the footer has left its cache.
type layout struct {
	name object.Name
	object.Footer
}

func layoutOf(f *object.Footer) *layout {
	return &layout{name: f.Self().Name, Footer: object.Footer{Start: f.Start, End: f.End, Chunks: f.Chunks, Aborted: f.Aborted}}
}

// from is the first offset that is read from a chunk: a gap before the chunk belongs to it.
func (l *layout) from(index int) int64 {
	if index == 0 {
		return l.Start
	}
	return l.Chunks[index-1].End
}

type chunk struct {
	load
	object.Chunk
	partition *coldPartition
	of        *layout
	index     int
	data      []byte
	// queued and inServed are the chunk's places in the cache's lists, or nil.
	queued, inServed *list.Element
	// asked says that a reader has asked for the chunk, which read-ahead alone has not.
	asked bool
	// reminded says that the readers of a queued chunk were woken, to find out whether they are still there.
	reminded  bool
	wasServed bool
	holders   int
	// heldSince is when the chunk last got its first holder, and stalled says that the cache counts it as stalled.
	heldSince time.Time
	stalled   bool
	// run is how many chunks before this one were read in order.
	run int
}

func (c *chunk) size() int64 { return remote.BufferBytes(int64(c.Bytes)) + chunkOverhead }

// find returns the chunk that an offset is read from, or nil, and its place among the partition's chunks.
func (p *coldPartition) find(offset int64) (*chunk, int) {
	i := sort.Search(len(p.chunks), func(i int) bool { return p.chunks[i].End > offset })
	if i < len(p.chunks) && p.chunks[i].of.from(p.chunks[i].index) <= offset {
		return p.chunks[i], i
	}
	return nil, i
}

// hold returns the loaded chunk of an offset, which the caller must release.
func (r *Reader) hold(log replication.ColdLog, offset int64) (*chunk, error) {
	r.mu.Lock()
	defer r.unlock()
	p := r.partitionOf(log)
	c, _ := p.find(offset)
	if c == nil {
		return nil, r.locate(p, log, offset, true)
	}
	// A failure of read-ahead may be long past.
	if c.dueAgain() || c.err != nil && !c.asked {
		r.drop(c)
		c = r.enqueue(p, c.of, c.index)
	}
	c.asked, c.reminded = true, false
	if err := c.result(); err != nil {
		return nil, err
	}
	if c.holders++; c.holders == 1 {
		c.heldSince = time.Now()
	}
	r.unlist(c)
	return c, nil
}

func (r *Reader) release(c *chunk) {
	r.mu.Lock()
	defer r.unlock()
	if c.holders--; c.holders == 0 && c.stalled {
		c.stalled, r.chunks.stalled = false, r.chunks.stalled-c.size()
	}
	if c.used = time.Now(); c.holders == 0 && c.wasServed {
		c.inServed = r.chunks.served.PushBack(c)
		r.chunks.evictable += c.size()
	}
	r.admit()
}

// unlist takes a chunk out of the served list. The caller holds mu.
func (r *Reader) unlist(c *chunk) {
	if c.inServed != nil {
		r.chunks.served.Remove(c.inServed)
		r.chunks.evictable -= c.size()
		c.inServed = nil
	}
}

// served notes that a reader has got the end of a chunk that it holds, and loads the chunks that it will want next.
func (r *Reader) served(log replication.ColdLog, c *chunk) {
	r.mu.Lock()
	defer r.unlock()
	c.wasServed = true
	p := c.partition
	fairShare := r.chunks.capacity / 2 / object.ChunkBytes / int64(len(r.partitions))
	last := c
	for range min(int64(2*c.run+1), mostAhead, fairShare) {
		if last.End >= log.End {
			return
		}
		next, _ := p.find(last.End)
		if next == nil && last.index+1 == len(last.of.Chunks) {
			_ = r.locate(p, log, last.End, false) // the reader gets the outcome when it arrives there
			return
		}
		if next == nil {
			if next = r.loadAhead(p, last.of, last.index+1); next == nil {
				return
			}
		}
		if next.run = max(next.run, min(c.run+1, mostAhead)); next.inServed == nil {
			next.used = time.Now()
		}
		last = next
	}
}

// loadAhead starts to load a chunk that no reader has asked for yet. It returns nil if readers are waiting for memory, or if the
// chunk would leave them less than half of the cache. The caller holds mu.
func (r *Reader) loadAhead(p *coldPartition, of *layout, index int) *chunk {
	cache := &r.chunks
	if cache.queue.Len() > 0 || cache.reserved-cache.evictable+int64(of.Chunks[index].Bytes) > cache.capacity/2 {
		return nil
	}
	return r.enqueue(p, of, index)
}

// enqueue adds a chunk that the partition lacks. The caller holds mu.
func (r *Reader) enqueue(p *coldPartition, of *layout, index int) *chunk {
	c := &chunk{load: newLoad(), Chunk: of.Chunks[index], partition: p, of: of, index: index}
	_, place := p.find(c.End - 1)
	p.chunks = slices.Insert(p.chunks, place, c)
	c.queued = r.chunks.queue.PushBack(c)
	r.admit()
	return c
}

// admit starts the loads that there is memory for, in the order of the queue. A chunk that does not fit is loaded all the same if
// all other chunks are stalled, or if there is none. So clients that stop reading slow the others down, but cannot stop them. The
// caller holds mu.
func (r *Reader) admit() {
	cache := &r.chunks
	for cache.queue.Len() > 0 && cache.loading < mostChunkLoads {
		c := cache.queue.Front().Value.(*chunk)
		for cache.reserved > cache.stalled && cache.reserved+c.size() > cache.capacity {
			oldest := cache.served.Front()
			if oldest == nil || time.Since(oldest.Value.(*chunk).used) < servedTime {
				return
			}
			r.drop(oldest.Value.(*chunk))
		}
		cache.queue.Remove(c.queued)
		c.queued = nil
		cache.reserved += c.size()
		cache.loading++
		r.spawn(func() { r.loadChunk(c) })
	}
}

func (r *Reader) loadChunk(c *chunk) {
	var data []byte
	err := r.pacer.Wait(r.ctx, int(c.Bytes))
	if err == nil {
		data, err = object.ReadChunk(r.ctx, r.o.Store, c.partition.folder, c.of.name, c.Chunk)
	}
	r.mu.Lock()
	defer r.unlock()
	r.countRequest(c.partition, c.Bytes, err)
	r.chunks.loading--
	if c.data = data; err != nil {
		r.chunks.reserved -= c.size()
	}
	r.finish(c.partition, &c.load, err)
	r.admit()
}

// drop removes a chunk that is neither loading nor held. The caller holds mu.
func (r *Reader) drop(c *chunk) {
	p := c.partition
	p.chunks = slices.DeleteFunc(p.chunks, func(other *chunk) bool { return other == c })
	r.unlist(c)
	switch {
	case c.queued != nil:
		r.chunks.queue.Remove(c.queued)
		r.finish(p, &c.load, nil)
	case c.err == nil:
		r.chunks.reserved -= c.size()
		remote.Recycle(c.data)
		c.data = nil
	}
}

// sweepChunks drops the chunks that nobody has used for keepTime. That includes queued chunks, or the thousands that a consumer left
// behind would delay everybody else. A reader that waits does not ask again by itself, so it is woken halfway, and keeps its place.
// The caller holds mu.
func (r *Reader) sweepChunks(p *coldPartition) {
	for i := len(p.chunks) - 1; i >= 0; i-- {
		switch c := p.chunks[i]; {
		case c.holders > 0 && !c.stalled && time.Since(c.heldSince) >= keepTime:
			c.stalled, r.chunks.stalled = true, r.chunks.stalled+c.size()
		case c.holders > 0 || c.done != nil && c.queued == nil:
		case time.Since(c.used) >= keepTime:
			r.drop(c)
		case c.queued != nil && !c.reminded && time.Since(c.used) >= keepTime/2:
			close(c.done)
			c.done, c.reminded = make(chan struct{}), true
			r.toWake = append(r.toWake, p.arrived)
		}
	}
}

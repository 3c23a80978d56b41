package tier

import (
	"container/list"
	"errors"
	"slices"
	"sort"
	"time"

	"github.com/gregor-broker/gregor/replication"
	"github.com/gregor-broker/gregor/replication/tier/object"
	"github.com/gregor-broker/gregor/storage/remote"
)

// The cache of chunks has one rule: memory and loads go to the request that waits, and among those to the one that asked first.
//
//   - A chunk is pinned while it is loading, while a request waits for it, and while a response holds it. Nothing else is protected.
//   - A load evicts only chunks that are less needed than its own (see need), the least needed and least recently used first.
//   - A consumer whose chunk was given up before it returned keeps its turn in the queue, and its next fetch waits for the chunk
//     (replication.ColdAsk).
//   - A request loads about as much as its response can take (replication.ColdWait), and read-ahead takes at most half of the cache.

const (
	// mostChunkLoads is how many chunks are loaded at once, without those that take longer than longestTurn. ReaderOptions.Threads can
	// raise that to mostRaisedChunkLoads.
	mostChunkLoads       = 32
	mostRaisedChunkLoads = 256
	// chunkOverhead stands for the bookkeeping of a chunk, so that tiny chunks cannot exceed the limit.
	chunkOverhead = 1 << 10
)

// need says how much a chunk is needed.
type need int

const (
	// served: a reader has got the end of the chunk. A chunk that nobody has used for keepTime counts as served in an eviction.
	served need = iota
	// ahead: a reader will probably ask for the chunk.
	ahead
	// asked: a reader has asked for the chunk, and has not got all of it.
	asked
	// awaited: a request waits for the chunk. Only a load has this need, because a loaded chunk is then pinned.
	awaited
)

type chunkCache struct {
	capacity int64
	// reserved counts the chunks that are loaded or loading, and reservedAhead those of them that were not asked for yet.
	reserved, reservedAhead int64
	// stalled counts the chunks that responses have held for keepTime, because their clients do not read, or whose loads hang.
	stalled int64
	loading int
	// queue has the chunks that wait for memory, in the order of their turns.
	queue []*chunk
	// evictable has the loaded chunks that are not pinned, by their need, and the least recently used chunk first.
	evictable [awaited]list.List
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
	need      need
	// reserved says that the cache counts the chunk's memory, and place is the chunk's element in evictable, or nil.
	reserved bool
	place    *list.Element
	holders  int
	// heldSince is when the chunk last got its first holder, and stalled says that the cache counts it as stalled.
	heldSince time.Time
	stalled   bool
}

func (c *chunk) size() int64 { return remote.BufferBytes(int64(c.Bytes)) + chunkOverhead }

// Join implements replication.ColdLoad.
func (c *chunk) Join() {
	r := c.reader
	r.mu.Lock()
	defer r.unlock()
	r.chunks.change(c, c.join)
}

// Leave implements replication.ColdLoad.
func (c *chunk) Leave() {
	r := c.reader
	r.mu.Lock()
	defer r.unlock()
	r.chunks.change(c, c.leave)
	r.admit()
}

// change surrounds every change of a chunk that the counts and lists of the cache depend on, and counts as a use of the chunk.
func (cache *chunkCache) change(c *chunk, change func()) {
	if c.place != nil {
		cache.evictable[c.need].Remove(c.place)
		c.place = nil
	}
	cache.count(c, -c.size())
	change()
	cache.count(c, c.size())
	if c.used = time.Now(); c.data != nil && c.holders+c.waiters == 0 {
		c.place = cache.evictable[c.need].PushBack(c)
	}
}

func (cache *chunkCache) count(c *chunk, bytes int64) {
	if c.reserved {
		cache.reserved += bytes
	}
	if c.reserved && c.need == ahead {
		cache.reservedAhead += bytes
	}
	if c.stalled {
		cache.stalled += bytes
	}
}

// victim returns the chunk that a load with some need evicts next, or nil.
func (cache *chunkCache) victim(by need) *chunk {
	for n := range cache.evictable {
		if c := cache.oldest(need(n)); c != nil && (c.need < by || c.unused()) {
			return c
		}
	}
	return nil
}

func (cache *chunkCache) oldest(n need) *chunk {
	if first := cache.evictable[n].Front(); first != nil {
		return first.Value.(*chunk)
	}
	return nil
}

// find returns the chunk that an offset is read from, or nil, and the place among the partition's chunks of those that end above the
// offset. Chunks overlap if an object was replaced, so any of them may have the offset.
func (p *coldPartition) find(offset int64) (*chunk, int) {
	i := sort.Search(len(p.chunks), func(i int) bool { return p.chunks[i].End > offset })
	for _, c := range p.chunks[i:] {
		if c.of.from(c.index) <= offset {
			return c, i
		}
	}
	return nil, i
}

// errNotLoading is the result of a read that may not start a load.
var errNotLoading = &replication.Pending{}

// hold returns the loaded chunk of an offset, which the caller must release.
func (r *Reader) hold(log replication.ColdLog, offset int64) (*chunk, error) {
	r.mu.Lock()
	defer r.unlock()
	r.lastRead = time.Now()
	p := r.partitionOf(log)
	c, _ := p.find(offset)
	// A failure of read-ahead may be long past. The chunk is located again, because another object may have its records by now.
	if c != nil && (c.dueAgain() || c.err != nil && c.need == ahead) {
		r.drop(c)
		c = nil
	}
	switch {
	case c == nil:
		return nil, r.locate(p, log, offset)
	case c.err != nil:
		return nil, c.result(c)
	case c.data == nil && log.OnlyLoaded:
		return nil, errNotLoading
	}
	r.chunks.change(c, func() {
		c.need = asked
		if c.data == nil {
			return
		}
		if c.holders++; c.holders == 1 {
			c.heldSince = time.Now()
		}
	})
	if c.data == nil {
		if c.ask(log) && !c.reserved {
			r.chunks.queue = slices.DeleteFunc(r.chunks.queue, func(other *chunk) bool { return other == c })
			r.enqueue(c)
		}
		return nil, &replication.Pending{Done: c.done, Load: c, Bytes: int(c.Bytes), Number: c.number, Overdue: c.overdue}
	}
	return c, nil
}

// markServed notes that a reader has got the end of a chunk that it holds. The caller holds mu.
func (r *Reader) markServed(c *chunk) { r.chunks.change(c, func() { c.need = served }) }

func (r *Reader) release(c *chunk) {
	r.mu.Lock()
	defer r.unlock()
	r.chunks.change(c, func() {
		c.holders--
		c.stalled = c.stalled && c.holders > 0
	})
	r.admit()
}

// add gives a partition a chunk that it lacks. The caller holds mu.
func (r *Reader) add(p *coldPartition, of *layout, index int, n need) *chunk {
	c := &chunk{load: r.newLoad(), Chunk: of.Chunks[index], partition: p, of: of, index: index, need: n}
	_, place := p.find(c.End - 1)
	p.chunks = slices.Insert(p.chunks, place, c)
	return c
}

// enqueue gives a chunk its place in the queue. The caller holds mu.
func (r *Reader) enqueue(c *chunk) {
	cache := &r.chunks
	place := sort.Search(len(cache.queue), func(i int) bool { return cache.queue[i].turn > c.turn })
	cache.queue = slices.Insert(cache.queue, place, c)
	r.admit()
}

// chunkLoads is how many chunks are loaded at once.
func (r *Reader) chunkLoads() int {
	if r.o.Threads == nil {
		return mostChunkLoads
	}
	return min(max(r.o.Threads(), mostChunkLoads), mostRaisedChunkLoads)
}

// admit starts the loads that there is memory for, in the order of the queue. The caller holds mu.
func (r *Reader) admit() {
	cache := &r.chunks
	for len(cache.queue) > 0 && cache.loading < r.chunkLoads() {
		c, by := cache.queue[0], awaited
		if c.left {
			by = asked
		}
		fits := r.makeRoom(c.size(), by)
		if !fits && cache.victim(awaited) == nil {
			return
		}
		if cache.queue[0], cache.queue = nil, cache.queue[1:]; fits {
			r.start(c)
			continue
		}
		// Nobody waits for this chunk, and the requests behind it may take the memory.
		r.finish(c.partition, &c.load, nil)
		r.drop(c)
	}
}

// makeRoom evicts chunks until so many bytes fit. They also fit if all other chunks are stalled, or if there is none. So clients that
// stop reading slow the others down, but cannot stop them. The caller holds mu.
func (r *Reader) makeRoom(bytes int64, by need) bool {
	cache := &r.chunks
	for cache.reserved+bytes > cache.capacity {
		victim := cache.victim(by)
		if victim == nil {
			return by > ahead && cache.reserved == cache.stalled
		}
		r.drop(victim)
	}
	return true
}

// start loads a chunk that there is room for. The caller holds mu.
func (r *Reader) start(c *chunk) {
	r.chunks.change(c, func() { c.reserved = true })
	r.chunks.loading++
	r.spawn(func() { r.loadChunk(c) })
}

func (r *Reader) loadChunk(c *chunk) {
	var data []byte
	err := r.pacer.Wait(r.ctx, int(c.Bytes))
	r.mu.Lock()
	c.began = time.Now()
	r.mu.Unlock()
	done := limitTurn(func() {
		r.mu.Lock()
		defer r.unlock()
		r.chunks.loading--
		r.admit()
	})
	if err == nil {
		data, err = object.ReadChunk(r.ctx, r.o.Store, c.partition.folder, c.of.name, c.Chunk)
	}
	done()
	if errors.Is(err, object.ErrDamaged) {
		err = r.explain(c.partition, c.Offset, c.End, err)
	} else {
		err = r.explain(c.partition, c.of.Start, c.of.End, err)
	}
	r.mu.Lock()
	defer r.unlock()
	r.countRequest(c.partition, c.Bytes, err)
	r.chunks.change(c, func() { c.data, c.reserved, c.stalled = data, err == nil, false })
	r.finish(c.partition, &c.load, err)
	r.admit()
}

// drop removes a chunk that has failed, or that is neither queued nor pinned. The caller holds mu.
func (r *Reader) drop(c *chunk) {
	p := c.partition
	p.chunks = slices.DeleteFunc(p.chunks, func(other *chunk) bool { return other == c })
	remote.Recycle(c.data)
	r.chunks.change(c, func() { c.data, c.reserved = nil, false })
}

// sweepChunks frees the chunks that were served keepTime ago, and all chunks of an idle broker. The caller holds mu.
func (r *Reader) sweepChunks(p *coldPartition) {
	idle := time.Since(r.lastRead) >= idleTime
	for i := len(p.chunks) - 1; i >= 0; i-- {
		c := p.chunks[i]
		switch r.noteOverdue(p, &c.load); {
		case !c.stalled && (c.holders > 0 && time.Since(c.heldSince) >= keepTime || c.runsFor(keepTime)):
			r.chunks.change(c, func() { c.stalled = true })
		case c.err != nil && r.expire(p, &c.load), c.place != nil && (idle || c.need == served && c.unused()):
			r.drop(c)
		}
	}
}

package tier

import (
	"time"

	"github.com/gregor-broker/gregor/replication"
	"github.com/gregor-broker/gregor/replication/tier/object"
	"github.com/gregor-broker/gregor/storage/remote"
)

// mostAhead is how many chunks are loaded ahead of a reader that reads in order.
const mostAhead = 8

// readAhead loads the chunks after one whose end a reader has got. The caller holds mu.
//
// The partitions whose records are being read share half of the cache, by the size of their chunks. So neither lookups nor partitions
// with tiny objects take read-ahead away from a busy partition.
func (r *Reader) readAhead(log replication.ColdLog, c *chunk) {
	p := c.partition
	r.setReading(p, c.size())
	p.lastServed = time.Now()
	last, run := c, min(c.run+1, mostAhead)
	for left := min(int64(2*c.run+1), mostAhead, r.chunks.capacity/2/r.reading); left > 0 && last.End < log.End; left-- {
		next, _ := p.find(last.End)
		if next == nil && last.index+1 == len(last.of.Chunks) {
			s, from := r.newSearch(p, log, askChunk), last.End
			r.spawn(func() { s.locateAhead(from, left, run) })
			return
		}
		if next == nil {
			if next = r.loadAhead(p, last.of, last.index+1); next == nil {
				return
			}
		}
		if next.run = max(next.run, run); next.need == ahead {
			r.chunks.change(next, func() {}) // the chunk is still expected
		}
		last = next
	}
}

// setReading sets the size of the chunks that are being read from a partition, or 0. The caller holds mu.
func (r *Reader) setReading(p *coldPartition, bytes int64) {
	r.reading, p.reading = r.reading+bytes-p.reading, bytes
}

// locateAhead looks up the objects that have some chunks from an offset on. They are looked up at once, because each object takes two
// requests, and a quiet partition has thousands of tiny objects. The reader gets any failure when it arrives there.
func (s search) locateAhead(offset, chunks int64, run int) {
	for item, err := range s.chain.Walk(s.ctx, object.Above(offset)) {
		if err != nil || item.Lost != nil || item.Start >= s.log.End {
			return
		}
		s.mu.Lock()
		p, from := s.partitionOf(s.log), max(item.Start, offset)
		if c, _ := p.find(from); c == nil {
			if l, err := s.startLocating(p, s.log, from); err == nil {
				l.run = max(l.run, run)
			}
		}
		s.unlock()
		if chunks -= (item.Bytes + object.ChunkBytes - 1) / object.ChunkBytes; chunks <= 0 {
			return
		}
	}
}

// loadAhead starts to load a chunk that no reader has asked for yet. It returns nil if that would take memory or a load from a
// reader. The caller holds mu.
func (r *Reader) loadAhead(p *coldPartition, of *layout, index int) *chunk {
	cache, bytes := &r.chunks, remote.BufferBytes(int64(of.Chunks[index].Bytes))+chunkOverhead
	if len(cache.queue) > 0 || cache.loading >= r.chunkLoads() {
		return nil
	}
	for cache.reservedAhead+bytes > cache.capacity/2 {
		oldest := cache.oldest(ahead)
		if oldest == nil || !oldest.unused() {
			return nil
		}
		r.drop(oldest)
	}
	if !r.makeRoom(bytes, ahead) {
		return nil
	}
	c := r.add(p, of, index, ahead)
	r.start(c)
	return c
}

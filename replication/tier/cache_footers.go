package tier

import (
	"container/list"
	"context"
	"time"

	"github.com/gregor-broker/gregor/replication/tier/object"
)

const (
	// footerKeepTime is longer than the interval of a scrape, which looks at footers for the lag of groups.
	footerKeepTime = 5 * time.Minute
	// mostFooterLoads is how many footers are loaded at once.
	mostFooterLoads = 24
)

// footerCache keeps the footers that were used last. Reader.mu guards it.
type footerCache struct {
	capacity, bytes int64
	byName          map[footerID]*cachedFooter
	// loaded has the footer that was used longest ago first.
	loaded list.List
	turns  chan struct{}
}

type footerID struct {
	folder string
	name   object.Name
}

type cachedFooter struct {
	id footerID
	// done is closed when footer or err is set.
	done   chan struct{}
	footer *object.Footer
	err    error
	size   int64
	used   time.Time
	place  *list.Element
}

func newFooterCache(capacity int64) footerCache {
	return footerCache{capacity: capacity, byName: map[footerID]*cachedFooter{}, turns: make(chan struct{}, mostFooterLoads)}
}

// trim drops the footers that are too old or too many.
func (f *footerCache) trim() {
	for f.loaded.Len() > 0 {
		oldest := f.loaded.Front().Value.(*cachedFooter)
		if f.bytes <= f.capacity && time.Since(oldest.used) < footerKeepTime {
			return
		}
		f.loaded.Remove(oldest.place)
		delete(f.byName, oldest.id)
		f.bytes -= oldest.size
	}
}

// footersOf returns the footers of a partition, for the goroutine of a lookup. Lookups that need the same footer share one request.
func (r *Reader) footersOf(p *coldPartition) object.Footers {
	return func(ctx context.Context, ref object.Ref) (*object.Footer, error) {
		cache, id := &r.footers, footerID{p.folder, ref.Name}
		r.mu.Lock()
		entry, known := cache.byName[id]
		if !known {
			// A parsed footer is larger than its encoding.
			entry = &cachedFooter{id: id, done: make(chan struct{}), size: 2*int64(ref.FooterBytes) + chunkOverhead}
			cache.byName[id] = entry
		} else if entry.place != nil {
			entry.used = time.Now()
			cache.loaded.MoveToBack(entry.place)
		}
		r.mu.Unlock()
		if !known {
			r.loadFooter(ctx, p, ref, entry)
		}
		<-entry.done
		return entry.footer, entry.err
	}
}

func (r *Reader) loadFooter(ctx context.Context, p *coldPartition, ref object.Ref, entry *cachedFooter) {
	cache := &r.footers
	cache.turns <- struct{}{}
	entry.footer, entry.err = object.ReadFooter(ctx, r.o.Store, p.folder, ref)
	<-cache.turns
	r.mu.Lock()
	defer r.mu.Unlock()
	defer close(entry.done)
	if r.countRequest(p, ref.FooterBytes, entry.err); entry.err != nil {
		delete(cache.byName, entry.id)
		return
	}
	entry.used, entry.place = time.Now(), cache.loaded.PushBack(entry)
	cache.bytes += entry.size
	cache.trim()
}

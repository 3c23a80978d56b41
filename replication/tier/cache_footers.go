package tier

import (
	"container/list"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/replication/tier/object"
	"github.com/gregor-broker/gregor/storage/remote"
)

const (
	// footerKeepTime is longer than the interval of a scrape, which looks at footers for the lag of groups.
	footerKeepTime = 5 * time.Minute
	// remainsKeepTime is how long the result of a listing stands in for a lost footer. An operator may put objects back.
	remainsKeepTime = time.Minute
	// Footers are loaded in three queues, so that a scrape of thousands of partitions, or the listings for a bucket that has lost
	// thousands of objects, delay no consumer. These are the numbers of loads that run at once. Together with the chunks, they fit into
	// the connections that the S3 driver keeps open.
	mostFooterLoadsForReads, mostFooterLoadsForSearches, mostListings = 16, 76, 4
)

// footerCache keeps the footers that were used last. Reader.mu guards it.
type footerCache struct {
	capacity, bytes int64
	byName          map[footerID]*cachedFooter
	// loaded has the footer that was used longest ago first.
	loaded                               list.List
	readTurns, searchTurns, listingTurns chan struct{}
}

type footerID struct {
	folder string
	name   object.Name
	// lost selects the remains of the footer.
	lost bool
}

type cachedFooter struct {
	id footerID
	// done is closed when the load has set the size and footer or remains, or err.
	done         chan struct{}
	footer       *object.Footer
	remains      *object.Remains
	err          error
	size         int64
	loaded, used time.Time
	place        *list.Element
}

func newFooterCache(capacity int64) footerCache {
	return footerCache{
		capacity: capacity, byName: map[footerID]*cachedFooter{}, readTurns: make(chan struct{}, mostFooterLoadsForReads),
		searchTurns: make(chan struct{}, mostFooterLoadsForSearches), listingTurns: make(chan struct{}, mostListings),
	}
}

// trim drops the footers that are too old or too many.
func (f *footerCache) trim() {
	for f.loaded.Len() > 0 {
		oldest := f.loaded.Front().Value.(*cachedFooter)
		if f.bytes <= f.capacity && time.Since(oldest.used) < footerKeepTime {
			return
		}
		f.drop(oldest)
	}
}

func (f *footerCache) drop(entry *cachedFooter) {
	f.loaded.Remove(entry.place)
	delete(f.byName, entry.id)
	f.bytes -= entry.size
}

// use returns the entry that is loaded or loading, or nil.
func (f *footerCache) use(id footerID) *cachedFooter {
	entry := f.byName[id]
	switch {
	case entry == nil || entry.place == nil:
	case id.lost && time.Since(entry.loaded) >= remainsKeepTime:
		f.drop(entry)
		return nil
	default:
		entry.used = time.Now()
		f.loaded.MoveToBack(entry.place)
	}
	return entry
}

// cached returns an entry of the cache, and runs load in its turn if there is none. Lookups that need the same entry share one load.
// An entry is added only when its turn has come, so that no lookup waits in the queue of another. Failures are not kept.
func (r *Reader) cached(id footerID, turns chan struct{}, load func(*cachedFooter)) *cachedFooter {
	cache := &r.footers
	r.mu.Lock()
	entry := cache.use(id)
	r.mu.Unlock()
	if entry == nil {
		entry = r.loadInTurn(id, turns, load)
	}
	<-entry.done
	return entry
}

func (r *Reader) loadInTurn(id footerID, turns chan struct{}, load func(*cachedFooter)) *cachedFooter {
	cache := &r.footers
	turns <- struct{}{}
	defer limitTurn(func() { <-turns })()
	r.mu.Lock()
	defer r.mu.Unlock()
	if entry := cache.use(id); entry != nil {
		return entry
	}
	entry := &cachedFooter{id: id, done: make(chan struct{})}
	defer close(entry.done)
	cache.byName[id] = entry
	r.mu.Unlock()
	load(entry)
	r.mu.Lock()
	if entry.err != nil {
		delete(cache.byName, id)
		return entry
	}
	entry.loaded, entry.used, entry.place = time.Now(), time.Now(), cache.loaded.PushBack(entry)
	cache.bytes += entry.size
	cache.trim()
	r.keepSweeping()
	return entry
}

// chainOf returns the objects of a key, for the goroutine of a lookup.
func (r *Reader) chainOf(p *coldPartition, key *metadata.Tier, turns chan struct{}) object.Chain {
	return object.Chain{
		Store: r.store, Folder: p.folder, Key: key,
		Footers: func(ctx context.Context, ref object.Ref) (*object.Footer, error) {
			entry := r.cached(footerID{p.folder, ref.Name, false}, turns, func(entry *cachedFooter) {
				entry.footer, entry.err = object.ReadFooter(ctx, r.store, p.folder, ref)
				entry.size = 2*int64(ref.FooterBytes) + chunkOverhead // a parsed footer is larger than its encoding
				r.mu.Lock()
				defer r.mu.Unlock()
				r.countRequest(p, ref.FooterBytes, entry.err)
			})
			return entry.footer, entry.err
		},
		Rebuilt: func(_ context.Context, lost object.Ref, rebuild func() (*object.Remains, error)) (*object.Remains, error) {
			entry := r.cached(footerID{p.folder, lost.Name, true}, r.footers.listingTurns, func(entry *cachedFooter) {
				if entry.remains, entry.err = rebuild(); entry.err == nil {
					entry.size = entry.remains.Size() + chunkOverhead
				}
			})
			return entry.remains, entry.err
		},
	}
}

// storeOf returns the whole store that a Getter is part of. With a mere Getter, a lost footer hides the objects that it lists.
func storeOf(getter object.Getter) remote.Store {
	if store, is := getter.(remote.Store); is {
		return store
	}
	return onlyGets{getter}
}

type onlyGets struct{ object.Getter }

func (onlyGets) Put(context.Context, string, io.Reader, int64) error { return errors.ErrUnsupported }

func (onlyGets) Delete(context.Context, string) error { return errors.ErrUnsupported }

func (onlyGets) List(context.Context, string, string, int) ([]remote.Object, error) {
	return nil, fmt.Errorf("an object is lost, and the store cannot list the others: %w", errors.ErrUnsupported)
}

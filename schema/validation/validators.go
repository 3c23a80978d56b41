package validation

import (
	"container/list"
	"context"
	"sync"

	"github.com/gregor-broker/gregor/schema/schemacheck"
)

const (
	// mostLoading bounds the memory for texts and for parsing.
	mostLoading = 4
	// entryBytes is the weight of a cached version besides its validator.
	entryBytes = 1 << 10
)

// validators is the cache of parsed versions. It drops the least recently used versions first.
type validators struct {
	registry Registry
	tasks    *tasks
	limit    int
	loading  chan struct{}

	mu      sync.Mutex
	entries map[schemacheck.Version]*parsedVersion
	byUse   list.List // of the loaded entries, the most recently used last
	bytes   int
}

// parsedVersion is an entry of the cache.
type parsedVersion struct {
	version schemacheck.Version
	// done is closed when the next three fields are set.
	done chan struct{}
	// validator is nil if the version cannot be parsed, or is larger than the cache.
	validator schemacheck.Validator
	bytes     int
	// err says that the registry has not responded. Such an entry has left the cache.
	err error

	// place is guarded by validators.mu.
	place *list.Element
}

func (p *parsedVersion) isLoaded() bool {
	select {
	case <-p.done:
		return p.err == nil
	default:
		return false
	}
}

func (p *parsedVersion) await(ctx context.Context) error {
	if p.isLoaded() { // also after the deadline
		return nil
	}
	select {
	case <-p.done:
		return p.err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func newValidators(r Registry, t *tasks, limit int) *validators {
	return &validators{registry: r, tasks: t, limit: limit, loading: make(chan struct{}, mostLoading), entries: map[schemacheck.Version]*parsedVersion{}}
}

// get returns the entry of a version, and begins to load the version if it is new.
func (c *validators) get(v schemacheck.Version) *parsedVersion {
	v.SoftDeleted = false // A soft deletion does not change the schema.
	c.mu.Lock()
	defer c.mu.Unlock()
	if p := c.entries[v]; p != nil {
		if p.place != nil {
			c.byUse.MoveToBack(p.place)
		}
		return p
	}
	p := &parsedVersion{version: v, done: make(chan struct{}), bytes: entryBytes}
	c.entries[v] = p
	c.tasks.start(func(ctx context.Context) { c.load(ctx, p) })
	return p
}

func (c *validators) load(ctx context.Context, p *parsedVersion) {
	defer close(p.done)
	c.loading <- struct{}{}
	validator, err := c.registry.LoadValidator(ctx, p.version)
	<-c.loading
	if validator != nil && p.bytes+validator.Size() <= c.limit {
		p.validator = validator
		p.bytes += validator.Size()
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	if p.err = err; err != nil {
		delete(c.entries, p.version)
		return
	}
	p.place = c.byUse.PushBack(p)
	c.bytes += p.bytes
	for c.bytes > c.limit {
		oldest := c.byUse.Remove(c.byUse.Front()).(*parsedVersion)
		delete(c.entries, oldest.version)
		c.bytes -= oldest.bytes
	}
}

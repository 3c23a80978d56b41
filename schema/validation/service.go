package validation

import (
	"context"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/broker/access"
	"github.com/gregor-broker/gregor/internal/incident"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/schema/schemacheck"
)

// Registry is the way to the registry's leader, as in rest.Server.
type Registry interface {
	ListVersions(ctx context.Context, queries []schemacheck.Query) ([]schemacheck.Listing, error)
	LoadValidator(ctx context.Context, v schemacheck.Version) (schemacheck.Validator, error)
}

// Options say what a Service works with.
type Options struct {
	Registry Registry
	// SchemasTopicID returns the zero id while the registry has no topic.
	SchemasTopicID func() metadata.ID
	// MayReadSubject is nil without an authorizer.
	MayReadSubject func(client access.Client, subject string) bool
	Incidents      *incident.Tally
	// MemoryLimit is the memory of the process, or 0 if it is not known.
	MemoryLimit int64
	Log         zerolog.Logger
}

// Service validates the batches of one broker. It has no goroutine until a topic asks for validation.
type Service struct {
	o          Options
	tasks      *tasks
	snapshots  *snapshots
	validators *validators
	deferred   deferredMemory
	counts     counts
}

// unusedFor is how long a snapshot or a series of the metric is certain to outlive its last use.
const unusedFor = time.Hour

// New returns a Service.
func New(o Options) *Service {
	t := &tasks{}
	t.ctx, t.cancel = context.WithCancel(context.Background())
	return &Service{
		o: o, tasks: t,
		snapshots:  newSnapshots(o.Registry, t, o.Log),
		validators: newValidators(o.Registry, t, memoryShare(o.MemoryLimit)),
		deferred:   deferredMemory{limit: memoryShare(o.MemoryLimit), byTopic: map[string]int{}},
		counts:     counts{series: map[labels]*series{}},
	}
}

// memoryShare is the limit for the validators, and again for the deferred batches.
func memoryShare(process int64) int {
	const most = 32 << 20 // as for the registry's own parsed schemas
	if process <= 0 {
		return most
	}
	return int(min(process/16, most))
}

// Close ends the service's goroutines.
func (s *Service) Close() {
	s.tasks.mu.Lock()
	s.tasks.cancel()
	s.tasks.mu.Unlock()
	s.tasks.running.Wait()
}

// tasks are the service's goroutines.
type tasks struct {
	ctx     context.Context
	cancel  context.CancelFunc
	mu      sync.Mutex
	running sync.WaitGroup
}

// start does nothing after Service.Close.
func (t *tasks) start(task func(context.Context)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.ctx.Err() == nil {
		t.running.Go(func() { task(t.ctx) })
	}
}

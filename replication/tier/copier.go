package tier

import (
	"context"
	"errors"
	"fmt"
	"math/bits"
	"sync"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/replication"
	"github.com/gregor-broker/gregor/replication/tier/object"
	"github.com/gregor-broker/gregor/storage/remote"
)

// CopierOptions is what a Copier needs. All fields but MemoryLimit are required.
type CopierOptions struct {
	Store  remote.Store
	Bucket *Bucket
	// URL names the bucket in messages, and has no secret.
	URL    string
	Dirs   []string
	Config *config.Values
	Image  func() *metadata.Image
	// AlterTier is Controller.AlterTier.
	AlterTier func(context.Context, []metadata.TierChange) ([]metadata.TierResult, error)
	// AskProducers sends a request to another broker, which calls Partition.ProducersAtStart.
	AskProducers func(ctx context.Context, leader int32, req replication.ProducersRequest) ([]byte, error)
	Now          func() time.Time
	Log          zerolog.Logger
	// MemoryLimit is how many bytes the process may use. A large broker uploads more objects at once.
	MemoryLimit int64
}

// Copier copies the partitions that this broker leads to the bucket, and keeps their tier keys. It implements replication.Tiering.
type Copier struct {
	o    CopierOptions
	dirs map[string]*directory
	// interval is how often retention and the waits are checked, unless longestWait is shorter.
	interval time.Duration
	// ownKeep serves until the cluster has a keep time.
	ownKeep time.Duration
	limit   *uploadLimit

	// mu guards the map, the queues of the directories, and the fields of each partition that say so. No I/O happens under it.
	mu         sync.Mutex
	partitions map[*replication.Partition]*partition
	counters   copyCounters
}

const (
	// alterTimeout bounds a request to the controller.
	alterTimeout = 10 * time.Second
	// quietWait is how long the records of a quiet partition wait for their object, so that the bucket gets few tiny objects.
	quietWait = 6 * time.Hour
)

// longestWait limits the waits that keep deleted records in the bucket to a part of the cluster's keep time: that of an object
// with erased records for its replacement, and that of a quiet partition whose records are in bundles.
func (c *Copier) longestWait() time.Duration {
	keep := c.ownKeep
	if ms := c.o.Image().Backup().KeepMs; ms > 0 {
		keep = time.Duration(ms) * time.Millisecond
	}
	return max(min(quietWait, keep/4), scanEvery)
}

// NewCopier starts nothing.
func NewCopier(o CopierOptions) *Copier {
	c := &Copier{
		o: o, dirs: map[string]*directory{}, partitions: map[*replication.Partition]*partition{},
		ownKeep: o.Config.Duration("remote.storage.keep.ms"),
	}
	c.interval = o.Config.Duration("remote.log.manager.task.interval.ms")
	c.limit = newUploadLimit(func() int64 { return o.Config.Int64("remote.log.manager.copy.max.bytes.per.second") })
	for _, path := range o.Dirs {
		c.dirs[path] = &directory{
			path: path, wake: make(chan struct{}, 1), putting: make(chan struct{}, max(remote.Slots/2/len(o.Dirs), 1)),
			// A trim has its object in memory, and an upload only one chunk.
			uploads: newQueue(c.copyNext, leastUploadsOfDirectory-1), expiries: newQueue(c.expire, 0), trims: newQueue(c.trim, 0),
			recoveries: newQueue(c.recoverProducers, 3),
		}
		c.dirs[path].uploads.mostStalled = cap(c.dirs[path].putting)
		c.dirs[path].uploads.wantedObjects = c.uploadsByBacklog
	}
	return c
}

// A store limits each connection, but hardly their sum. These decide how many objects of the largest size are uploaded at once.
const (
	leastUploadsOfDirectory = 4
	mostDefaultUploads      = 12
	memoryPerUpload         = 128 << 20
)

// uploadsByBacklog is the budget by backlog of each directory's uploads, in objects. Kafka's setting can only raise it, because files
// that come from Kafka have numbers that were chosen for whole segments.
func (c *Copier) uploadsByBacklog() int64 {
	const key = "remote.log.manager.copier.thread.pool.size"
	uploads := min(c.o.MemoryLimit/memoryPerUpload, mostDefaultUploads)
	if c.o.Config.IsSet(key) {
		uploads = max(uploads, min(int64(c.o.Config.Int(key)), remote.Slots/2))
	}
	dirs := int64(len(c.o.Dirs))
	return max((uploads+dirs-1)/dirs, leastUploadsOfDirectory) - 1 // one object is in the other budget
}

// Run works until ctx ends.
func (c *Copier) Run(ctx context.Context, partitions *replication.Manager) {
	var running sync.WaitGroup
	for _, path := range c.o.Dirs {
		d := c.dirs[path]
		running.Go(func() { c.scanLoop(ctx, d, partitions) })
		for _, q := range []*queue{d.uploads, d.expiries, d.trims, d.recoveries} {
			running.Go(func() { c.serve(ctx, q) })
		}
	}
	running.Wait()
}

// Pace waits until remote.log.manager.copy.max.bytes.per.second lets the broker upload more of a bundle or a restore point.
func (c *Copier) Pace(ctx context.Context, bytes int) error { return c.limit.waitForBackup(ctx, bytes) }

// Wake implements replication.Tiering.
func (c *Copier) Wake(p *replication.Partition) {
	if d := c.dirs[p.LogDir()]; d != nil {
		signal(d.wake)
	}
}

// LeadersProducers implements replication.Tiering.
func (c *Copier) LeadersProducers(ctx context.Context, leader int32, req replication.ProducersRequest) ([]byte, error) {
	state, err := c.o.AskProducers(ctx, leader, req)
	c.countProducerRequest(req.Topic, err)
	return state, err
}

// Trouble implements replication.Tiering.
func (c *Copier) Trouble() error {
	for _, path := range c.o.Dirs {
		if err := c.dirs[path].problem.Load(); err != nil {
			return fmt.Errorf("records cannot be copied to the bucket %s: %w", c.o.URL, *err)
		}
	}
	return nil
}

func signal(ch chan struct{}) {
	select {
	case ch <- struct{}{}:
	default:
	}
}

// partition is what the copier remembers of a partition that this broker leads. None of it has to survive a restart.
type partition struct {
	p *replication.Partition
	// oldest is the oldest object that retention has last left. Only the expiry task uses it.
	oldest object.Entry
	// lastBatches is the progress of the recovery task, or nil.
	lastBatches *lastBatches
	// activity is that of the upload task.
	activity activity

	// writing has a value while a task stores objects of the partition. That task owns the fields below it.
	writing chan struct{}
	// stored is an object that has yet to enter the key, or nil.
	stored *storedObject
	// trimmed is the result of a trim that has yet to enter the key, or nil.
	trimmed  *trimmed
	repair   *repair
	readBack *readBack
	// failingSince is when the attempts of mend began to end with errMayPass, or zero.
	failingSince time.Time
	// lastNumber is Name.Random of the last object that was begun.
	lastNumber uint64
	// lostHead is a newest object that mend has found lost beyond repair. The next object lists its offsets as lost.
	lostHead metadata.TierObject

	// These fields are under Copier.mu.
	dir                            *directory
	listing                        int64 // the last listing of dir that found the broker leading
	upload, expiry, trim, recovery task
	// verifyRequests counts the calls of markUnverified that mend has yet to handle. mendedRevision is the revision of the
	// key that mend last handled.
	verifyRequests, mendedRevision int64
	// reportedTo is the end of the loss that NoteLoss has last accepted, at reportedAt.
	reportedTo int64
	reportedAt time.Time
	// recovers says that the recovery task has yet to finish or to give up.
	recovers bool
	// askedLog says that the log was asked how long its records have waited.
	askedLog bool
	// waitingSince is when committed records were first seen that are not copied, and dueSince when their copy became due. Both are
	// zero if there are none.
	waitingSince, dueSince time.Time
	// wantsSeries says why the partition needs a new series although its key continues the log, or is empty.
	wantsSeries string
	// series is a whole copy that is under way. An upload that is running owns its content.
	series *series
	// uncopiedBytes is what the uploads had left at the last look.
	uncopiedBytes int64
	gauges        TopicCopies
	retention     RetentionUse
}

// startWriting waits until no other task stores objects of the partition. The cleanup relies on that; see object.Chain.Leftovers.
func (part *partition) startWriting(ctx context.Context) (done func(), _ error) {
	return takeTurn(ctx, part.writing)
}

// takeTurn waits for room in a channel that has a value for each task of some kind.
func takeTurn(ctx context.Context, turns chan struct{}) (done func(), _ error) {
	select {
	case turns <- struct{}{}:
		return func() { <-turns }, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (part *partition) tasks() [4]*task {
	return [...]*task{&part.upload, &part.expiry, &part.trim, &part.recovery}
}

// busy says that a task of the partition is queued or running. The caller holds Copier.mu.
func (part *partition) busy() bool {
	return part.upload.busy || part.expiry.busy || part.trim.busy || part.recovery.busy
}

// logResult logs the result of an attempt that has followed so many failures. A partition that keeps failing by itself is logged ever
// more seldom, because there may be thousands.
func (c *Copier) logResult(p *replication.Partition, err error, outage bool, failures int) {
	switch tp := p.TopicPartition(); {
	case outage:
		c.o.Log.Warn().Err(err).Str("bucket", c.o.URL).Stringer("partition", tp).Msg("the bucket fails; records stay on disk until they are copied")
	case err == nil && failures > 0:
		c.o.Log.Info().Stringer("partition", tp).Msg("the partition uses the bucket again")
	case err == nil, bits.OnesCount(uint(failures)) > 1:
	case errors.Is(err, kerr.RequestTimedOut), errors.Is(err, kerr.NotController), errors.Is(err, context.DeadlineExceeded):
		c.o.Log.Warn().Err(err).Stringer("partition", tp).Msg("the controller did not store the tier key; trying again")
	case errors.Is(err, remote.ErrUnavailable):
		c.o.Log.Warn().Err(err).Str("bucket", c.o.URL).Stringer("partition", tp).Msg("a request to the bucket has failed; trying again")
	default:
		c.o.Log.Error().Err(err).Str("bucket", c.o.URL).Stringer("partition", tp).Msg("cannot copy or expire the records of a partition in the bucket")
	}
}

// errSuperseded says that the leadership, the key or the log has changed during a task. The next scan decides what is left to do.
var errSuperseded = errors.New("the partition has changed")

func superseded(err error) bool {
	for _, cause := range []error{
		errSuperseded, kerr.InvalidUpdateVersion, kerr.FencedLeaderEpoch, kerr.StaleBrokerEpoch, kerr.NotLeaderForPartition,
		kerr.UnknownTopicID, kerr.UnknownTopicOrPartition, kerr.OffsetOutOfRange,
	} {
		if errors.Is(err, cause) {
			return true
		}
	}
	return false
}

// wholeBucketFails says whether other partitions would fail like a task that has ended with err. The error alone seldom tells: a
// permission, a key of the encryption or a limit of the request rate can concern some objects only. So the id object decides.
func (c *Copier) wholeBucketFails(ctx context.Context, err error) bool {
	switch {
	case err == nil, errors.As(err, new(*kerr.Error)): // the errors of logs and of the controller have Kafka's codes
		return false
	case errors.Is(err, remote.ErrFull), errors.Is(err, remote.ErrNoBucket), errors.Is(err, ErrWrongBucket), errors.Is(err, errOutdatedBucket):
		return true
	}
	return c.o.Bucket.Check(ctx) != nil
}

// chainOf returns the objects of a key, for one task. It reads each footer once, so that all walks of the task find the same.
func (c *Copier) chainOf(p *replication.Partition, key *metadata.Tier) object.Chain {
	folder, footers, remains := c.folder(p, key), remembered[*object.Footer](), remembered[*object.Remains]()
	return object.Chain{
		Store: c.o.Store, Folder: folder, Key: key, Rebuilt: remains,
		Gaps: c.o.Image().Gaps(metadata.PartitionID{Topic: p.TopicID(), Partition: p.Index()}),
		Footers: func(ctx context.Context, ref object.Ref) (*object.Footer, error) {
			return footers(ctx, ref, func() (*object.Footer, error) { return object.ReadFooter(ctx, c.o.Store, folder, ref) })
		},
	}
}

func remembered[T any]() func(context.Context, object.Ref, func() (T, error)) (T, error) {
	known := map[object.Ref]func() (T, error){}
	return func(_ context.Context, ref object.Ref, load func() (T, error)) (T, error) {
		if known[ref] == nil {
			known[ref] = sync.OnceValues(load)
		}
		return known[ref]()
	}
}

func (c *Copier) folder(p *replication.Partition, key *metadata.Tier) string {
	return object.Folder(c.o.Image().ClusterID, key.Folder, p.Index())
}

func changeOf(p *replication.Partition, led replication.Led, next metadata.Tier) metadata.TierChange {
	ch := metadata.TierChange{
		PartitionID: metadata.PartitionID{Topic: p.TopicID(), Partition: p.Index()}, LeaderEpoch: led.Epoch, Folder: next.Folder, Next: next,
	}
	if led.Key != nil {
		ch.Expect = led.Key.Revision
	}
	return ch
}

// alter asks for the key that next computes from the present state, in the leader epoch in which the task began. It computes the
// key again if another task has changed it in between. next reports false if the task's result no longer fits.
func (c *Copier) alter(ctx context.Context, p *replication.Partition, epoch int32, next func(replication.Led) (metadata.Tier, bool)) (err error) {
	const attempts = 3
	ctx, cancel := context.WithTimeout(ctx, alterTimeout)
	defer cancel()
	for range attempts {
		led, leads := p.Led()
		if !leads || led.Epoch != epoch {
			return errSuperseded
		}
		key, fits := next(led)
		if !fits {
			return errSuperseded
		}
		var results []metadata.TierResult
		if results, err = c.o.AlterTier(ctx, []metadata.TierChange{changeOf(p, led, key)}); err != nil {
			return err
		}
		if err = results[0].Err; !errors.Is(err, kerr.InvalidUpdateVersion) {
			return err
		}
	}
	return err
}

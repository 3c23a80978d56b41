package tier

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/internal/pace"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/replication"
	"github.com/gregor-broker/gregor/replication/tier/object"
	"github.com/gregor-broker/gregor/storage"
	"github.com/gregor-broker/gregor/storage/remote"
)

// ReaderOptions goes with NewReader.
type ReaderOptions struct {
	// Store should be a remote.Store, because only a listing finds the objects behind a lost footer.
	Store     object.Getter
	ClusterID func() string
	// CacheBytes is remote.storage.cache.bytes. Footers may take a quarter, and chunks take the rest.
	CacheBytes int64
	// BytesPerSecond returns remote.log.manager.fetch.max.bytes.per.second.
	BytesPerSecond func() int64
	Log            zerolog.Logger
	// Threads is optional. It returns remote.log.reader.threads.
	Threads func() int
	// Lost is optional. It is told where an object ends that the store lacks or has damaged; see Copier.NoteLoss.
	Lost func(topic string, partition int32, end int64)
	// Image is optional. With it, an object counts as lost only after CheckNewestPoint.
	Image func() *metadata.Image
	// Gaps is optional. It returns object.Chain.Gaps, and does not block.
	Gaps func(topic string, partition int32) []metadata.Gap
}

// Reader serves the cold records of all partitions of a broker from a cache in memory, and implements replication.Cold. No method
// blocks: what is missing is loaded by a goroutine of its own, which does not end with the request that caused it. A client that
// gives up after half a second therefore finds the data at its next try.
//
// reader_lookup.go finds things in footers, reader_ahead.go reads ahead, cache_chunks.go holds records, and cache_footers.go holds
// footers. One lock guards everything, and is never held across a request. An idle Reader has no goroutine, no timer and no records.
type Reader struct {
	o     ReaderOptions
	store remote.Store
	ctx   context.Context
	stop  context.CancelFunc
	loads sync.WaitGroup
	pacer *pace.Pacer

	mu         sync.Mutex
	partitions map[seriesID]*coldPartition
	lookups    int
	chunks     chunkCache
	footers    footerCache
	topics     map[string]*TopicReads
	all        TopicReads
	damaged    int64
	lastNumber int64
	// lastRead is when somebody last asked for records, and reading is the sum of coldPartition.reading.
	lastRead time.Time
	reading  int64
	// sweeper is not nil while something is cached.
	sweeper *time.Timer
	// toWake has the partitions whose readers unlock will wake.
	toWake []func()
}

const (
	// keepTime is how long a served chunk or the result of a lookup stays after its last use.
	keepTime = 10 * time.Second
	// idleTime is how long nobody must have asked for records before the broker frees all chunks.
	idleTime = 3 * time.Minute
	// failureTime is how long a failure is reported before the next try, so that clients that retry at once do not flood the bucket.
	failureTime = time.Second
	sweepEvery  = time.Second
	// longestTurn is how long a load keeps the next load waiting. A dead node of a store makes only some objects hang.
	longestTurn = time.Second
)

// limitTurn calls end once: when the returned function is called, or after longestTurn. The load itself goes on.
func limitTurn(end func()) (done func()) {
	timer := time.AfterFunc(longestTurn, end)
	return func() {
		if timer.Stop() {
			end()
		}
	}
}

// seriesID names a chain of objects, within which an offset always has the same record.
type seriesID struct {
	// topic tells an undeleted topic from the deleted one, whose series it continues with other records.
	topic     metadata.ID
	folder    metadata.ID
	partition int32
	series    int64
}

// coldPartition is what the Reader has of one partition.
type coldPartition struct {
	id      seriesID
	topic   string
	folder  string
	arrived func()
	chunks  []*chunk // in the order of their ends
	lookups map[query]*lookup
	// reading is the size of the chunk that was served at lastServed, and 0 from keepTime later on.
	reading    int64
	lastServed time.Time
}

// load is what chunks and lookups have in common: readers wait for it, and it may fail.
type load struct {
	reader *Reader
	// done is nil once the load has ended.
	done chan struct{}
	err  error
	// used is when a reader last asked, and reported when a reader first got err.
	used, reported time.Time
	// began is zero while the load waits for memory or is throttled. overdue is replication.Pending.Overdue.
	began   time.Time
	overdue bool
	// number is replication.Pending.Number. turn is the place of the load in the queue, or 0 if no reader has asked for records.
	number, turn int64
	// waiters counts the requests that have joined the load. left says that all have left, and that nobody has asked since.
	waiters int
	left    bool
	// run is how many chunks before this one were read in order.
	run int
}

// newLoad numbers a load. The caller holds mu.
func (r *Reader) newLoad() load {
	r.lastNumber++
	return load{reader: r, number: r.lastNumber, done: make(chan struct{}), used: time.Now()}
}

// ask notes that a reader wants the records of a load, and reports whether the load has got an earlier turn.
func (l *load) ask(log replication.ColdLog) bool {
	before := l.turn
	l.left, l.turn = false, min(cmp.Or(before, l.number), cmp.Or(log.Turn, l.number))
	return l.turn != before
}

func (l *load) join()  { l.waiters, l.left = l.waiters+1, false }
func (l *load) leave() { l.waiters, l.left = l.waiters-1, l.waiters == 1 }

func (l *load) unused() bool { return time.Since(l.used) >= keepTime }

// result returns Pending, the failure, or nil. of is the chunk or the lookup that the load is part of.
func (l *load) result(of replication.ColdLoad) error {
	if l.used = time.Now(); l.done != nil {
		return &replication.Pending{Done: l.done, Load: of}
	}
	if l.err != nil && l.reported.IsZero() {
		l.reported = l.used
	}
	return l.err
}

// expire reports whether the outcome of a load can be forgotten. A fetch that has seen a failure waits on, and is woken for the next
// try. The caller holds mu.
func (r *Reader) expire(p *coldPartition, l *load) bool {
	if l.dueAgain() {
		r.toWake = append(r.toWake, p.arrived)
		return true
	}
	return l.done == nil && l.waiters == 0 && l.unused()
}

// runsFor says that the load has been under way for some time.
func (l *load) runsFor(d time.Duration) bool {
	return l.done != nil && !l.began.IsZero() && time.Since(l.began) > d
}

// noteOverdue lets the requests that wait for a load go on to their other partitions once its turn is over. The caller holds mu.
func (r *Reader) noteOverdue(p *coldPartition, l *load) {
	if !l.overdue && l.runsFor(longestTurn) {
		l.overdue, r.toWake = true, append(r.toWake, p.arrived)
	}
}

// dueAgain says that the load has failed, and that readers have had time to see that.
func (l *load) dueAgain() bool { return !l.reported.IsZero() && time.Since(l.reported) >= failureTime }

// NewReader returns a Reader, which must be closed.
func NewReader(o ReaderOptions) *Reader {
	r := &Reader{o: o, store: storeOf(o.Store), partitions: map[seriesID]*coldPartition{}, topics: map[string]*TopicReads{}}
	r.ctx, r.stop = context.WithCancel(context.Background())
	r.pacer = newPacer(o.BytesPerSecond)
	r.footers = newFooterCache(o.CacheBytes / 4)
	r.chunks.capacity = o.CacheBytes - r.footers.capacity
	return r
}

// Close ends all loads.
func (r *Reader) Close() {
	r.mu.Lock()
	r.stop()
	if r.sweeper != nil {
		r.sweeper.Stop()
	}
	r.mu.Unlock()
	r.loads.Wait()
}

// unlock releases mu, and then wakes readers, because that takes the locks of their partitions.
func (r *Reader) unlock() {
	wake := r.toWake
	r.toWake = nil
	r.mu.Unlock()
	for _, arrived := range wake {
		arrived()
	}
}

// spawn runs a load, unless the Reader is closed. The caller holds mu.
func (r *Reader) spawn(load func()) {
	if r.ctx.Err() == nil {
		r.loads.Go(load)
	}
}

// finish ends a load, and has its readers try again. The caller holds mu.
func (r *Reader) finish(p *coldPartition, l *load, err error) {
	close(l.done)
	l.done, l.used = nil, time.Now()
	if err != nil {
		// The cause is only text, so that no error of a lower layer decides the error code.
		l.err = fmt.Errorf("%w: cannot read %s-%d from the bucket: %s", replication.ErrColdRead, p.topic, p.id.partition, err.Error())
		r.noteFailure(p, err)
	}
	r.toWake = append(r.toWake, p.arrived)
}

// explain adds the offsets that cannot be read to the error of a lost object. A file system that is not mounted lacks every object, so
// an object counts as lost only if the store has the id object. explain may block.
func (r *Reader) explain(p *coldPartition, start, end int64, err error) error {
	if !object.IsLost(err) {
		return err
	}
	r.reportLoss(p, end)
	if err := object.CheckID(r.ctx, r.store, p.folder); err != nil {
		return err
	}
	if r.o.Image != nil {
		if err := CheckNewestPoint(r.ctx, r.store, r.o.Image()); err != nil {
			return err
		}
	}
	return fmt.Errorf("the offsets %d to %d are lost: %w", start, end-1, err)
}

// reportLoss has the leader keep its disk, and verify the partition. The caller does not hold mu.
func (r *Reader) reportLoss(p *coldPartition, end int64) {
	r.mu.Lock()
	topic := p.topic
	r.mu.Unlock()
	if r.o.Lost != nil {
		r.o.Lost(topic, p.id.partition, end)
	}
}

func (r *Reader) noteFailure(p *coldPartition, err error) {
	if r.ctx.Err() != nil || errors.Is(err, kerr.KafkaStorageError) { // a lookup failed with a chunk, which has been noted
		return
	}
	r.count(p.topic, TopicReads{Errors: 1})
	level, message := zerolog.WarnLevel, "cannot read from the bucket; consumers get KAFKA_STORAGE_ERROR and retry"
	if object.IsLost(err) {
		r.damaged++
		level, message = zerolog.ErrorLevel, "an object in the bucket is missing or damaged, and consumers cannot get past it; run gregor tier check"
	}
	r.o.Log.WithLevel(level).Err(err).Str("topic", p.topic).Int32("partition", p.id.partition).Msg(message)
}

// partitionOf returns the state of a partition, and makes sure that it will be swept. The caller holds mu.
func (r *Reader) partitionOf(log replication.ColdLog) *coldPartition {
	id := seriesID{metadata.ID(log.Local.ID()), log.Key.Folder, log.Partition, log.Key.Series}
	p := r.partitions[id]
	if p == nil {
		p = &coldPartition{id: id, folder: object.Folder(r.o.ClusterID(), id.folder, id.partition), lookups: map[query]*lookup{}}
		r.partitions[id] = p
	}
	p.topic, p.arrived = log.Topic, log.Arrived
	r.keepSweeping()
	return p
}

// keepSweeping makes sure that what the caller has added will be swept. The caller holds mu.
func (r *Reader) keepSweeping() {
	if r.sweeper == nil && r.ctx.Err() == nil {
		r.sweeper = time.AfterFunc(sweepEvery, r.sweep)
	}
}

// sweep frees what nobody needs any more.
func (r *Reader) sweep() {
	r.mu.Lock()
	defer r.unlock()
	if r.ctx.Err() != nil || r.sweeper == nil {
		return
	}
	for id, p := range r.partitions {
		r.sweepChunks(p)
		for q, l := range p.lookups {
			if r.noteOverdue(p, &l.load); r.expire(p, &l.load) {
				r.dropLookup(p, q)
			}
		}
		if time.Since(p.lastServed) >= keepTime {
			r.setReading(p, 0)
		}
		if len(p.chunks)+len(p.lookups) == 0 && p.reading == 0 {
			delete(r.partitions, id)
		}
	}
	r.admit()
	if r.footers.trim(); len(r.partitions) > 0 || r.footers.bytes > 0 {
		r.sweeper.Reset(sweepEvery)
	} else {
		r.sweeper = nil
	}
}

// Read implements replication.Cold. The slice has whole batches of one chunk, and keeps that chunk in the cache until it is released.
func (r *Reader) Read(log replication.ColdLog, offset int64, maxBytes int, upTo int64, minOneBatch bool) (storage.Slice, []storage.AbortedTxn, error) {
	empty := storage.Slice{Start: offset, UpTo: offset, More: offset < upTo}
	if offset >= upTo || maxBytes <= 0 && !minOneBatch {
		return empty, nil, nil
	}
	c, err := r.hold(log, offset)
	if err != nil {
		return storage.Slice{}, nil, err
	}
	batches, next, err := sliceBatches(c.data, offset, maxBytes, upTo, minOneBatch)
	if err != nil || len(batches) == 0 {
		r.release(c)
		if err != nil {
			return storage.Slice{}, nil, fmt.Errorf("%w: %s-%d at offset %d: %s", replication.ErrColdRead, log.Topic, log.Partition, offset, err.Error())
		}
		return empty, nil, nil
	}
	if next == c.End {
		r.mu.Lock()
		r.markServed(c)
		r.readAhead(log, c)
		r.unlock()
	}
	slice := storage.MemorySlice(batches, func() { r.release(c) })
	// More has the response leave at once, whatever fetch.min.bytes says, so that no waiting request holds a chunk.
	slice.Start, slice.UpTo, slice.There, slice.More = offset, next, int64(len(batches)), true
	return slice, c.of.AbortedIn(offset, next), nil
}

// sliceBatches returns the batches from the one with offset on that fit into maxBytes and end below upTo, and the offset after them.
func sliceBatches(data []byte, offset int64, maxBytes int, upTo int64, minOneBatch bool) (batches []byte, next int64, err error) {
	size := 0
	for next = offset; size < len(data); {
		batch, rest, err := protocol.NextBatch(data[size:])
		switch {
		case err != nil:
			return nil, 0, err
		case batch.LastOffset() < offset:
			data = rest
			continue
		case batch.LastOffset() >= upTo, size+len(batch) > maxBytes && (size > 0 || !minOneBatch):
			return data[:size:size], next, nil
		}
		size, next = size+len(batch), batch.LastOffset()+1
	}
	return data[:size:size], next, nil
}

// TopicReads counts the requests to the bucket that readers of a topic have caused.
type TopicReads struct {
	Requests, Bytes, Errors int64
}

// ReadStats is the state of a Reader, for metrics.
type ReadStats struct {
	// All includes the topics that were deleted.
	All    TopicReads
	Topics map[string]TopicReads
	// Damaged counts the loads that found an object missing or damaged.
	Damaged int64
	// CacheBytes is the memory that is in use or reserved.
	CacheBytes int64
	// Waiting is how many chunks wait for memory.
	Waiting int
}

// Stats returns the counts, and forgets those of the topics that the image lacks.
func (r *Reader) Stats(img *metadata.Image) ReadStats {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.topics, func(name string, _ *TopicReads) bool { return img != nil && img.Topic(name) == nil })
	stats := ReadStats{All: r.all, Topics: map[string]TopicReads{}, Damaged: r.damaged, CacheBytes: r.chunks.reserved + r.footers.bytes, Waiting: len(r.chunks.queue)}
	for name, reads := range r.topics {
		stats.Topics[name] = *reads
	}
	return stats
}

// count adds to the counts of a topic. The caller holds mu.
func (r *Reader) count(topic string, more TopicReads) {
	if r.topics[topic] == nil {
		r.topics[topic] = &TopicReads{}
	}
	for _, reads := range []*TopicReads{r.topics[topic], &r.all} {
		reads.Requests, reads.Bytes, reads.Errors = reads.Requests+more.Requests, reads.Bytes+more.Bytes, reads.Errors+more.Errors
	}
}

// countRequest counts a request that has ended. The caller holds mu.
func (r *Reader) countRequest(p *coldPartition, bytes int32, err error) {
	if err != nil {
		bytes = 0
	}
	r.count(p.topic, TopicReads{Requests: 1, Bytes: int64(bytes)})
}

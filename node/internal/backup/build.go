package backup

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/internal/backoff"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage"
	"github.com/gregor-broker/gregor/storage/remote"
)

// progressInterval is the time between two log lines about the progress of a restore.
const progressInterval = 5 * time.Second

// RestoreOptions are the parts of a starting broker that its Restorer works with.
type RestoreOptions struct {
	NodeID    int32
	ClusterID string
	Config    *config.Values
	Bucket    remote.Store
	Metadata  metadata.Store
	Logs      *storage.Manager
	Log       zerolog.Logger
}

// Restorer does a broker's part of a restore from a restore point. It works on the logs before anything else uses them. Every step
// can be repeated after a kill.
type Restorer struct {
	o       RestoreOptions
	restore metadata.Restore
	bucket  *patientStore
	point   *Point
	cuts    map[metadata.PartitionID]Cut
}

// NewRestorer reads the restore point of a restore.
func NewRestorer(ctx context.Context, o RestoreOptions, restore metadata.Restore) (_ *Restorer, err error) {
	r := &Restorer{o: o, restore: restore, bucket: &patientStore{Store: o.Bucket, log: o.Log}}
	if r.point, err = readPoint(ctx, r.bucket, o.ClusterID, restore.Source.Point); err != nil {
		return nil, fmt.Errorf("restore from remote.storage.url: %w", err)
	}
	r.cuts = r.point.cutsByID()
	return r, nil
}

// EndsAtPoint says whether a log ends where the restore point does. The Restorer is nil in a restore from a file.
func (r *Restorer) EndsAtPoint(l *storage.Log) bool {
	if r == nil {
		return false
	}
	c, found := r.cuts[idOf(l)]
	return found && c.End == l.LogEndOffset()
}

func idOf(l *storage.Log) metadata.PartitionID {
	return metadata.PartitionID{Topic: metadata.ID(l.ID()), Partition: l.TopicPartition().Partition}
}

// BuildLogs builds this broker's logs that are missing or lack records of the restore point. A partition whose records the bucket
// cannot give gets no log, and so stays offline unless another broker has one.
func (r *Restorer) BuildLogs(ctx context.Context) error {
	builds := r.plan()
	err := r.point.buildAll(ctx, r.bucket, builds, func(b *build) error {
		if b.damage == nil {
			return b.finish()
		}
		r.o.Log.Error().Err(b.damage).Stringer("partition", b.tp).Msg("cannot restore a partition: an object in the bucket is missing or damaged")
		return nil
	})
	for _, b := range builds {
		b.discard()
	}
	if err != nil {
		return fmt.Errorf("restore from remote.storage.url: %w", err)
	}
	r.warnOfLaterLogs()
	return nil
}

// warnOfLaterLogs names the logs that keep a later state than the restore point: they have got new records, or deleted old ones. The
// controller notices such a log only if another replica of the same partition was built.
func (r *Restorer) warnOfLaterLogs() {
	var later []string
	for _, l := range r.o.Logs.Logs() {
		c, found := r.cuts[idOf(l)]
		if found && (l.LogEndOffset() > c.End || l.LogStartOffset() > r.point.newReading(c, nil).Start) {
			later = append(later, l.TopicPartition().String())
		}
	}
	if len(later) > 0 {
		r.o.Log.Warn().Int("partitions", len(later)).Strs("first", later[:min(len(later), 5)]).
			Msg("this broker keeps logs that begin or end later than in the restore point; for the exact state of the restore point, restore on empty directories")
	}
}

// buildAll reads the records of some builds, passes each build to end, and logs the progress.
func (p *Point) buildAll(ctx context.Context, bucket *patientStore, builds map[*reading]*build, end func(*build) error) error {
	var built atomic.Int64
	progress := func(e *zerolog.Event) {
		e.Str("restore_point", p.Name).Int64("logs_built", built.Load()).Int("logs", len(builds)).Int64("bytes_loaded", bucket.loaded.Load())
	}
	readings := slices.SortedFunc(maps.Keys(builds), largestFirst)
	var size int64
	for _, r := range readings {
		size += r.objectBytes()
	}
	during, stop := context.WithCancel(ctx)
	var telling sync.WaitGroup
	telling.Go(func() {
		for ok := true; ok; ok = backoff.Sleep(during, progressInterval) == nil {
			bucket.log.Info().Func(progress).Int64("bytes_at_least", max(size, bucket.loaded.Load())).Msg("building logs from the bucket")
		}
	})
	err := p.readRecords(ctx, bucket, readings, func(r *reading) error {
		if r.damage == nil {
			defer built.Add(1)
		}
		return end(builds[r])
	})
	stop()
	telling.Wait()
	if err == nil {
		bucket.log.Info().Func(progress).Msg("finished building logs from the bucket")
	}
	return err
}

// objectBytes is how much a build loads from the partition's own objects.
func (r *reading) objectBytes() int64 {
	if r.key == nil || r.key.Tiered {
		return 0
	}
	return r.key.Bytes
}

// largestFirst orders readings so that no large partition is left to the end.
func largestFirst(a, b *reading) int {
	return cmp.Or(cmp.Compare(b.objectBytes(), a.objectBytes()), bytes.Compare(a.Topic[:], b.Topic[:]), cmp.Compare(a.Partition, b.Partition))
}

// plan returns the logs to build.
func (r *Restorer) plan() map[*reading]*build {
	dirs, builds := newDirChooser(r.o.Logs, r.o.Config), map[*reading]*build{}
	for i, c := range r.point.Cuts {
		t := r.point.image.TopicByID(c.Topic)
		var dir string
		switch l := r.o.Logs.Log(storage.TopicPartition{Topic: t.Name, Partition: c.Partition}); {
		case !isBuilder(r.o.NodeID, t.Partitions[c.Partition].Replicas, r.restore.Brokers, i):
			continue
		case l == nil:
			dir = dirs.next()
		case l.ID() == storage.TopicID{}, idOf(l) == c.PartitionID && r.lacksRecords(l, c):
			dir = l.Dir()
		default:
			continue // the log has all records of the restore point, or belongs to a newer topic of the same name
		}
		b := r.point.newBuild(c, r.o.Logs, r.o.Config, dir)
		builds[b.reading] = b
	}
	return builds
}

// lacksRecords says whether a log lacks records of a cut. The log end alone does not tell: a log that was restored from an earlier
// restore point has skipped the offsets of the later records, or has given them to other records.
func (r *Restorer) lacksRecords(l *storage.Log, c Cut) bool {
	t := r.point.image.TopicByID(c.Topic)
	if r.o.Config.Topic(t.Configs).RemoteCopyDisable && !r.point.image.Tier(c.Topic, c.Partition).IsTiered() {
		return false // the topic is left out of the backup, so an empty log would take the place of its records
	}
	if l.LogEndOffset() < c.End {
		return true
	}
	// The log of a mirror topic has the leader epochs of its source.
	return !r.point.image.IsShadow(t) && metadata.RestoredSince(t.Partitions[c.Partition].LeaderEpoch, l.EpochAt(c.End-1))
}

// dirChooser spreads new logs over the log directories by their number.
type dirChooser struct {
	dirs  []string
	count map[string]int
}

func newDirChooser(logs *storage.Manager, v *config.Values) *dirChooser {
	c := &dirChooser{count: map[string]int{}}
	c.dirs = slices.DeleteFunc(logs.DirPaths(), func(dir string) bool { return logs.DirErr(dir) != nil || v.Cordoned(dir) })
	if len(c.dirs) == 0 {
		c.dirs = logs.DirPaths()
	}
	for _, l := range logs.Logs() {
		c.count[l.Dir()]++
	}
	return c
}

func (c *dirChooser) next() string {
	dir := slices.MinFunc(c.dirs, func(a, b string) int { return c.count[a] - c.count[b] })
	c.count[dir]++
	return dir
}

// isBuilder says whether a broker builds the log of the nth partition. A partition that has no replica on the brokers of the restore
// is given to one of them.
func isBuilder(broker int32, replicas, brokers []int32, nth int) bool {
	if slices.ContainsFunc(replicas, func(id int32) bool { return slices.Contains(brokers, id) }) {
		return slices.Contains(replicas, broker)
	}
	return len(brokers) > 0 && brokers[nth%len(brokers)] == broker
}

// build is one log that is being built.
type build struct {
	*reading
	logs                    *storage.Manager
	tp                      storage.TopicPartition
	id                      storage.TopicID
	dir                     string
	segmentBytes, segmentMs int64
	// draft is nil before the first batch.
	draft *storage.Draft
}

func (p *Point) newBuild(c Cut, logs *storage.Manager, v *config.Values, dir string) *build {
	t := p.image.TopicByID(c.Topic)
	cfg := v.Topic(t.Configs)
	b := &build{
		logs: logs, tp: storage.TopicPartition{Topic: t.Name, Partition: c.Partition}, id: storage.TopicID(c.Topic), dir: dir,
		segmentBytes: int64(cfg.SegmentBytes), segmentMs: cfg.SegmentMs,
	}
	b.reading = p.newReading(c, b.append)
	return b
}

func (b *build) open(start int64) (err error) {
	if b.draft == nil {
		b.draft, err = b.logs.Draft(b.dir, b.tp, b.id, start, b.segmentBytes, b.segmentMs)
	}
	return err
}

// append adds the batches that the log does not have yet and that are not deleted. The log start may be within the first batch.
func (b *build) append(batches []byte) error {
	from := b.Start
	if b.draft != nil {
		from = b.draft.End()
	}
	for len(batches) > 0 {
		first, rest, err := protocol.NextBatch(batches)
		if err != nil {
			return fmt.Errorf("a batch is %w: %w", errDamaged, err)
		}
		if first.LastOffset() < from {
			batches = rest
			continue
		}
		if err = b.open(min(from, first.BaseOffset())); err == nil {
			err = b.draft.Append(batches)
		}
		if err != nil && !errors.Is(err, kerr.KafkaStorageError) {
			return fmt.Errorf("a batch is %w: %w", errDamaged, err)
		}
		return err
	}
	return nil
}

// complete makes the draft end at the cut. Compaction may have removed the last batches before it.
func (b *build) complete() error {
	if err := b.open(b.Start); err != nil || b.draft.End() >= b.End {
		return err
	}
	return b.draft.Append(emptyBatch(b.End-1, -1))
}

func (b *build) finish() error {
	if err := b.complete(); err != nil {
		return err
	}
	previousEpoch := int32(-1)
	if b.key != nil && b.key.End == b.End {
		previousEpoch = b.key.Epoch
	}
	return b.draft.Finish(b.Start, previousEpoch)
}

// discard removes the draft, unless it has become a log.
func (b *build) discard() {
	if b.draft != nil {
		b.draft.Discard()
	}
}

// emptyBatch takes one offset and has no record, like the batches that compaction leaves.
func emptyBatch(offset int64, leaderEpoch int32) []byte {
	b := protocol.Batch(protocol.AppendBatch(nil, protocol.BatchParams{LeaderEpoch: leaderEpoch, BaseTimestamp: -1}, nil))
	b.SetBaseOffset(offset)
	return b
}

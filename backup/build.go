package backup

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/internal/overlap"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/retry"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage"
	"github.com/gregor-broker/gregor/storage/remote"
)

// RestoreOptions are the parts of a starting broker that its Restorer works with.
type RestoreOptions struct {
	NodeID    int32
	ClusterID string
	Config    *config.Values
	Bucket    remote.Store
	Metadata  metadata.Store
	Logs      *storage.Manager
	Log       zerolog.Logger
	// MemoryLimit bounds the downloads in flight, unless it is 0.
	MemoryLimit int64
}

// Restorer does a broker's part of a restore from a restore point. It works on the logs before anything else uses them. Every step
// can be repeated after a kill.
type Restorer struct {
	o       RestoreOptions
	restore metadata.Restore
	bucket  *retryingStore
	point   *Point
	// ranges are the ranges of the restore point. later has the highest offsets and rates that this and the later restore
	// points know.
	ranges, later map[metadata.PartitionID]Cut
}

// NewRestorer reads the restore point of a restore.
func NewRestorer(ctx context.Context, o RestoreOptions, restore metadata.Restore) (_ *Restorer, err error) {
	r := &Restorer{o: o, restore: restore, bucket: &retryingStore{Store: o.Bucket, log: o.Log}}
	if r.point, err = readPoint(ctx, r.bucket, o.ClusterID, restore.Source.Point); err != nil {
		return nil, fmt.Errorf("restore from remote.storage.url: %w", err)
	}
	for i, c := range r.point.Cuts {
		if c.Start == c.End && r.isLeftOut(c) {
			// An empty log at the cut would pass for a replica that has deleted its records, and would spread its log start to the
			// logs that have survived. An empty log at offset 0 copies them.
			r.point.Cuts[i] = Cut{PartitionID: c.PartitionID, Latest: max(c.End, c.Latest), Rate: c.Rate}
		}
	}
	r.ranges = r.point.rangesByID()
	if r.later, err = r.point.laterRanges(ctx, r.bucket, restore.Source.Newest); err != nil {
		return nil, fmt.Errorf("restore from remote.storage.url: %w", err)
	}
	return r, nil
}

// isLeftOut says that the partition's records are neither backed up nor tiered.
func (r *Restorer) isLeftOut(c Cut) bool {
	return r.o.Config.Topic(r.point.image.TopicByID(c.Topic).Configs).RemoteCopyDisable && !r.point.image.Tier(c.Topic, c.Partition).IsTiered()
}

func idOf(l *storage.Log) metadata.PartitionID {
	return metadata.PartitionID{Topic: metadata.ID(l.ID()), Partition: l.TopicPartition().Partition}
}

// BuildLogs gives this broker's logs all records of the restore point, and takes the logs out of service that still lack some. A partition
// whose records the bucket cannot give therefore has no log, and stays offline unless another broker has one.
func (r *Restorer) BuildLogs(ctx context.Context) error {
	kvs, _, err := retry.List(ctx, r.o.Metadata, metadata.MissingPrefix)
	if err != nil {
		return err
	}
	missing, err := metadata.ReadMissing(kvs)
	if err == nil {
		err = r.buildLogs(ctx, missingByID(missing))
	}
	if err != nil {
		return fmt.Errorf("restore from remote.storage.url: %w", err)
	}
	r.warnOfLaterLogs()
	return nil
}

func (r *Restorer) buildLogs(ctx context.Context, missing map[metadata.PartitionID][]metadata.MissingOffsets) error {
	if err := r.setOutdatedTopicsAside(ctx); err != nil {
		return err
	}
	if err := r.completeSurvivors(ctx, missing); err != nil {
		return err
	}
	incomplete := r.incompleteLogs(missing)
	if err := r.build(ctx, r.plan(incomplete, missing)); err != nil {
		if errors.Is(err, kerr.KafkaStorageError) && len(incomplete) > 0 {
			err = fmt.Errorf("%w; a log that lacks records stays beside its replacement, so make room or start with empty log directories", err)
		}
		return err
	}
	if err := r.setAside(incomplete); err != nil {
		return err
	}
	return r.raiseLogStarts()
}

func (r *Restorer) build(ctx context.Context, builds map[*reading]*build) error {
	err := r.resume(ctx, builds)
	if err == nil {
		err = r.point.place(ctx, r.bucket, builds, usableDirs(r.o.Logs, r.o.Config.Cordoned))
	}
	if err == nil {
		err = r.point.buildAll(ctx, r.bucket, readBudgetOf(r.o.MemoryLimit), builds, r.end)
	}
	for _, b := range builds {
		if b.damage != nil || errors.Is(err, kerr.KafkaStorageError) { // after a full disk, the next start places the logs anew
			b.discard()
		} else if b.draft != nil {
			b.draft.Suspend()
		}
	}
	return err
}

func (r *Restorer) end(b *build) error {
	if b.damage == nil {
		return b.finish()
	}
	r.o.Log.Error().Err(b.damage).Stringer("partition", b.tp).Msg("cannot restore a partition: an object in the bucket is missing, damaged or unreadable; " +
		"to get the intact records, stop the nodes, keep their directories, and restore again with --skip-missing " + b.tp.Topic)
	return nil
}

// resume lets the builds continue with what an earlier start has downloaded. A build with missing offsets always begins again, because it
// needs the footers before those offsets.
func (r *Restorer) resume(ctx context.Context, builds map[*reading]*build) error {
	err := overlap.UntilError(ctx, readers, slices.Collect(maps.Values(builds)), func(_ context.Context, b *build) error {
		if len(b.missing) > 0 {
			return nil
		}
		sum := sha256.Sum256(fmt.Append(nil, r.point.Name, r.point.TakenMs, b.PartitionID))
		b.content = [16]byte(sum[:16])
		for _, dir := range r.o.Logs.DirPaths() {
			if b.draft == nil && (b.dir == "" || b.dir == dir) {
				b.draft = r.o.Logs.ResumeDraft(dir, b.options(b.Start))
			}
		}
		if b.draft != nil {
			b.dir, b.from = b.draft.Dir(), max(b.from, b.draft.End())
			b.position = b.from
		}
		return nil
	})
	if err == nil {
		r.o.Logs.RemoveLeftDrafts()
	}
	return err
}

// buildAll reads the records of some builds, passes each build to end, and logs the progress.
func (p *Point) buildAll(ctx context.Context, bucket *retryingStore, budget readBudget, builds map[*reading]*build, end func(*build) error) error {
	var built atomic.Int64
	progress := func(e *zerolog.Event) {
		e.Str("restore_point", p.Name).Int64("logs_built", built.Load()).Int("logs", len(builds)).Int64("bytes_loaded", bucket.loaded.Load())
	}
	readings := slices.SortedFunc(maps.Keys(builds), largestFirst)
	var size int64
	for _, r := range readings {
		size += builds[r].objectBytesLeft()
	}
	stop := p.logProgress(ctx, bucket, readings, size, progress)
	err := p.readRecords(ctx, bucket, budget, readings, func(r *reading) error {
		if r.damage == nil {
			defer built.Add(1)
		}
		return end(builds[r])
	})
	stop()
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

// objectBytesLeft is objectBytes without what a resumed draft has.
func (b *build) objectBytesLeft() int64 {
	if b.draft == nil {
		return b.objectBytes()
	}
	return max(b.objectBytes()-b.draft.Size(), 0)
}

// largestFirst orders readings so that no large partition is left to the end.
func largestFirst(a, b *reading) int {
	return cmp.Or(cmp.Compare(b.objectBytes(), a.objectBytes()), bytes.Compare(a.Topic[:], b.Topic[:]), cmp.Compare(a.Partition, b.Partition))
}

// plan returns the logs to build. A log that replaces another stays in its directory, so that no kill leaves both.
func (r *Restorer) plan(incomplete map[*storage.Log]bool, missing map[metadata.PartitionID][]metadata.MissingOffsets) map[*reading]*build {
	builds := map[*reading]*build{}
	for i, c := range r.point.Cuts {
		t := r.point.image.TopicByID(c.Topic)
		var dir string
		switch l := r.o.Logs.Log(storage.TopicPartition{Topic: t.Name, Partition: c.Partition}); {
		case !slices.Contains(builders(t.Partitions[c.Partition], r.restore.Brokers, i), r.o.NodeID):
			continue
		case l == nil:
		case l.ID() == storage.TopicID{}, incomplete[l]:
			dir = l.Dir()
		default:
			continue // the log has all records of the restore point, or belongs to a newer topic of the same name
		}
		b := r.point.newBuild(c, r.o.Logs, r.o.Config, dir)
		b.missing, builds[b.reading] = missing[c.PartitionID], b
	}
	return builds
}

// builders returns the brokers that build the log of the nth partition: its replicas among the brokers of the restore, and further brokers
// up to its replication factor. The partitions take turns in where they begin to look for those.
func builders(p *metadata.Partition, brokers []int32, nth int) []int32 {
	ids := slices.DeleteFunc(slices.Clone(p.Replicas), func(id int32) bool { return !slices.Contains(brokers, id) })
	for _, added := range p.Adding { // a restore ends the reassignment and keeps all copies, so it must not make an extra one
		if len(ids) > len(p.Replicas)-min(len(p.Adding), len(p.Removing)) {
			ids = slices.DeleteFunc(ids, func(id int32) bool { return id == added })
		}
	}
	for i := 0; i < len(brokers) && len(ids) < max(len(p.Replicas)-len(p.Adding), 1); i++ {
		if id := brokers[(nth+i)%len(brokers)]; !slices.Contains(ids, id) {
			ids = append(ids, id)
		}
	}
	return ids
}

// build is one log that is being built.
type build struct {
	*reading
	logs                    *storage.Manager
	tp                      storage.TopicPartition
	id                      storage.TopicID
	dir                     string
	segmentBytes, segmentMs int64
	// content is storage.DraftOptions.Content.
	content [16]byte
	// draft is nil before the first batch.
	draft *storage.Draft
	// passed counts the ranges of missing that lie behind, and resume is where the last of them ends.
	passed int
	resume int64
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

func (b *build) options(start int64) storage.DraftOptions {
	return storage.DraftOptions{TopicPartition: b.tp, ID: b.id, Start: start, SegmentBytes: b.segmentBytes, SegmentMs: b.segmentMs, Content: b.content}
}

func (b *build) open(start int64) (err error) {
	if b.draft == nil {
		b.draft, err = b.logs.BeginDraft(b.dir, b.options(start))
	}
	return err
}

// append adds the batches that the log does not have yet and that are not deleted. The log start may be within the first batch.
func (b *build) append(batches []byte) error {
	for len(batches) > 0 {
		first, rest, err := protocol.NextBatch(batches)
		if err != nil {
			return fmt.Errorf("a batch is %w: %w", errDamaged, err)
		}
		if err := b.passMissing(first.LastOffset()); err != nil {
			return err
		}
		if first.LastOffset() < max(b.Start, b.resume) || b.draft != nil && first.LastOffset() < b.draft.End() {
			batches = rest
			continue
		}
		if err = b.open(min(b.Start, first.BaseOffset())); err == nil {
			err = b.draft.Append(batches)
		}
		if err != nil && !errors.Is(err, kerr.KafkaStorageError) {
			return fmt.Errorf("a batch is %w: %w", errDamaged, err)
		}
		return err
	}
	return nil
}

// complete makes the draft end at the cut. The last batches before it may be missing, or compaction may have removed them.
func (b *build) complete() error {
	if err := b.passMissing(b.End); err != nil {
		return err
	}
	if err := b.open(b.Start); err != nil || b.draft.End() >= b.End {
		return err
	}
	return b.draft.Append(emptyBatch(b.End-1, -1))
}

func (b *build) finish() error {
	if err := b.complete(); err != nil {
		return err
	}
	if err := b.draft.SetOrigin(b.Origin); err != nil {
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

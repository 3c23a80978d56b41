package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/gregor-broker/gregor/internal/rpc"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage"
	"github.com/gregor-broker/gregor/storage/remote"
)

var (
	undeleteCall = rpc.DefineAs[buildRequest, bool](rpc.WrappedResult, "undelete")
	// cancelBuildCall ends the lease of the build for a new topic.
	cancelBuildCall = rpc.Define[metadata.ID, struct{}]("undeleteCancel")
)

// buildLease is how long a broker builds and keeps the logs of an undelete without being asked about them.
const buildLease = 2 * time.Minute

// buildOrder has all that makes the logs of an undelete, so that the replicas are equal byte for byte.
type buildOrder struct {
	Point   string            `json:"point"`
	Deleted metadata.ID       `json:"deleted"`
	Topic   metadata.NewTopic `json:"topic"`
	// LeaderEpoch and NowMs are those of the batches that end each log. ElapsedMs is the age of the restore point.
	LeaderEpoch int32 `json:"leaderEpoch"`
	NowMs       int64 `json:"nowMs"`
	ElapsedMs   int64 `json:"elapsedMs"`
	// SkipTo has the next offset of the partitions that have come further according to later restore points.
	SkipTo  map[int32]int64           `json:"skipTo,omitempty"`
	Missing []metadata.MissingOffsets `json:"missing,omitempty"`
	// ForgetProducers is always set. Without it, a broker of release 0.9 keeps the sequence numbers of the deleted topic's producers. COMPAT(0.9)
	ForgetProducers bool `json:"forgetProducers,omitempty"`
	// Commits has the producers of each partition whose open transaction is committed.
	Commits map[int32][]int64 `json:"commits,omitempty"`
}

// skipTo returns the offset of the first new record of a partition.
func (o *buildOrder) skipTo(c Cut) int64 {
	return max(skipTo(c, c, o.ElapsedMs), o.SkipTo[c.Partition])
}

// buildRequest asks whether a broker is done with builds: with that of the order, or with all that DoneBelow selects.
type buildRequest struct {
	buildOrder
	// DoneBelow is set by the cleanup, and selects the builds from the restore points with lower numbers.
	DoneBelow int64 `json:"doneBelow,omitempty"`
}

// buildJob is this broker's part of one undelete.
type buildJob struct {
	buildOrder
	bucket *retryingStore
	// expired ends when the lease does.
	lease   *time.Timer
	expired context.Context //nolint:containedctx // the job's life, not a call's
	// err is set before done is closed.
	done chan struct{}
	err  error
}

// handleBuild responds to a buildRequest. For an order, it begins a job or renews the job's lease, and reports whether the
// logs are built.
func (s *Service) handleBuild(ctx context.Context, q buildRequest) (done bool, _ error) {
	if q.DoneBelow > 0 {
		return !s.buildsBelow(q.DoneBelow), nil
	}
	job, isNew := s.buildJob(q.buildOrder)
	poll := time.NewTimer(bundlePoll)
	defer poll.Stop()
	if isNew {
		select {
		case s.builds <- job:
		case <-poll.C:
			s.forgetBuild(job)
			return false, errors.New("the broker is starting or stopping")
		}
	}
	select {
	case <-job.done:
		return true, job.err
	case <-poll.C:
		return false, nil
	case <-ctx.Done():
		return false, ctx.Err()
	}
}

func (s *Service) buildJob(order buildOrder) (_ *buildJob, isNew bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if job := s.building[order.Topic.ID]; job != nil && job.lease.Stop() {
		job.lease.Reset(buildLease)
		return job, false
	}
	expired, expire := context.WithCancel(context.Background())
	job := &buildJob{buildOrder: order, lease: time.AfterFunc(buildLease, expire), expired: expired, done: make(chan struct{})}
	job.bucket = &retryingStore{Store: s.o.Bucket, log: s.o.Log}
	s.building[order.Topic.ID] = job
	return job, true
}

func (s *Service) handleCancel(_ context.Context, topic metadata.ID) struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if job := s.building[topic]; job != nil {
		job.lease.Reset(0)
	}
	return struct{}{}
}

// buildsBelow says whether a job uses a restore point with a lower number. A job counts from before it reads its restore point until
// its topic exists or its lease has ended, even if it then still hangs on a stalled disk.
func (s *Service) buildsBelow(number int64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, job := range s.building {
		if numberOf(job.Point) < number && job.expired.Err() == nil {
			return true
		}
	}
	return false
}

// UndeleteBacklogs returns how many bytes this broker has yet to download, by the name of each topic that is being undeleted.
func (s *Service) UndeleteBacklogs() map[string]int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	left := map[string]int64{}
	for _, job := range s.building {
		left[job.Topic.Name] += max(job.bucket.expected.Load()-job.bucket.loaded.Load(), 0)
	}
	return left
}

func (s *Service) forgetBuild(job *buildJob) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if job.lease.Stop(); s.building[job.Topic.ID] == job {
		delete(s.building, job.Topic.ID)
	}
}

// runBuild builds the logs of a job, and offers them to the storage until the topic exists or the lease ends.
func (s *Service) runBuild(ctx context.Context, job *buildJob) {
	defer s.forgetBuild(job)
	leased, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(job.expired, cancel)()
	builds, err := s.buildUndeleted(leased, job.bucket, job.buildOrder)
	job.err = err
	close(job.done)
	exists := func(img *metadata.Image) bool { return img.TopicByID(job.Topic.ID) != nil }
	if err == nil && (s.o.Cluster.Await(leased, exists) == nil || exists(s.o.Cluster.Image())) {
		_ = s.o.Partitions.AwaitTopic(ctx, job.Topic.Name) // it fails only when the broker stops
	}
	for _, b := range builds {
		b.discard()
	}
}

func (s *Service) buildUndeleted(ctx context.Context, bucket *retryingStore, order buildOrder) (map[*reading]*build, error) {
	p, err := readPoint(ctx, bucket, s.o.Cluster.Image().ClusterID, order.Point)
	if errors.Is(err, remote.ErrNotFound) {
		err = cmp.Or(s.o.Verify(ctx), err) // this broker may lack its mount
	}
	if err != nil {
		return nil, err
	}
	ranges, missing, builds := p.rangesByID(), missingByID(order.Missing), map[*reading]*build{}
	for _, a := range order.Topic.Assignment {
		c, found := ranges[metadata.PartitionID{Topic: order.Deleted, Partition: a.Partition}]
		if !found {
			return nil, fmt.Errorf("the restore point lacks partition %d", a.Partition)
		}
		if slices.Contains(a.Replicas, s.o.NodeID) {
			b := p.newBuild(c, s.o.Logs, s.o.Config, "")
			b.take = func(batches []byte) error {
				return s.o.Partitions.BulkInDir(b.dir, func() error { return s.space.append(b, batches) })
			}
			b.tp.Topic, b.id = order.Topic.Name, storage.TopicID(order.Topic.ID)
			b.missing, builds[b.reading] = missing[c.PartitionID], b
		}
	}
	dirs := usableDirs(s.o.Logs, func(dir string) bool {
		return s.o.Config.Cordoned(dir) || s.o.Partitions.DirDegradation(dir) != metadata.Healthy
	})
	if err := p.place(ctx, bucket, builds, dirs); err != nil {
		return nil, err
	}
	if err := s.space.reserve(ctx, p, bucket, builds, s.o.Logs); err != nil {
		return nil, err
	}
	defer s.space.release(builds)
	return builds, p.buildAll(ctx, bucket, s.readBudget(), builds, func(b *build) error {
		if b.damage != nil {
			return fmt.Errorf("%s cannot be restored: %w; --skip-missing brings back the intact records", p.partitionName(b.PartitionID), b.damage)
		}
		return s.o.Partitions.BulkInDir(b.dir, func() error { return b.offer(order) })
	})
}

// offer ends the log of an undeleted topic. No coordinator knows the new topic, so its open transactions end here. Then the log
// skips the offsets that the deleted topic may have used.
//
// A producer that still runs begins the new topic with any sequence number, and its batches would pass for duplicates or be rejected. After a
// marker without a producer epoch, a log takes any sequence number, as from an unknown producer. The marker is a batch of the log, so that
// this holds for all replicas and after a restart. It has no coordinator epoch, so it proves nothing about a transaction.
func (b *build) offer(order buildOrder) error {
	err := b.complete()
	if err != nil {
		return err
	}
	for _, producer := range b.draft.Producers() {
		outcome := protocol.ControlAbort
		if slices.Contains(order.Commits[b.Partition], producer.ProducerID) {
			outcome = protocol.ControlCommit
		}
		if producer.TxnStartOffset >= 0 && err == nil {
			err = b.draft.Append(protocol.AppendControlBatch(nil, b.marker(producer, outcome, order.LeaderEpoch, order.NowMs)))
		}
	}
	// These markers void the sequence numbers of the deleted topic's producers.
	for _, producer := range b.draft.Producers() {
		if err == nil {
			marker := b.marker(producer, protocol.ControlAbort, order.LeaderEpoch, producer.LastTimestamp)
			marker.ProducerEpoch, marker.CoordinatorEpoch = -1, -1
			err = b.draft.Append(protocol.AppendControlBatch(nil, marker))
		}
	}
	if err == nil {
		err = b.draft.Append(emptyBatch(max(order.skipTo(b.Cut)-1, b.draft.End()), order.LeaderEpoch))
	}
	if err != nil {
		return err
	}
	return b.draft.Offer(b.Start)
}

package backup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gregor-broker/gregor/internal/background"
	"github.com/gregor-broker/gregor/internal/backoff"
	"github.com/gregor-broker/gregor/internal/rpc"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/retry"
	"github.com/gregor-broker/gregor/metadata/service"
	"github.com/gregor-broker/gregor/storage/remote"
)

const (
	// callTimeout is how long the coordinator waits for a broker's response to a step without I/O.
	callTimeout = 5 * time.Second
	// bundleTimeout is how long it waits for a broker's upload to advance, unless the interval is longer.
	bundleTimeout = time.Minute
	// maxTimeouts limits the whole wait for a broker that makes progress, because the other brokers' records wait too.
	maxTimeouts = 10
	// firstPause is the pause after a failed restore point. It doubles up to the interval.
	firstPause = time.Second
	// maxRestarts is how often a restore point is begun again because a partition has changed meanwhile.
	maxRestarts = 2
	// A hold that ends too early doubles the limit of the next ones, up to longestHold. The limit halves after holdsToRelax holds
	// that succeeded. So a cluster whose brokers are far apart gets restore points without tuning.
	longestHold  = time.Second
	holdsToRelax = 10
	// maxPointsForSpace is how many expired restore points one attempt deletes to free space in a full bucket.
	maxPointsForSpace = 3
)

// coordinate runs a term whenever this broker is the coordinator of a cluster that may write to the bucket.
func (s *Service) coordinate(ctx context.Context) {
	due := func(img *metadata.Image) bool {
		return coordinatorOf(img) == s.o.NodeID && wantsPoints(img)
	}
	service.RunWhile(ctx, s.o.Cluster, due, func(during context.Context) {
		t := &term{Service: s, interval: s.o.Config.Duration("remote.backup.interval.ms"), attempted: make(chan struct{}, 1)}
		var parts sync.WaitGroup
		parts.Go(func() { t.writePoints(during) })
		parts.Go(func() { t.cleanUp(during) })
		parts.Go(func() { t.watchTakeOvers(during) })
		parts.Go(func() { t.watchDeletions(during) })
		parts.Wait()
		s.size.forget()
	})
}

// wantsPoints says that the cluster may write to the bucket, or is to take the bucket over.
func wantsPoints(img *metadata.Image) bool { return !img.BucketReadOnly() || img.Backup().TakeOver }

// term is one period in which this broker is the coordinator.
type term struct {
	*Service
	interval time.Duration
	// attempted gets a value after each restore point, and after each attempt that has failed for a reason that may last.
	attempted chan struct{}
	// intactFrom is above the numbers of the bundles that the bucket is known to have lost.
	intactFrom atomic.Int64

	// previous caches the newest restore point, and restarts counts the restore points since that were begun again.
	previous *Point
	restarts int
	// began is when the last attempt began, and full says that the bucket had no space for its restore point.
	began time.Time
	full  bool
	// raisedHold replaces remote.backup.hold.ms if it is longer. goodHolds counts the holds since it changed.
	raisedHold time.Duration
	goodHolds  int
	// otherKeep are the brokers whose keep time was not the cluster's at the last attempt.
	otherKeep []int32
	// ends has keepResponse.Ends of each broker at the last attempt.
	ends map[int32]bool
	// warnedOfMissingSetting says that the log has told that no broker enables the backup.
	warnedOfMissingSetting bool
}

var (
	errPartitionChanged = errors.New("a partition changed while the restore point was written")
	errHoldMissed       = errors.New("the brokers did not all respond within the limit")
	errReadOnly         = errors.New("this cluster does not write to the bucket, because it is a drill or another cluster writes there")
	errOtherCluster     = errors.New("another cluster writes to the bucket")
)

func (t *term) writePoints(ctx context.Context) {
	wait, pause := t.untilDue(t.o.Cluster.Image().Backup().TakenMs), backoff.Backoff{First: firstPause, Longest: t.interval}
	for sleepUnless(ctx, wait, t.pointNow) {
		t.attempting.Store(true)
		switch err := t.writePoint(ctx); {
		case err == nil:
			wait, t.restarts = t.untilDue(t.previous.TakenMs), 0
			pause.Reset()
			t.finishAttempt(nil)
		case errors.Is(err, errPartitionChanged):
			wait = pause.Next()
			t.restarts++
		case errors.Is(err, errHoldMissed) && t.raisedHold < longestHold:
			t.o.Log.Info().Err(err).Msg("trying the restore point again with a longer hold")
			pause.Reset()
			wait = pause.Next()
		case errors.Is(err, errOtherCluster):
			t.o.Log.Error().Err(err).Msg("this cluster stops copying to the bucket and deleting from it; see docs/backup.md")
			wait = pause.Next()
		case ctx.Err() == nil:
			t.o.Log.Warn().Err(err).Msg("cannot write a restore point; trying again")
			wait = pause.Next()
			t.finishAttempt(&err)
		}
		t.attempting.Store(false)
		t.size.measureSpace(ctx, t.o.Bucket)
	}
}

// finishAttempt reports the outcome of an attempt to the cleanup and to the brokers that wait.
func (t *term) finishAttempt(failure *error) {
	t.failure.Store(failure)
	signal(t.attempted)
}

// untilDue returns the time until the restore point after one that was taken at a time. Another broker's clock may be ahead.
func (t *term) untilDue(takenMs int64) time.Duration {
	return min(time.UnixMilli(takenMs).Add(t.interval).Sub(t.o.Now()), t.interval)
}

// watchTakeOvers begins a restore point as soon as an operator asks for a take-over.
func (t *term) watchTakeOvers(ctx context.Context) {
	for {
		seen := t.o.Cluster.Image().Backup().Revision
		if t.o.Cluster.Await(ctx, func(img *metadata.Image) bool { return img.Backup().TakeOver && img.Backup().Revision > seen }) != nil {
			return
		}
		signal(t.pointNow)
	}
}

// leastLateness keeps a very short interval from causing warnings.
const leastLateness = 15 * time.Second

func (t *term) writePoint(ctx context.Context) error {
	state, name, err := t.begin(ctx)
	if err != nil {
		return err
	}
	ready, records := t.prepareAll(ctx, name, state.Records)
	brokers := slices.Sorted(maps.Keys(ready))
	a := &assembly{name: name, began: state.Revision, previous: t.previous, records: records, reportTimeout: t.cleanupInterval()}
	if a.records {
		if err = t.holdAll(ctx, name, brokers); err != nil {
			return err
		}
	}
	a.takenMs = t.o.Now().UnixMilli()
	if a.metadata.KVs, a.metadata.Revision, err = retry.List(ctx, t.o.Metadata, ""); err != nil {
		return err
	}
	a.responses = t.bundleAll(ctx, name, ready)
	a.logEnds = t.askLogEnds(ctx, a)
	var p *Point
	var changed bool
	background.Run(func() { p, changed, err = a.assemble() })
	if err != nil {
		return err
	}
	if changed && t.restarts < maxRestarts {
		return errPartitionChanged
	}
	if err = t.putPoint(ctx, p); err == nil {
		_, err = t.store(ctx, completed(state, p))
	}
	if err != nil {
		return err
	}
	background.Run(func() { t.warnOfShorterLogs(t.previous, p) })
	t.previous = p
	if state.Records && !p.Records {
		t.o.Log.Error().Msg("the backup of records has ended, because all brokers have remote.backup.enable=false; " +
			"the backed-up records leave the bucket after remote.storage.keep.ms")
	}
	if took := t.o.Now().Sub(p.taken()); took > max(t.interval, leastLateness) {
		t.o.Log.Warn().Str("restore_point", name).Dur("took", took).Dur("interval", t.interval).
			Msg("restore points fall behind, because the uploads take longer than remote.backup.interval.ms; see docs/backup.md")
	}
	if behind := p.Behind(); len(behind) > 0 {
		t.o.Log.Warn().Str("restore_point", name).Int("partitions", len(behind)).Strs("first", behind[:min(len(behind), 5)]).
			Msg("the restore point has an older state of some partitions")
	}
	return nil
}

func (t *term) putPoint(ctx context.Context, p *Point) (err error) {
	var data []byte
	background.Run(func() { data, err = p.encode() })
	if err != nil {
		return err
	}
	name := pointsFolder(p.image.ClusterID) + p.Name
	err = putPaced(ctx, t.o.Bucket, name, t.o.Pace, data)
	for range maxPointsForSpace {
		if errors.Is(err, remote.ErrFull) && t.deleteExpiredPoint(ctx) {
			err = putPaced(ctx, t.o.Bucket, name, t.o.Pace, data)
		}
	}
	t.full = errors.Is(err, remote.ErrFull)
	if err == nil {
		t.stored.Add(int64(len(data)))
	}
	return err
}

// begin checks the bucket, loads the previous restore point, and notes the name of the next one in the metadata.
func (t *term) begin(ctx context.Context) (s metadata.BackupState, name string, err error) {
	cluster := t.o.Cluster.Image().ClusterID
	if s, err = readState(ctx, t.o.Metadata); err != nil {
		return s, "", err
	}
	if err := whyReadOnly(s); err != nil && !s.TakeOver {
		return s, "", err
	}
	if t.full {
		s.FullMs += time.Since(t.began).Milliseconds()
	}
	t.began, t.full = time.Now(), false
	listed, err := listPoints(ctx, t.o.Bucket, cluster, s.CheckFrom)
	if err != nil {
		return s, "", err
	}
	takesOver := s.TakeOver
	if s, name = begun(s, listed, rand.Uint64()); name == "" {
		if _, err = t.store(ctx, s); err == nil {
			err = fmt.Errorf("%w: it wrote the restore point %s", errOtherCluster, s.Other)
		}
		return s, "", err
	}
	if err = t.loadPrevious(ctx, cluster, s.Newest); errors.Is(err, remote.ErrNotFound) && takesOver {
		s.Newest, err = "", nil
	} else if errors.Is(err, remote.ErrNotFound) {
		err = fmt.Errorf("the bucket lacks the newest restore point: check remote.storage.url and the mount; "+afterMove+
			"; otherwise run gregor tier take-over, with --new-bucket if the bucket is lost: %w", err)
	}
	if err == nil {
		err = t.o.Verify(ctx)
	}
	if err == nil && takesOver {
		t.awaitsProgress.Store(true)
		err = t.verifyKeys(ctx)
		t.awaitsProgress.Store(false)
	}
	formerKeepMs := s.KeepMs
	if err == nil {
		s.KeepMs = t.agreeOnKeep(ctx, s.KeepMs)
		s, err = t.store(ctx, s)
	}
	if err == nil && s.KeepMs < formerKeepMs {
		signal(t.verifyNow) // the cleanup's pause is a part of the former keep time
	}
	if err == nil && takesOver {
		t.o.Log.Warn().Str("restore_point", name).Msg("this cluster takes the bucket over")
		err = t.o.Cluster.Await(ctx, func(img *metadata.Image) bool { return img.Revision >= s.Revision })
	}
	return s, name, err
}

// loadPrevious sets previous. It asks the bucket even for a cached restore point, because an empty directory may have taken the
// bucket's place. A damaged restore point must not keep the cluster from writing new ones.
func (t *term) loadPrevious(ctx context.Context, cluster, name string) (err error) {
	switch {
	case name == "":
		t.previous = nil
	case t.previous != nil && t.previous.Name == name:
		if _, err = remote.Stat(ctx, t.o.Bucket, pointsFolder(cluster)+name); errors.Is(err, remote.ErrNotFound) {
			t.previous = nil
		}
	default:
		if t.previous, err = readPoint(ctx, t.o.Bucket, cluster, name); errors.Is(err, errDamaged) {
			t.o.Log.Error().Err(err).Msg("the newest restore point is damaged; writing a new one")
			return nil
		}
		if err == nil {
			err = t.previous.noteSkippedOffsets(ctx, t.o.Bucket, t.o.Metadata)
		}
		if err != nil {
			t.previous = nil
		}
	}
	return err
}

// store writes the state with a fenced write, and returns the state with its new revision.
func (s *Service) store(ctx context.Context, state metadata.BackupState) (metadata.BackupState, error) {
	txn, err := state.PutAs(s.o.Cluster.Image(), s.o.NodeID)
	if err != nil {
		return state, err
	}
	result, err := s.o.Metadata.Txn(ctx, txn)
	if err == nil && !result.Succeeded {
		err = errors.New("the coordinator or the state of the backup has changed")
	}
	state.Revision = result.Revision
	return state, err
}

// prepareAll returns the responses of the brokers that take part, and whether the restore point has records. One broker begins the backup
// of records and only all brokers together end it, also those that are down, so that neither a wrong file nor a missing line ends it.
// The call also opens the connections, which must not happen during the hold.
func (t *term) prepareAll(ctx context.Context, name string, hadRecords bool) (ready map[int32]stepResponse, records bool) {
	var brokers, ending []int32
	registered := t.o.Cluster.Image().Brokers()
	for _, b := range registered {
		if !b.Fenced {
			brokers = append(brokers, b.ID)
		}
	}
	ready, err := t.askAll(ctx, brokers, stepRequest{Step: stepPrepare, Point: name}, callTimeout)
	t.size.add(ready)
	records = t.o.Config.Bool("remote.backup.enable")
	for _, id := range brokers {
		if records = records || ready[id].Records; ready[id].Ends || t.ends[id] {
			ending = append(ending, id)
		}
	}
	if !records && (!hadRecords || len(ending) == len(registered)) {
		return nil, false
	}
	if len(ending) > 0 {
		t.o.Log.Warn().Ints32("brokers", ending).Msg("some brokers have remote.backup.enable=false; records are backed up until all registered brokers run with that value")
	} else if !records && err == nil && !t.warnedOfMissingSetting {
		t.warnedOfMissingSetting = true
		t.o.Log.Warn().Msg("records are still backed up, although no running broker sets remote.backup.enable; " +
			"set remote.backup.enable=false on all brokers to end the backup, or true to keep it")
	}
	if errors.Is(err, rpc.ErrUnknownCall) {
		err = fmt.Errorf("a broker has no remote.storage.url: %w", err)
	}
	if err != nil && ctx.Err() == nil {
		t.o.Log.Warn().Err(err).Msg("the restore point is written without some brokers")
	}
	return ready, true
}

// holdAll takes the cuts.
func (t *term) holdAll(ctx context.Context, name string, brokers []int32) error {
	limit := max(t.o.Config.Duration("remote.backup.hold.ms"), t.raisedHold)
	_, holdErr := t.askAll(ctx, brokers, stepRequest{Step: stepHold, Point: name, HoldMs: limit.Milliseconds()}, limit+callTimeout)
	_, releaseErr := t.askAll(ctx, brokers, stepRequest{Step: stepRelease, Point: name}, callTimeout)
	if err := errors.Join(holdErr, releaseErr); err != nil {
		t.raisedHold, t.goodHolds = min(2*limit, longestHold), 0
		return fmt.Errorf("%w of %v (remote.backup.hold.ms): %w", errHoldMissed, limit, err)
	}
	if t.goodHolds++; t.goodHolds == holdsToRelax {
		t.raisedHold, t.goodHolds = t.raisedHold/2, 0
	}
	return nil
}

func (t *term) bundleAll(ctx context.Context, name string, ready map[int32]stepResponse) map[int32]stepResponse {
	// Without a previous restore point nothing is known to keep older bundles.
	q := stepRequest{Step: stepBundle, Point: name, Floor: numberOf(name)}
	if t.previous != nil {
		// The bundles from before a take-over are not verified.
		q.Verified = max(t.o.Cluster.Image().Backup().OwnFrom, t.intactFrom.Load())
		q.Floor = max(t.previous.floor(), q.Verified)
		q.Previous = t.previous.Name
	}
	responses, err := t.askAll(ctx, slices.Sorted(maps.Keys(ready)), q, max(bundleTimeout, t.interval))
	if err != nil && ctx.Err() == nil {
		t.o.Log.Warn().Err(err).Msg("some brokers could not write their bundles")
	}
	for _, id := range slices.Sorted(maps.Keys(responses)) {
		if err := t.findBundles(ctx, responses[id].Bundles); err != nil {
			delete(responses, id)
			t.o.Log.Warn().Err(err).Int32("broker", id).
				Msg("cannot find a broker's bundles in the bucket; check remote.storage.url on that broker, and that the file system is mounted")
		}
	}
	return responses
}

// findBundles looks up the bundles that no restore point has used yet. A broker may have written them to a copy of the bucket,
// or to its own disk in the place of a network file system, and no restore could read them.
func (t *term) findBundles(ctx context.Context, bundles []Bundle) error {
	found := map[string]bool{}
	if t.previous != nil {
		for _, b := range t.previous.Bundles {
			found[b.name()] = true
		}
	}
	unseen := slices.DeleteFunc(slices.Clone(bundles), func(b Bundle) bool { return found[b.name()] })
	return lookUp(ctx, t.o.Bucket, t.o.Cluster.Image().ClusterID, unseen)
}

// askAll asks brokers in parallel, again while they have no result. It returns the responses that it got, and the other
// brokers' errors.
//
// The timeout begins again whenever a broker reports progress. A broker that is given up misses the next restore point too,
// and then has a larger backlog, so a fixed timeout could leave it behind for good.
func (t *term) askAll(ctx context.Context, brokers []int32, q stepRequest, timeout time.Duration) (map[int32]stepResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, min(timeout, math.MaxInt64/maxTimeouts)*maxTimeouts)
	defer cancel()
	defer t.awaitsProgress.Store(false)
	results, errs := make([]stepResponse, len(brokers)), make([]error, len(brokers))
	var calls sync.WaitGroup
	for i, id := range brokers {
		calls.Go(func() {
			deadline := time.Now().Add(timeout)
			for results[i].Pending = true; results[i].Pending && errs[i] == nil; {
				asking, stop := context.WithDeadline(ctx, deadline)
				got, err := stepCall.Ask(asking, t.o.Calls, id, q)
				if stop(); got.Progress > results[i].Progress {
					deadline = time.Now().Add(timeout)
					t.awaitsProgress.Store(true)
				}
				results[i], errs[i] = got, rpc.FromBroker(id, err)
			}
		})
	}
	calls.Wait()
	responses := map[int32]stepResponse{}
	for i, id := range brokers {
		if errs[i] == nil {
			responses[id] = results[i]
		}
	}
	return responses, errors.Join(errs...)
}

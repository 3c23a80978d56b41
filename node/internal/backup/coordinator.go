package backup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/gregor-broker/gregor/internal/backoff"
	"github.com/gregor-broker/gregor/internal/rpc"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/node/internal/retry"
	"github.com/gregor-broker/gregor/node/internal/service"
	"github.com/gregor-broker/gregor/storage/remote"
)

const (
	// callTimeout is how long the coordinator waits for a broker's response to a step without I/O.
	callTimeout = 5 * time.Second
	// bundleTimeout is how long it waits for a broker's bundles, unless the interval is longer.
	bundleTimeout = time.Minute
	// firstPause is the pause after a failed restore point. It doubles up to the interval.
	firstPause = time.Second
	// unsettledTries is how often a restore point is begun again because a partition changed meanwhile.
	unsettledTries = 2
	// A hold that ends too early doubles the limit of the next ones, up to longestHold. The limit halves after holdsToRelax holds
	// that succeeded. So a cluster whose brokers are far apart gets restore points without tuning.
	longestHold  = time.Second
	holdsToRelax = 10
)

// coordinatorOf returns the backup coordinator, or -1 if no broker is active.
func coordinatorOf(img *metadata.Image) int32 { return service.Choose(img, service.Healthy) }

// coordinate runs a term whenever this broker is the coordinator of a cluster that may write to the bucket.
func (s *Service) coordinate(ctx context.Context) {
	due := func(img *metadata.Image) bool {
		return coordinatorOf(img) == s.o.NodeID && (!img.BucketReadOnly() || img.Backup().TakeOver)
	}
	service.RunWhile(ctx, s.o.Cluster, due, func(during context.Context) {
		t := &term{Service: s, interval: s.o.Config.Duration("remote.backup.interval.ms"), written: make(chan struct{}, 1)}
		var parts sync.WaitGroup
		parts.Go(func() { t.writePoints(during) })
		parts.Go(func() { t.cleanUp(during) })
		parts.Wait()
	})
}

// term is one period in which this broker is the coordinator.
type term struct {
	*Service
	interval time.Duration
	// written gets a value after each restore point.
	written chan struct{}

	// previous caches the newest restore point, and unsettled counts the restore points since that were begun again.
	previous  *Point
	unsettled int
	// raisedHold replaces remote.backup.hold.ms if it is longer. goodHolds counts the holds since it changed.
	raisedHold time.Duration
	goodHolds  int
}

var (
	errUnsettled    = errors.New("a partition changed while the restore point was written")
	errHoldMissed   = errors.New("the brokers did not all respond within the limit")
	errOtherCluster = errors.New("another cluster writes to the bucket")
)

func (t *term) writePoints(ctx context.Context) {
	wait, pause := t.untilDue(t.o.Cluster.Image().Backup().TakenMs), backoff.Backoff{First: firstPause, Longest: t.interval}
	for t.sleep(ctx, wait) {
		switch err := t.writePoint(ctx); {
		case err == nil:
			wait, t.unsettled = t.untilDue(t.previous.TakenMs), 0
			pause.Reset()
			select {
			case t.written <- struct{}{}:
			default:
			}
			continue
		case errors.Is(err, errOtherCluster):
			t.o.Log.Error().Err(err).Msg("this cluster stops copying to the bucket and deleting from it; see docs/backup.md")
		case errors.Is(err, errUnsettled):
			t.unsettled++
		case errors.Is(err, errHoldMissed) && t.raisedHold < longestHold:
			t.o.Log.Info().Err(err).Msg("trying the restore point again with a longer hold")
			pause.Reset()
		case ctx.Err() == nil:
			t.o.Log.Warn().Err(err).Msg("cannot write a restore point; trying again")
		}
		wait = pause.Next()
	}
}

// untilDue returns the time until the restore point after one that was taken at a time. Another broker's clock may be ahead.
func (t *term) untilDue(takenMs int64) time.Duration {
	return min(time.UnixMilli(takenMs).Add(t.interval).Sub(t.o.Now()), t.interval)
}

// sleep waits for d, or until an operator asks for a take-over. It returns false when the term has ended.
func (t *term) sleep(ctx context.Context, d time.Duration) bool {
	limited, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	seen := t.o.Cluster.Image().Backup().Revision
	err := t.o.Cluster.Await(limited, func(img *metadata.Image) bool { return img.Backup().TakeOver && img.Backup().Revision > seen })
	if err != nil {
		<-limited.Done() // Await also fails when the metadata has stopped
	}
	return ctx.Err() == nil
}

func (t *term) writePoint(ctx context.Context) error {
	state, name, err := t.begin(ctx)
	if err != nil {
		return err
	}
	brokers, records := t.prepareAll(ctx, name)
	a := &assembly{name: name, began: state.Revision, previous: t.previous, records: records}
	if a.records {
		if err = t.holdAll(ctx, name, brokers); err != nil {
			return err
		}
	}
	a.takenMs = t.o.Now().UnixMilli()
	if a.metadata.KVs, a.metadata.Revision, err = retry.List(ctx, t.o.Metadata, ""); err != nil {
		return err
	}
	a.answers = t.bundleAll(ctx, name, brokers)
	p, unsettled, err := a.assemble()
	if err != nil {
		return err
	}
	if unsettled && t.unsettled < unsettledTries {
		return errUnsettled
	}
	data, err := p.encode()
	if err == nil {
		err = putChecked(ctx, t.o.Bucket, pointsFolder(p.image.ClusterID)+name, data)
	}
	if err == nil {
		_, err = t.store(ctx, completed(state, p))
	}
	if err != nil {
		return err
	}
	t.previous = p
	if behind := p.Behind(); len(behind) > 0 {
		t.o.Log.Warn().Str("restore_point", name).Int("partitions", len(behind)).Strs("first", behind[:min(len(behind), 5)]).
			Msg("the restore point has an older state of some partitions")
	}
	return nil
}

// begin checks the bucket, loads the previous restore point, and notes the name of the next one in the metadata.
func (t *term) begin(ctx context.Context) (s metadata.BackupState, name string, err error) {
	cluster := t.o.Cluster.Image().ClusterID
	if s, err = readState(ctx, t.o.Metadata); err != nil {
		return s, "", err
	}
	if (s.Drill || s.Other != "") && !s.TakeOver {
		return s, "", errors.New("this cluster must not write to the bucket")
	}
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
		err = fmt.Errorf("the bucket lacks the newest restore point: check remote.storage.url and the mount, "+
			"or run gregor tier take-over, with --new-bucket if the bucket is lost: %w", err)
	}
	if err == nil {
		err = t.o.Verify(ctx)
	}
	if err == nil && takesOver {
		err = t.verifyKeys(ctx)
	}
	if err == nil {
		s, err = t.store(ctx, s)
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
	}
	return err
}

// store writes the state with a fenced write, and returns the state with its new revision.
func (t *term) store(ctx context.Context, s metadata.BackupState) (metadata.BackupState, error) {
	txn, err := s.PutAs(t.o.Cluster.Image(), t.o.NodeID)
	if err != nil {
		return s, err
	}
	result, err := t.o.Metadata.Txn(ctx, txn)
	if err == nil && !result.Succeeded {
		err = errors.New("the coordinator or the state of the backup has changed")
	}
	s.Revision = result.Revision
	return s, err
}

// prepareAll returns the brokers that take part. Records are backed up while any broker has remote.backup.enable, so that one
// wrong file does not end the backup of all. The call also opens the connections, which must not happen during the hold.
func (t *term) prepareAll(ctx context.Context, name string) (brokers []int32, records bool) {
	for _, b := range t.o.Cluster.Image().Brokers() {
		if !b.Fenced {
			brokers = append(brokers, b.ID)
		}
	}
	ready, err := t.askAll(ctx, brokers, question{Step: stepPrepare, Point: name}, callTimeout)
	brokers = slices.Sorted(maps.Keys(ready))
	disabled := slices.DeleteFunc(slices.Clone(brokers), func(id int32) bool { return ready[id].Records })
	unknown := err != nil && t.previous != nil && t.previous.Records // a broker that does not respond may have the setting
	if len(disabled) == len(brokers) && !unknown && !t.o.Config.Bool("remote.backup.enable") {
		return nil, false
	}
	if len(disabled) > 0 {
		t.o.Log.Warn().Ints32("brokers", disabled).Msg("some brokers lack remote.backup.enable=true; give all brokers the same value")
	}
	if errors.Is(err, rpc.ErrUnknownCall) {
		err = fmt.Errorf("a broker has no remote.storage.url, or runs an older version: %w", err)
	}
	if err != nil && ctx.Err() == nil {
		t.o.Log.Warn().Err(err).Msg("the restore point is written without some brokers")
	}
	return brokers, true
}

// holdAll takes the cuts.
func (t *term) holdAll(ctx context.Context, name string, brokers []int32) error {
	limit := max(t.o.Config.Duration("remote.backup.hold.ms"), t.raisedHold)
	_, holdErr := t.askAll(ctx, brokers, question{Step: stepHold, Point: name, HoldMs: limit.Milliseconds()}, limit+callTimeout)
	_, releaseErr := t.askAll(ctx, brokers, question{Step: stepRelease, Point: name}, callTimeout)
	if err := errors.Join(holdErr, releaseErr); err != nil {
		t.raisedHold, t.goodHolds = min(2*limit, longestHold), 0
		return fmt.Errorf("%w of %v (remote.backup.hold.ms): %w", errHoldMissed, limit, err)
	}
	if t.goodHolds++; t.goodHolds == holdsToRelax {
		t.raisedHold, t.goodHolds = t.raisedHold/2, 0
	}
	return nil
}

func (t *term) bundleAll(ctx context.Context, name string, brokers []int32) map[int32]answer {
	// Without a previous restore point nothing is known to keep older bundles.
	q := question{Step: stepBundle, Point: name, Floor: numberOf(name)}
	if t.previous != nil {
		// The bundles from before a take-over are not verified.
		q.Floor = max(t.previous.floor(), t.o.Cluster.Image().Backup().OwnFrom)
	}
	answers, err := t.askAll(ctx, brokers, q, max(bundleTimeout, t.interval))
	if err != nil && ctx.Err() == nil {
		t.o.Log.Warn().Err(err).Msg("some brokers could not write their bundles")
	}
	for _, id := range slices.Sorted(maps.Keys(answers)) {
		if err := t.findBundles(ctx, answers[id].Bundles); err != nil {
			delete(answers, id)
			t.o.Log.Warn().Err(err).Int32("broker", id).
				Msg("cannot find a broker's bundles in the bucket; check remote.storage.url on that broker, and that the file system is mounted")
		}
	}
	return answers
}

// findBundles looks up the bundles that no restore point has used yet. A broker whose network file system is not mounted writes
// its bundles to its own disk without an error, and no restore could read them.
func (t *term) findBundles(ctx context.Context, bundles []Bundle) error {
	found := map[Bundle]bool{}
	if t.previous != nil {
		for _, b := range t.previous.Bundles {
			found[b] = true
		}
	}
	unseen := slices.DeleteFunc(slices.Clone(bundles), func(b Bundle) bool { return found[b] })
	return lookUp(ctx, t.o.Bucket, t.o.Cluster.Image().ClusterID, unseen)
}

// askAll asks brokers in parallel, again while they have no result. It returns the answers that it got, and the other brokers' errors.
func (t *term) askAll(ctx context.Context, brokers []int32, q question, timeout time.Duration) (map[int32]answer, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	results, errs := make([]answer, len(brokers)), make([]error, len(brokers))
	var calls sync.WaitGroup
	for i, id := range brokers {
		calls.Go(func() {
			for results[i].Pending = true; results[i].Pending && errs[i] == nil; {
				got, err := stepCall.Ask(ctx, t.o.Calls, id, q)
				results[i], errs[i] = got, rpc.FromBroker(id, err)
			}
		})
	}
	calls.Wait()
	answers := map[int32]answer{}
	for i, id := range brokers {
		if errs[i] == nil {
			answers[id] = results[i]
		}
	}
	return answers, errors.Join(errs...)
}

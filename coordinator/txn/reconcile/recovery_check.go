package reconcile

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/gregor-broker/gregor/coordinator/runtime"
	"github.com/gregor-broker/gregor/coordinator/txn"
	"github.com/gregor-broker/gregor/internal/backoff"
	"github.com/gregor-broker/gregor/metadata"
)

// recoveryCheckTimeout limits how long a recovery check that keeps failing delays a coordinator. The coordinator then serves
// new producers, and requests another check.
const recoveryCheckTimeout = 4 * missingTimeout

type recoveryCheckRequest struct {
	txn.Survey
	leaderEpoch int32
}

// Prepare tells a new shard of the transaction coordinator if its log may have lost its end.
func (r *Reconciler) Prepare(partition int32, s *txn.Shard) *txn.Shard {
	r.mu.Lock()
	defer r.mu.Unlock()
	election := r.elections[partition]
	s.SetEpochs(election.Epoch, election.RecoveryEpoch)
	switch {
	case election.Recovering:
		s.Recover()
	case election.ResumesRecovery:
		s.ResumeRecovery()
	}
	return s
}

// Survey runs a recovery check: it compares a shard with all partitions, and then releases the shard. It does not block.
func (r *Reconciler) Survey(partition, leaderEpoch int32, s txn.Survey) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if old, ok := r.recoveryChecks[partition]; !ok || old.leaderEpoch <= leaderEpoch {
		r.recoveryChecks[partition] = recoveryCheckRequest{s, leaderEpoch}
	}
	signal(r.recoveryCheckWanted)
}

func (r *Reconciler) runRecoveryChecks(ctx context.Context) {
	defer r.releases.Wait()
	for {
		select {
		case <-r.recoveryCheckWanted:
		case <-ctx.Done():
			return
		}
		// The shards of a broker load at about the same time, and share a recovery check.
		if backoff.Sleep(ctx, firstPause) != nil {
			return
		}
		r.mu.Lock()
		shards := r.recoveryChecks
		r.recoveryChecks = map[int32]recoveryCheckRequest{}
		r.mu.Unlock()
		if len(shards) > 0 {
			r.checkRecoveryWithRetries(ctx, shards)
		}
	}
}

// checkRecoveryWithRetries releases each shard as soon as the shard has a result. A shard that repeats its recovery check
// gets one attempt.
func (r *Reconciler) checkRecoveryWithRetries(ctx context.Context, shards map[int32]recoveryCheckRequest) {
	began := time.Now()
	pause := backoff.Backoff{First: firstPause, Longest: longestPause / 4}
	for {
		results, err := r.checkRecovery(ctx, shards)
		early := 0
		for shard, asked := range shards {
			result, ended := results[shard]
			if !ended && !asked.Repeated && time.Since(began) <= recoveryCheckTimeout {
				continue
			}
			if !result.complete && !asked.Repeated {
				early++
			}
			asked.Unreached = !result.reachedLeaders
			r.release(ctx, shard, asked, result.complete)
			delete(shards, shard)
		}
		if early > 0 {
			r.o.Log.Warn().Err(err).Int("shards", early).
				Msg("the transaction coordinator starts before it was compared with all partitions; running transactional producers wait for that")
		}
		if len(shards) == 0 || pause.Wait(ctx) != nil {
			return
		}
	}
}

var errBehind = errors.New("the metadata does not have this broker's election yet")

// recoveryCheckResult says whether a shard was compared with all partitions, and whether it was compared with all partitions
// that have a leader.
type recoveryCheckResult struct{ complete, reachedLeaders bool }

// checkRecovery returns a result for each shard. It leaves out the shards that need another attempt.
func (r *Reconciler) checkRecovery(ctx context.Context, shards map[int32]recoveryCheckRequest) (map[int32]recoveryCheckResult, error) {
	img, needsAll := r.o.Image(), true
	for shard, s := range shards {
		if needsAll = needsAll && s.Repeated && !s.Unreached; !knows(img, metadata.TransactionsTopic, shard, s.leaderEpoch) {
			return nil, errBehind
		}
	}
	if needsAll && anyOffline(img) { // that may last for days
		return nil, errMissing
	}
	found, err := r.observe(ctx, changed(ownPartitions(img), func(q *partitionsRequest) { q.Doubt = true }), nil)
	if err != nil {
		return nil, err
	}
	finding := r.examine(ctx, slices.Sorted(maps.Keys(shards)), &found.Evidence, true, ShardTimeout)
	var done repaired
	if len(finding.Disputed) > 0 {
		if done, err = r.repair(ctx, finding.Disputed, nil, found.silent); err != nil {
			return nil, err
		}
	}
	// A shard needs only its verdict. The partitions' leaders verify their open transactions, and write the markers that
	// have failed.
	results := map[int32]recoveryCheckResult{}
	for shard := range shards {
		disputed, responded := finding.disputedBy[shard]
		if !slices.ContainsFunc(disputed, func(id int64) bool { return done.unapplied[id] }) {
			results[shard] = recoveryCheckResult{
				complete:       responded && !found.Incomplete && !done.missedPartitions,
				reachedLeaders: responded && !found.unreached && !done.missedLeaders,
			}
		}
	}
	return results, done.unfinished
}

// anyOffline tells whether a partition that a recovery check needs has no leader.
func anyOffline(img *metadata.Image) bool {
	return slices.ContainsFunc(img.Topics(), func(t *metadata.Topic) bool {
		return hasOwnTransactions(img, t) && slices.ContainsFunc(t.Partitions, func(p *metadata.Partition) bool { return p.Leader == metadata.NoLeader })
	})
}

// knows tells whether an image has a partition with at least that leader epoch.
func knows(img *metadata.Image, topic string, partition, leaderEpoch int32) bool {
	return img.HasPartition(topic, partition) && img.Topic(topic).Partitions[partition].LeaderEpoch >= leaderEpoch
}

// release has no timeout, because a shard that missed it would wait for good.
func (r *Reconciler) release(ctx context.Context, shard int32, asked recoveryCheckRequest, complete bool) {
	r.releases.Go(func() {
		// After an error the shard has gone, or it loads again and asks for another recovery check.
		_, err := r.o.Transactions.Call(ctx, shard, func(s *txn.Shard, now time.Time, t runtime.Ticket) runtime.Result {
			return s.Release(now, t, asked.Survey, complete)
		})
		if complete && err == nil {
			r.noteRecoveryChecked(shard, asked.leaderEpoch)
		}
	})
}

// noteRecoveryChecked spares a shard another recovery check if the shard loads again in the same leader epoch, as after a
// failed append.
func (r *Reconciler) noteRecoveryChecked(shard, leaderEpoch int32) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if election := r.elections[shard]; election.Epoch == leaderEpoch {
		election.Recovering, election.ResumesRecovery = false, false
		r.elections[shard] = election
	}
}

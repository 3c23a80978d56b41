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

// surveyTimeout bounds how long a survey that keeps failing holds up a coordinator. The coordinator then serves
// new producers, and asks again.
const surveyTimeout = 4 * missingTimeout

type surveyRequest struct {
	txn.Survey
	leaderEpoch int32
}

// Prepare tells a new shard of the transaction coordinator if its log may have lost its end.
func (r *Reconciler) Prepare(partition int32, s *txn.Shard) *txn.Shard {
	r.mu.Lock()
	defer r.mu.Unlock()
	election := r.elections[partition]
	s.SetRecoveryEpoch(election.RecoveryEpoch)
	switch {
	case election.Recovering:
		s.Recover()
	case election.ResumesRecovery:
		s.ResumeRecovery()
	}
	return s
}

// Survey compares a shard with all partitions, and then releases it. It does not block.
func (r *Reconciler) Survey(partition, leaderEpoch int32, s txn.Survey) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if old, ok := r.surveys[partition]; !ok || old.leaderEpoch <= leaderEpoch {
		r.surveys[partition] = surveyRequest{s, leaderEpoch}
	}
	signal(r.surveyWanted)
}

func (r *Reconciler) runSurveys(ctx context.Context) {
	defer r.releases.Wait()
	for {
		select {
		case <-r.surveyWanted:
		case <-ctx.Done():
			return
		}
		// The shards of a broker load at about the same time, and share a survey.
		if backoff.Sleep(ctx, firstPause) != nil {
			return
		}
		r.mu.Lock()
		shards := r.surveys
		r.surveys = map[int32]surveyRequest{}
		r.mu.Unlock()
		if len(shards) > 0 {
			r.release(ctx, shards, r.surveyPatiently(ctx, shards))
		}
	}
}

// surveyPatiently tells whether all partitions were compared.
func (r *Reconciler) surveyPatiently(ctx context.Context, shards map[int32]surveyRequest) (complete bool) {
	if !slices.ContainsFunc(slices.Collect(maps.Values(shards)), func(s surveyRequest) bool { return !s.Repeated }) {
		return r.surveyAgain(ctx, shards)
	}
	began := time.Now()
	pause := backoff.Backoff{First: firstPause, Longest: longestPause / 4}
	for {
		complete, err := r.survey(ctx, shards)
		switch {
		case err == nil && complete:
			return true
		case err == nil || time.Since(began) > surveyTimeout:
			r.o.Log.Warn().Err(err).Int("shards", len(shards)).
				Msg("the transaction coordinator starts before it was compared with all partitions; running transactional producers wait for that")
			return false
		case pause.Wait(ctx) != nil:
			return false
		}
	}
}

// surveyAgain makes one attempt, and none while a partition is offline, which may last for days.
func (r *Reconciler) surveyAgain(ctx context.Context, shards map[int32]surveyRequest) (complete bool) {
	img := r.o.Image()
	for _, t := range img.Topics() {
		if hasOwnTransactions(img, t) && slices.ContainsFunc(t.Partitions, func(p *metadata.Partition) bool { return p.Leader == metadata.NoLeader }) {
			return false
		}
	}
	complete, err := r.survey(ctx, shards)
	return complete && err == nil
}

var errBehind = errors.New("the metadata does not have this broker's election yet")

func (r *Reconciler) survey(ctx context.Context, shards map[int32]surveyRequest) (complete bool, _ error) {
	img := r.o.Image()
	for shard, s := range shards {
		if !knows(img, metadata.TransactionsTopic, shard, s.leaderEpoch) {
			return false, errBehind
		}
	}
	found, err := r.observe(ctx, changed(ownPartitions(img), func(q *partitionsQuestion) { q.Doubt = true }))
	if err != nil {
		return false, err
	}
	// A shard that does not answer has gone, or waits for its own survey.
	finding := r.examine(ctx, slices.Sorted(maps.Keys(shards)), &found.Evidence, true, ShardTimeout)
	var done repaired
	if len(finding.Disputed) > 0 {
		// The survey needs only the verdict. The partitions' leaders doubt their transactions, and write the markers that fail here.
		done, err = r.repair(ctx, finding.Disputed, nil)
	}
	return finding.Complete && !found.Incomplete && !done.missedPartitions, err
}

// knows tells whether an image has a partition with at least that leader epoch.
func knows(img *metadata.Image, topic string, partition, leaderEpoch int32) bool {
	return img.HasPartition(topic, partition) && img.Topic(topic).Partitions[partition].LeaderEpoch >= leaderEpoch
}

// release has no timeout, because a shard that missed it would wait for good.
func (r *Reconciler) release(ctx context.Context, shards map[int32]surveyRequest, complete bool) {
	for shard, asked := range shards {
		r.releases.Go(func() {
			// After an error the shard has gone, or it loads again and asks for another survey.
			_, err := r.o.Transactions.Call(ctx, shard, func(s *txn.Shard, now time.Time, t runtime.Ticket) runtime.Result {
				return s.Release(now, t, asked.Survey, complete)
			})
			if complete && err == nil {
				r.noteSurveyed(shard, asked.leaderEpoch)
			}
		})
	}
}

// noteSurveyed spares a shard another survey if it loads again in the same leader epoch, as after a failed append.
func (r *Reconciler) noteSurveyed(shard, leaderEpoch int32) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if election := r.elections[shard]; election.Epoch == leaderEpoch {
		election.Recovering, election.ResumesRecovery = false, false
		r.elections[shard] = election
	}
}

package replication

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
)

// A leader that begins again at the end of the bucket (rule T3) knows no producer, and would append a retried batch that the bucket
// already has. So it takes no records until the copier has read the last batches from the bucket.

// recoveryTimeout is how long a slow or failing bucket keeps such a leader from accepting records.
const recoveryTimeout = 15 * time.Second

var errLacksProducers = fmt.Errorf("%w: the new leader is reading the state of the producers from the bucket", kerr.NotLeaderForPartition)

type producerRecovery struct{ deadline time.Time }

// awaitProducers begins the wait. The caller holds role exclusively.
func (p *Partition) awaitProducers(key *metadata.Tier) {
	if p.env.tiering != nil && key.Start < key.End && !p.state.ofSource() {
		p.tier.recovery.Store(&producerRecovery{time.Now().Add(recoveryTimeout)})
		p.env.tiering.Wake(p)
	}
}

// LacksProducers says that the leader waits for RecoverProducers.
func (p *Partition) LacksProducers() bool {
	r := p.tier.recovery.Load()
	if r == nil {
		return false
	}
	if time.Now().Before(r.deadline) {
		return true
	}
	p.tier.recovery.CompareAndSwap(r, nil)
	return false
}

// RecoverProducers takes the batches before an offset, and ends the wait if they are complete; see storage.Log.ReplayProducers.
func (p *Partition) RecoverProducers(epoch int32, end int64, batches []protocol.Batch, complete bool) error {
	defer p.beginLongCall().End()
	p.role.Lock()
	defer p.role.Unlock()
	log, err := p.readable(epoch, false)
	if err != nil {
		return err
	}
	if complete {
		defer p.tier.recovery.Store(nil)
	}
	return log.ReplayProducers(end, batches)
}

// adoptProducers is for a follower whose log ends where its leader's starts. That leader may have begun again there, and no marker would
// then end a transaction that is open on the follower. So such a follower begins again too, with the leader's state of the producers.
func (p *Partition) adoptProducers(ctx context.Context, at FetchPosition) error {
	f, key, log := p.following.Load(), p.Tier(), p.log.Load()
	if f == nil || log == nil || !key.IsTiered() || at.Offset > key.End || at.LastEpoch >= at.LeaderEpoch || f.adoptedProducers.Load() {
		return nil
	}
	if _, open := log.FirstUnstableOffset(); !open {
		return nil
	}
	snapshot, err := p.leadersProducers(ctx, at.LeaderEpoch, at.Offset)
	if err != nil || snapshot == nil {
		return err
	}
	defer p.beginLongCall().End()
	p.role.Lock()
	defer p.role.Unlock()
	if log, err = p.follows(at.LeaderEpoch); err != nil || log.LogEndOffset() != at.Offset || p.state.ofSource() {
		return err
	}
	previous := log.EpochAt(at.Offset - 1)
	err = p.shortenLog(log, func() error {
		if err := beginAgain(log, at.Offset); err != nil {
			return err
		}
		if err := log.SetPreviousEpoch(previous); err != nil {
			return err
		}
		return log.SetProducers(snapshot)
	})
	f.adoptedProducers.Store(err == nil)
	return err
}

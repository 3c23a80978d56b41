package replication

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
)

// A leader that begins again at the end of the bucket (rule T3) knows no producer, and would append a retried batch that the bucket
// already has. So it takes no records until the copier has read the last batches from the bucket.

// recoveryPatience is how long a bucket that fails keeps such a leader from taking records.
const recoveryPatience = 15 * time.Second

var errLacksProducers = fmt.Errorf("%w: the new leader is reading the state of the producers from the bucket", kerr.NotLeaderForPartition)

type producerRecovery struct{ deadline time.Time }

// awaitProducers begins the wait. The caller holds role exclusively.
func (p *Partition) awaitProducers(key *metadata.Tier) {
	if p.env.tiering != nil && key.Start < key.End && !p.state.ofSource() {
		p.tier.recovery.Store(&producerRecovery{time.Now().Add(recoveryPatience)})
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

// RecoverProducers ends the wait with the batches before an offset; see storage.Log.ReplayProducers.
func (p *Partition) RecoverProducers(epoch int32, end int64, batches []protocol.Batch) error {
	p.role.Lock()
	defer p.role.Unlock()
	log, err := p.readable(epoch, false)
	if err != nil {
		return err
	}
	defer p.tier.recovery.Store(nil)
	return log.ReplayProducers(end, batches)
}

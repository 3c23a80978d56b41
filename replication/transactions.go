package replication

import (
	"time"

	"github.com/gregor-broker/gregor/storage"
)

// What a leader's log knows of transactions, for those who write on behalf of
// transactional producers. All fail with NOT_LEADER_OR_FOLLOWER elsewhere.

// StartVerification returns 0 if the producer has a transaction open in the
// partition, else the guard to append with once the transaction coordinator
// knows of it; see storage.Log.StartVerification.
func (p *Partition) StartVerification(producerID int64, epoch int16, baseSequence int32, bumps bool) (guard uint64, err error) {
	p.role.RLock()
	defer p.role.RUnlock()
	log, err := p.ledLog()
	if err != nil {
		return 0, err
	}
	return log.StartVerification(producerID, epoch, baseSequence, bumps), nil
}

// CheckTransactional says whether a coordinator's batch of a transactional
// producer would be taken now.
func (p *Partition) CheckTransactional(producerID int64, epoch int16, guard uint64, verify bool) error {
	p.role.RLock()
	defer p.role.RUnlock()
	log, err := p.ledLog()
	if err != nil {
		return err
	}
	return log.CheckTransactional(producerID, epoch, guard, verify)
}

// CheckMarker says whether a marker would be taken now.
func (p *Partition) CheckMarker(producerID int64, epoch int16, coordinatorEpoch int32, version int16) error {
	p.role.RLock()
	defer p.role.RUnlock()
	log, err := p.ledLog()
	if err != nil {
		return err
	}
	return log.CheckMarker(producerID, epoch, coordinatorEpoch, version)
}

// Term is one leadership of a partition: its leader epoch, and the log end offset when it began.
type Term struct {
	Epoch int32
	Start int64
	// RecoveredEnd is the log end offset when this broker was elected without proof that it has all committed records,
	// if it has led ever since. Otherwise it is 0.
	RecoveredEnd int64
}

// term is for a caller that holds role.
func (l *leadership) term() Term { return Term{l.state.leaderEpoch, l.epochStart, l.recoveredEnd} }

// Producer returns the state of a producer, and the present term.
func (p *Partition) Producer(id int64) (storage.ProducerState, Term, error) {
	p.role.RLock()
	defer p.role.RUnlock()
	l, err := p.leads()
	if err != nil {
		return storage.ProducerState{}, Term{}, err
	}
	return p.log.Load().Producer(id), l.term(), nil
}

// OpenTransactions lists the transactions that have no marker yet, and returns the present term.
func (p *Partition) OpenTransactions() ([]storage.OpenTransaction, Term, error) {
	p.role.RLock()
	defer p.role.RUnlock()
	l, err := p.leads()
	if err != nil {
		return nil, Term{}, err
	}
	return p.log.Load().OpenTransactions(), l.term(), nil
}

// WithOpenTransactions lists the partitions that this broker leads and that have an open transaction, except
// those in a log directory that hangs.
func (m *Manager) WithOpenTransactions() (with []*Partition) {
	all := m.all()
	for i, has := range Inspect(all, func(p *Partition) (bool, error) {
		open, _, err := p.OpenTransactions()
		return len(open) > 0, err
	}) {
		if has.Value {
			with = append(with, all[i])
		}
	}
	return with
}

// ProducerStats sum up what the logs of this broker know of producers.
type ProducerStats struct {
	// Producers counts producer ids, once for each replica that knows them.
	Producers int
	// Late counts the partitions led here with a transaction that should have
	// been ended: readers of committed records wait there.
	Late int
}

// ProducerStats counts. Late are partitions whose earliest open transaction was
// last written to more than limit before now.
func (m *Manager) ProducerStats(now time.Time, limit time.Duration) ProducerStats {
	var st ProducerStats
	for _, one := range Inspect(m.all(), func(p *Partition) (ProducerStats, error) { return p.producerStats(now, limit) }) {
		st.Producers, st.Late = st.Producers+one.Value.Producers, st.Late+one.Value.Late
	}
	return st
}

func (p *Partition) producerStats(now time.Time, limit time.Duration) (ProducerStats, error) {
	p.role.RLock()
	defer p.role.RUnlock()
	log, err := p.usable()
	if err != nil {
		return ProducerStats{}, err
	}
	known, oldestMs := log.Producers()
	st := ProducerStats{Producers: known}
	if p.isLeader() && oldestMs > 0 && now.UnixMilli()-oldestMs > limit.Milliseconds() {
		st.Late = 1
	}
	return st, nil
}

// KnownProducers is ActiveProducers on a leader or a follower.
func (p *Partition) KnownProducers() ([]storage.ProducerState, error) {
	p.role.RLock()
	defer p.role.RUnlock()
	log, err := p.usable()
	if err != nil {
		return nil, err
	}
	return log.ActiveProducers(), nil
}

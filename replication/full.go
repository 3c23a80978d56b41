package replication

import (
	"slices"

	"github.com/gregor-broker/gregor/storage"
)

// refusesCopies is a *storage.FullError if this replica copies no records because its log directory is full. Offsets and
// transactions must keep working, so internal topics are always copied, and a member of the ISR may use half of the reserve for
// markers. The caller holds role.
func (p *Partition) refusesCopies(log *storage.Log) error {
	full := log.Full()
	switch {
	case full == nil, p.internal:
		return nil
	case p.isLeader(), log.ReserveExhausted(), !slices.Contains(p.state.isr, p.env.nodeID):
		return full
	}
	return nil
}

// takeStartOnly follows the leader's log start without its records, so that DeleteRecords frees space on a full replica. It returns
// full, so that the fetcher asks again later. The caller holds role.
func (p *Partition) takeStartOnly(log *storage.Log, f *Fetched, asked int64, full error) error {
	empty := *f
	empty.Records = nil
	if err := p.takeRecords(log, &empty, asked, false); err != nil {
		return err
	}
	return full
}

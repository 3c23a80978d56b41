package fetching

import (
	"errors"

	"github.com/gregor-broker/gregor/replication"
)

// mostColdAsks bounds the memory of a connection whose consumer keeps changing its partitions. A request adds far fewer.
const mostColdAsks = 4096

// ColdAsks has the records in the bucket that a consumer has asked for and not got. It belongs to the connection, so that it also
// serves a consumer without a session. The zero value is ready to use.
type ColdAsks struct {
	byPartition map[replication.PartitionID]replication.ColdAsk
}

func (a *ColdAsks) empty() bool { return a == nil || a.byPartition == nil }

func idOf(p *replication.Partition) replication.PartitionID {
	return replication.PartitionID{Topic: p.TopicID(), Partition: p.Index()}
}

func (a *ColdAsks) get(p *replication.Partition) replication.ColdAsk {
	if a.empty() {
		return replication.ColdAsk{}
	}
	return a.byPartition[idOf(p)]
}

func (a *ColdAsks) set(p *replication.Partition, ask replication.ColdAsk) {
	if a == nil || ask == (replication.ColdAsk{}) {
		return
	}
	if a.empty() || len(a.byPartition) >= mostColdAsks {
		a.byPartition = map[replication.PartitionID]replication.ColdAsk{}
	}
	a.byPartition[idOf(p)] = ask
}

// forgetServed forgets the partitions for which a response has records or an error.
func (a *ColdAsks) forgetServed(results []result) {
	if a.empty() {
		return
	}
	for i := range results {
		if res := &results[i]; res.part != nil && (res.Slice.Len > 0 || res.code != 0) {
			delete(a.byPartition, idOf(res.part))
		}
	}
	if len(a.byPartition) == 0 {
		a.byPartition = nil
	}
}

// noteCold returns the error that the response has for a read. A pending partition has no records yet, and their arrival makes its
// watch ready. If the load before has failed, the partition keeps that error, or a request with a long wait would never report it.
func (f *Call) noteCold(e *entry, res *result, err error) error {
	ask := f.from.ColdAsks.get(e.part)
	switch res.pending = f.cold.Add(e.part, e.offset, &ask, err); {
	case res.pending:
		f.from.ColdAsks.set(e.part, ask)
		if missed, _ := f.cold.Missed(); missed {
			f.setMaxWait(max(f.maxWait, replication.MissedWait))
		}
		return f.coldErrors[e]
	case errors.Is(err, replication.ErrColdRead):
		if f.coldErrors == nil {
			f.coldErrors = map[*entry]error{}
		}
		f.coldErrors[e] = err
	default:
		delete(f.coldErrors, e)
	}
	return err
}

package fetching

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/broker/internal/leaders"
	"github.com/gregor-broker/gregor/broker/internal/relay"
	"github.com/gregor-broker/gregor/broker/internal/wire"
	"github.com/gregor-broker/gregor/replication"
)

// Call is what one fetch request needs, kept for the next.
type Call struct {
	req  kmsg.FetchRequest
	resp Response

	engine *Engine
	from   Origin

	replicaID          int32
	brokerEpoch        int64
	turn               int64 // of a replica's fetch
	maxBytes, minBytes int
	maxWait            time.Duration
	relayMode          relay.Wish

	// ready are the watches of a session's partitions that have something, in the
	// order in which they were looked at. entries and single are what a request
	// without a session asks for.
	ready   []*replication.Watch
	entries []entry
	single  session
	named   map[Partition]*entry
	timer   *time.Timer
	// partitions is how many the request names.
	partitions   int
	reports      reports
	metadataWait leaders.Wait
	wakeups      replication.Wakeups
	cold         replication.ColdWait
	// coldErrors has the partitions whose last load from the bucket has failed during this request.
	coldErrors map[*entry]error

	// What this pass over the partitions found:
	bytes  int
	there  int  // bytes that the partitions have
	served bool // a partition gave records
	hurry  bool // the answer must not wait
	known  bool // a partition of the cluster was asked for
	full   bool // the next records had no room
	// Looks counts the partitions that the request looked at: its cost.
	Looks int
}

// Reset releases the records of the response, and prepares for the next request.
func (f *Call) Reset() {
	f.resp.dropResults()
	f.engine, f.from = nil, Origin{}
	f.metadataWait.End()
	if f.partitions > wire.KeepElements || len(f.req.Topics) > wire.KeepElements || cap(f.ready) > wire.KeepElements || cap(f.resp.results) > wire.KeepElements {
		*f = Call{timer: f.timer}
		return
	}
	clear(f.entries)
	clear(f.named)
	clear(f.ready[:cap(f.ready)])
	f.entries, f.ready, f.partitions = f.entries[:0], f.ready[:0], 0
}

// manyPartitions are so many that their answer may not wait for long: it takes memory that
// others may wait for. Clients wait for half a second.
const (
	manyPartitions = 2000
	shortWait      = time.Second
)

// LongestWait bounds max wait: it is as long as Kafka lets a connection be
// without traffic, so no client can rely on more.
const LongestWait = 10 * time.Minute

// limits derives what bounds the answer.
func (f *Call) limits() {
	req := &f.req
	f.maxBytes = int(max(0, min(req.MaxBytes, f.engine.MaxBytes)))
	f.minBytes = min(int(req.MinBytes), f.maxBytes)
	f.setMaxWait(time.Duration(req.MaxWaitMillis) * time.Millisecond)
	f.replicaID, f.brokerEpoch = req.ReplicaID, -1
	if req.Version >= 15 {
		f.replicaID, f.brokerEpoch = req.ReplicaState.ID, req.ReplicaState.Epoch
	}
}

func (f *Call) setMaxWait(wait time.Duration) {
	f.maxWait = min(wait, LongestWait)
	if f.partitions > manyPartitions {
		f.maxWait = min(f.maxWait, shortWait)
	}
}

// mayWait reports whether the request may keep its memory while it waits for records. Only full
// requests ask: an idle consumer repeats them for ever, while its incremental requests are empty.
func (f *Call) mayWait() bool {
	return f.from.Polls == nil || f.from.Polls.MayWait(min(f.maxWait, shortWait))
}

// checkReplica says whether who calls itself a replica may be one.
func (f *Call) checkReplica() error {
	f.resp.replica = f.replicaID >= 0
	if !f.resp.replica {
		return nil
	}
	if !f.from.IsNode() {
		return kerr.ClusterAuthorizationFailed
	}
	known := f.engine.Image().Broker(f.replicaID)
	if known != nil && f.brokerEpoch >= 0 && f.brokerEpoch < known.Epoch {
		return kerr.StaleBrokerEpoch
	}
	f.turn = f.engine.sessions.turns.Add(1)
	return nil
}

// promptsRefresh reports whether the request is to fail with FETCH_SESSION_TOPIC_ID_ERROR, after which
// clients fetch metadata and begin a new session, without a backoff. Kafka sends this error only
// within a session, from v13 on, so a client without a session may not know it.
func (f *Call) promptsRefresh() bool {
	stale := f.from.StaleMetadata
	if stale == nil || !*stale || f.resp.replica || f.req.Version < 13 || f.req.SessionEpoch <= 0 {
		return false
	}
	*stale = false
	return true
}

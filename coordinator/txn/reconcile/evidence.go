package reconcile

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/gregor-broker/gregor/coordinator/txn"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/replication"
	"github.com/gregor-broker/gregor/storage"
)

// What a broker reads in its logs for txn.Evidence.

const (
	// evidenceBytes is about how much of a log one call of readBack reads.
	evidenceBytes = 32 << 20
	// maxLastMarkers limits the markers of one producer in one partition.
	maxLastMarkers = 1024
	endOfTime      = math.MaxInt64
	// endOfLog stands for the end of a log.
	endOfLog = -1
)

type partitionsRequest struct {
	Scope
	// Cuts has the partitions that are asked about.
	Cuts map[string]map[int32]int64 `json:"Cuts"`
	// Producers are those whose markers are wanted.
	Producers map[int64]horizon `json:"Producers,omitempty"`
	// Only names the producers that are asked about; nil for all.
	Only []int64 `json:"Only,omitempty"`
	// Doubt has the leader make an inquiry about each open transaction, whose producer a coordinator may have lost.
	Doubt bool `json:"Doubt,omitempty"`
	// Strict makes the call fail if a partition cannot be asked, also in a running cluster.
	Strict bool `json:"Strict,omitempty"`
}

// horizon says how far back a producer's markers matter: to one that is older than both.
type horizon struct {
	Epoch int16 `json:"Epoch"`
	Ms    int64 `json:"Ms"`
	// QuietMs spares the partitions where nothing is open and the producer's last marker is older.
	QuietMs int64 `json:"QuietMs,omitempty"`
	// LaterEpochs says that only markers of epochs above Epoch matter.
	LaterEpochs bool `json:"LaterEpochs,omitempty"`
	// Receipts are positions before which no marker matters.
	Receipts []txn.Receipt `json:"Receipts,omitempty"`
}

func widen(all map[int64]horizon, producer int64, h horizon) {
	if old, ok := all[producer]; ok {
		h = horizon{Epoch: min(h.Epoch, old.Epoch), Ms: min(h.Ms, old.Ms)}
	}
	all[producer] = h
}

// isTransactional tells whether a producer has written a transaction to the partition.
func isTransactional(s storage.ProducerState) bool {
	return s.CoordinatorEpoch >= 0 || s.TxnStartOffset >= 0
}

// producersOf lists the transactional producers of a partition: all, or those among only.
func producersOf(p *replication.Partition, only []int64) (all []storage.ProducerState, err error) {
	if only == nil {
		all, err = p.ActiveProducers()
	}
	for _, id := range only {
		s, _, err := p.Producer(id)
		if err != nil {
			return nil, err
		}
		all = append(all, s)
	}
	return slices.DeleteFunc(all, func(s storage.ProducerState) bool { return !isTransactional(s) }), err
}

// openIn lists the open transactions of a partition.
func openIn(p *replication.Partition) (all []txn.Open, _ replication.Term, _ error) {
	open, term, err := p.OpenTransactions()
	for _, t := range open {
		all = append(all, txn.Open{
			Partition: txn.TopicPartition{Topic: p.Topic(), Partition: p.Index()}, TopicID: p.TopicID(),
			ProducerID: t.ProducerID, Epoch: t.ProducerEpoch, FirstOffset: t.FirstOffset, LeaderEpoch: t.LeaderEpoch,
		})
	}
	return all, term, err
}

// sideBySideInEachDir calls do for each partition, some at a time in each log directory. It does not wait for a
// directory that hangs, so do must change nothing that the caller uses afterwards; see replication.InEachDir.
func sideBySideInEachDir[T any](ctx context.Context, partitions []*replication.Partition, do func(ctx context.Context, i int) (T, error)) []replication.Outcome[T] {
	return replication.InEachDir(ctx, partitions, func(ctx context.Context, indexes []int) []replication.Outcome[T] {
		outcomes := make([]replication.Outcome[T], len(indexes))
		_ = SideBySide(len(indexes), func(n int) error { // a partition that fails must not hold up the others
			if outcomes[n].Err = ctx.Err(); outcomes[n].Err == nil {
				outcomes[n].Value, outcomes[n].Err = do(ctx, indexes[n])
			}
			return nil
		})
		return outcomes
	})
}

// visitor reads a partition up to a cut. producers are the partition's transactional producers.
type visitor[T any] func(ctx context.Context, p *replication.Partition, upTo int64, producers []storage.ProducerState) (T, error)

// eachPartition visits the partitions of a question that have transactional producers. In a running cluster a
// partition that fails only makes the result incomplete.
func eachPartition[T any](ctx context.Context, r *Reconciler, q partitionsRequest, visit visitor[T]) (results []T, incomplete bool, failure error) {
	if _, err := r.Await(ctx, q.Scope); err != nil {
		return nil, false, err
	}
	fail := func(topic string, partition int32, err error) {
		if q.running() && !q.Strict {
			incomplete = true
		} else if failure == nil {
			failure = fmt.Errorf("%s-%d: %w", topic, partition, err)
		}
	}
	var partitions []*replication.Partition
	for topic, ends := range q.Cuts {
		for i := range ends {
			if p, err := r.o.Partitions.Partition(topic, i); err != nil {
				fail(topic, i, err)
			} else {
				partitions = append(partitions, p)
			}
		}
	}
	for i, o := range sideBySideInEachDir(ctx, partitions, func(ctx context.Context, i int) (none T, _ error) {
		p := partitions[i]
		producers, err := producersOf(p, q.Only)
		if err != nil || len(producers) == 0 {
			return none, err
		}
		upTo := q.Cuts[p.Topic()][p.Index()]
		if upTo == endOfLog {
			upTo = p.Snapshot().LogEnd
		}
		return visit(ctx, p, upTo, producers)
	}) {
		if results = append(results, o.Value); o.Err != nil {
			fail(partitions[i].Topic(), partitions[i].Index(), o.Err)
		}
	}
	return results, incomplete, failure
}

// observed is evidence with Open and Epochs.
type observed struct {
	txn.Evidence
	// Incomplete says that some partitions could not be asked.
	Incomplete bool `json:"Incomplete,omitempty"`
	// unreached says that some of those have a leader.
	unreached bool
	// silent are the brokers that have not responded in time.
	silent []int32
}

// add merges what was observed elsewhere.
func (all *observed) add(other observed) {
	all.Open, all.Truncated = append(all.Open, other.Open...), append(all.Truncated, other.Truncated...)
	all.Incomplete = all.Incomplete || other.Incomplete
	for id, epoch := range other.Epochs {
		all.Epochs[id] = max(all.Epochs[id], epoch)
	}
}

func (r *Reconciler) openHere(ctx context.Context, q partitionsRequest) (observed, error) {
	results, incomplete, err := eachPartition(ctx, r, q, func(ctx context.Context, p *replication.Partition, upTo int64, producers []storage.ProducerState) (observed, error) {
		open, term, err := r.openAmong(ctx, &q, p, upTo, producers)
		found := txn.Evidence{Open: open, Truncated: r.o.Gate.truncated(p, open, term), Epochs: map[int64]int16{}}
		for _, s := range producers {
			found.Epochs[s.ProducerID] = s.ProducerEpoch
		}
		for _, o := range open {
			found.Epochs[o.ProducerID] = max(found.Epochs[o.ProducerID], o.Epoch)
			if q.Doubt {
				r.o.Gate.requestInquiry(p, o.ProducerID)
			}
		}
		return observed{Evidence: found}, err
	})
	all := observed{Evidence: txn.Evidence{Epochs: map[int64]int16{}}, Incomplete: incomplete}
	for _, found := range results {
		all.add(found)
	}
	return all, err
}

// openAmong lists the open transactions of some producers.
func (r *Reconciler) openAmong(ctx context.Context, q *partitionsRequest, p *replication.Partition, upTo int64, producers []storage.ProducerState) ([]txn.Open, replication.Term, error) {
	// The marker of a link's earlier attempt counts only once no other leader can lack it.
	if end := p.Snapshot().LogEnd; end > upTo && !q.running() {
		var wait replication.ProduceWait
		part := wait.Add(p, end)
		if wait.Wait(ctx, ShardTimeout); wait.Err(part) != nil {
			return nil, replication.Term{}, wait.Err(part)
		}
	}
	states := make(map[int64]storage.ProducerState, len(producers))
	for _, s := range producers {
		states[s.ProducerID] = s
	}
	open, term, err := openIn(p)
	open = slices.DeleteFunc(open, func(o txn.Open) bool { _, wanted := states[o.ProducerID]; return !wanted })
	for i := 0; i < len(open) && err == nil && !q.running() && r.o.Image().Link().HoldsLogs(); i++ {
		err = addTimes(p, states[open[i].ProducerID], &open[i])
	}
	return open, term, err
}

// addTimes fills in the times by which a link's transaction is found in its producer's history.
func addTimes(p *replication.Partition, s storage.ProducerState, o *txn.Open) error {
	marked, oldest := false, int64(0)
	whole, err := readBack(p, s.TxnStartOffset+1, func(b protocol.Batch) {
		switch {
		case b.ProducerID() != s.ProducerID:
		case b.IsControl():
			marked, o.AfterMs = true, b.MaxTimestamp()
		case b.BaseOffset() == s.TxnStartOffset:
			o.FirstMs = b.MaxTimestamp()
		}
		if oldest == 0 || b.MaxTimestamp() < oldest {
			oldest = b.MaxTimestamp()
		}
	}, func() bool { return marked || s.CoordinatorEpoch < 0 })
	if !marked && (s.CoordinatorEpoch >= 0 || whole && p.Snapshot().LocalStart > 0) {
		o.AfterMs = oldest - 1 // its last marker is out of reach
	}
	return err
}

// readBack visits a log before an offset in pieces: the last piece first, and each from its beginning. It ends
// when enough says so after a piece, or when much is read. whole says that it has come to the log's start.
// That is the start on disk: a reconciliation must not depend on the bucket, and treats cold records like expired ones.
func readBack(p *replication.Partition, end int64, visit func(protocol.Batch), enough func() bool) (whole bool, _ error) {
	start := p.Snapshot().LocalStart
	var buf []byte
	for step, read := int64(4), 0; end > start && read < evidenceBytes; step *= 2 {
		step = fittingStep(p, end, min(step, end-start))
		from := end - step
		for at := from; at < end; {
			var err error
			if buf, at, err = p.ReadBytes(buf[:0], at, 256<<10); err != nil {
				return false, err
			}
			if len(buf) == 0 {
				break
			}
			for b := range protocol.Batches(buf) {
				if b.BaseOffset() >= end {
					break
				}
				from, read = min(from, b.BaseOffset()), read+len(b)
				visit(b)
			}
		}
		if end = from; enough() {
			break
		}
	}
	return end <= start, nil
}

// fittingStep halves a number of offsets before end until their batches are small enough for one piece.
func fittingStep(p *replication.Partition, end, step int64) int64 {
	const pieceBytes, fewOffsets = 4 << 20, 16
	for ; step > fewOffsets; step /= 2 {
		if size, err := p.BytesBetween(end-step, end); err != nil || size <= pieceBytes { // the read reports the error
			break
		}
	}
	return step
}

type historyRequest struct {
	Scope
	Shards    []int32 `json:"Shards"`
	Producers []int64 `json:"Producers"`
	// Open are the transactions that a running cluster is repairing; see txn.History.Shorten.
	Open []txn.Open `json:"Open,omitempty"`
}

// historyHere has at least one transaction of each producer that it names. In a running cluster it leaves out
// the shards that are unavailable.
func (r *Reconciler) historyHere(ctx context.Context, q historyRequest) (txn.History, error) {
	if _, err := r.Await(ctx, q.Scope); err != nil {
		return nil, err
	}
	all, named := txn.History{}, setOf(q.Producers)
	reading := newTurn() // guards all, and keeps only one shard's log in memory
	one := func(callCtx context.Context, shard int32) error {
		latest, err := Look(callCtx, r.o.Transactions, shard, func(s *txn.Shard) txn.History { return s.Latest(q.Producers) })
		if err != nil {
			return err
		}
		maps.DeleteFunc(latest, func(id int64, _ []txn.Past) bool { return q.running() && !named[id] })
		if err := reading.take(ctx); err != nil {
			return err
		}
		defer reading.end()
		logged, err := r.historyOf(ctx, shard, latest)
		if err == nil && q.running() && len(logged) > 0 {
			// A decision counts only once it is committed, which a shard's response waits for.
			ctx, cancel := context.WithTimeout(ctx, repairTimeout)
			defer cancel()
			_, err = Look(ctx, r.o.Transactions, shard, func(*txn.Shard) bool { return true })
		}
		if err != nil {
			return fmt.Errorf("%s-%d: %w", metadata.TransactionsTopic, shard, err)
		}
		logged.Shorten(q.Open)
		maps.Copy(all, logged)
		return nil
	}
	if q.running() {
		tryShards(ctx, q.Shards, repairTimeout, one)
		return all, nil
	}
	for _, shard := range q.Shards {
		if err := whenLoaded(ctx, func() error { return one(ctx, shard) }); err != nil {
			return nil, err
		}
	}
	return all, nil
}

// historyOf extends a shard's latest transactions by what its log has.
func (r *Reconciler) historyOf(ctx context.Context, shard int32, latest txn.History) (txn.History, error) {
	if len(latest) == 0 {
		return latest, nil
	}
	p, err := r.o.Partitions.Partition(metadata.TransactionsTopic, shard)
	if err != nil {
		return nil, err
	}
	read := sideBySideInEachDir(ctx, []*replication.Partition{p}, func(context.Context, int) (txn.History, error) { return loggedHistory(p, latest) })
	return read[0].Value, read[0].Err
}

// loggedHistory reads what the end of a shard's log has about the producers of latest.
func loggedHistory(p *replication.Partition, latest txn.History) (txn.History, error) {
	type value struct {
		offset      int64
		leaderEpoch int32
		bytes       []byte
	}
	var values, piece []value
	_, err := readBack(p, p.Snapshot().LogEnd, func(b protocol.Batch) {
		if b.IsControl() {
			return
		}
		records := b.Records(evidenceBytes)
		for record := range records.WithoutHeaders {
			piece = append(piece, value{b.BaseOffset() + int64(record.OffsetDelta), b.LeaderEpoch(), slices.Clone(record.Value)})
		}
	}, func() bool {
		values, piece = append(piece, values...), nil
		return false
	})
	h := txn.History{}
	for id := range latest {
		h[id] = nil
	}
	lastGap := len(values) - 1
	for lastGap > 0 && values[lastGap].offset == values[lastGap-1].offset+1 {
		lastGap--
	}
	for i, v := range values {
		if i == lastGap {
			h.Gap()
		}
		h.AddWrittenIn(v.leaderEpoch, v.bytes)
	}
	h.AddLatest(latest)
	return h, err
}

package replication

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage"
	"github.com/gregor-broker/gregor/storage/vfs"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// TestCompactedReplicasAgree checks with real logs what the model in internal/compaction cannot see: batches of several records, several
// producers, segments, transaction indexes, producer snapshots and power cuts. Odd seeds also have unclean elections and ended holds.
// With even seeds nothing is lost, and no replica may start over.
func TestCompactedReplicasAgree(t *testing.T) {
	first := testutil.Seed(t)
	for seed := first; seed < first+testutil.Size[uint64](2, 64); seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			withReplicasInEpoch(t, 0, func(a, b, c *compactedReplica) {
				h := &randomHistory{t: a.t, rng: rand.New(rand.NewPCG(seed, 0)), replicas: []*compactedReplica{a, b, c}, leader: a, isRough: seed%2 == 1}
				h.run()
			})
		})
	}
}

// randomHistory plays random events on three replicas.
type randomHistory struct {
	t        *testing.T
	rng      *rand.Rand
	isRough  bool
	replicas []*compactedReplica
	leader   *compactedReplica
	epoch    int32
	// written has the committed batches, and is never compacted. The log of an uncleanly elected leader replaces them.
	written []protocol.Batch
	// events is shown after a failure.
	events []string
}

var randomProducers = []int64{7, 8}

func (h *randomHistory) run() {
	defer func() {
		if h.t.Failed() {
			h.t.Logf("after %q", h.events)
		}
	}()
	enableRules(h.replicas...)
	for _, r := range h.replicas {
		cfg := r.log.Load().Config()
		cfg.SegmentBytes, r.maxBytes = 150+h.rng.Int64N(300), 1+h.rng.IntN(300)
		r.log.Load().SetConfig(cfg)
	}
	for range 120 {
		h.step()
		h.check(h.leader)
	}
	h.settle()
	for _, r := range h.replicas {
		for reason := range r.startOvers {
			if n := r.startOvers[reason].Load(); n > 0 && !h.isRough {
				h.t.Errorf("broker %d has started over %d times, for reason %d", r.env.nodeID, n, reason)
			}
		}
	}
}

func (h *randomHistory) note(r *compactedReplica, event string) {
	h.events = append(h.events, fmt.Sprint(r.env.nodeID, " ", event, " at ", r.log.Load().LogEndOffset()))
}

func (h *randomHistory) followers() []*compactedReplica {
	return slices.DeleteFunc(slices.Clone(h.replicas), func(r *compactedReplica) bool { return r == h.leader })
}

func (h *randomHistory) step() {
	follower := h.followers()[h.rng.IntN(2)]
	switch n := h.rng.IntN(100); {
	case n < 25:
		for range 1 + h.rng.IntN(4) {
			h.commit(h.randomBatch())
		}
	case n < 40:
		h.note(follower, "fetches")
		follower.fetch(h.leader)
	case n < 52:
		h.catchUp(follower)
	case n < 80:
		h.clean(h.replicas[h.rng.IntN(3)])
	case n < 86:
		h.electCleanly(follower)
	case n < 94:
		h.restart(follower)
	case !h.isRough:
	case n < 97:
		h.note(follower, "is elected uncleanly")
		h.elect(follower)
		h.written = follower.consume(readUncommitted)
	default:
		h.endHold(follower)
	}
}

// randomBatch has values that name their offset and epoch.
func (h *randomHistory) randomBatch() []byte {
	now, producer := time.Now().UnixMilli(), randomProducers[h.rng.IntN(len(randomProducers))]
	if _, open := contentsOf(h.written); slices.Contains(open, producer) && h.rng.IntN(3) > 0 {
		kind := []protocol.ControlType{protocol.ControlAbort, protocol.ControlCommit}[h.rng.IntN(2)]
		return protocol.AppendControlBatch(nil, protocol.ControlParams{TimestampMs: now, ProducerID: producer, Type: kind})
	}
	params := protocol.BatchParams{BaseTimestamp: now}
	if h.rng.IntN(3) == 0 {
		params.Transactional, params.Producer = true, &protocol.Producer{ID: producer, BaseSequence: -1}
	}
	records := make([]protocol.Record, 1+h.rng.IntN(3))
	for i := range records {
		records[i] = protocol.Record{OffsetDelta: int32(i), Key: fmt.Append(nil, h.rng.IntN(1+h.rng.IntN(30)))}
		if h.rng.IntN(3) > 0 {
			records[i].Value = fmt.Append(nil, h.leader.log.Load().LogEndOffset()+int64(i), "/", h.epoch)
		}
	}
	return protocol.AppendBatch(nil, params, records)
}

func (h *randomHistory) commit(batch []byte) {
	h.leader.append(batch)
	time.Sleep(time.Minute) // the high watermark waits up to replica.lag.time.max.ms for a follower that could join the ISR
	h.written = append(h.written, batch)
}

func (h *randomHistory) catchUp(follower *compactedReplica) {
	h.note(follower, "catches up")
	follower.catchUp(h.leader)
	h.check(follower)
}

func (h *randomHistory) clean(r *compactedReplica) {
	h.note(r, "cleans")
	time.Sleep(time.Duration(h.rng.IntN(2)) * deleteRetention)
	r.logs.AwaitIdle()
	r.logs.Clean(time.Now())
}

// assign tells one replica of the leader and its epoch.
func (h *randomHistory) assign(r *compactedReplica, replicas []int32, isr ...int32) {
	a := assignment{leader: h.leader.env.nodeID, leaderEpoch: h.epoch, partitionEpoch: h.epoch, replicas: replicas, isr: append(isr, h.leader.env.nodeID)}
	if _, err := r.assign(a); err != nil {
		h.t.Fatal(err)
	}
}

func (h *randomHistory) elect(leader *compactedReplica) {
	h.leader, h.epoch = leader, h.epoch+1
	elect(h.epoch, leader, h.followers()...)
}

// electCleanly leaves the old leader with batches that are not committed.
func (h *randomHistory) electCleanly(successor *compactedReplica) {
	h.catchUp(successor)
	h.assign(h.leader, []int32{1, 2, 3}, successor.env.nodeID)
	for range h.rng.IntN(3) {
		h.leader.append(h.randomBatch())
	}
	h.note(successor, "is elected")
	h.elect(successor)
}

// endHold takes a replica out of the assignment for as long as the others need to remove tombstones and markers.
func (h *randomHistory) endHold(absent *compactedReplica) {
	h.note(absent, "is not assigned for a while")
	other := h.followers()[1-slices.Index(h.followers(), absent)]
	h.assign(h.leader, []int32{h.leader.env.nodeID, other.env.nodeID})
	h.compactWith(other)
	h.elect(h.leader)
}

// compactWith ends all transactions, and lets the leader and some followers remove all tombstones and markers so far.
func (h *randomHistory) compactWith(followers ...*compactedReplica) {
	_, open := contentsOf(h.written)
	for _, producer := range open {
		h.commit(protocol.AppendControlBatch(nil, protocol.ControlParams{TimestampMs: time.Now().UnixMilli(), ProducerID: producer, Type: protocol.ControlCommit}))
	}
	filler := []protocol.Record{{Key: []byte("filler"), Value: bytes.Repeat([]byte("v"), 70)}}
	for range 4 {
		for range 4 { // more than a segment
			h.commit(protocol.AppendBatch(nil, protocol.BatchParams{BaseTimestamp: time.Now().UnixMilli()}, filler))
		}
		time.Sleep(deleteRetention)
		for _, follower := range followers {
			h.catchUp(follower)
			h.clean(follower)
			h.catchUp(follower)
		}
		h.clean(h.leader)
	}
}

// settle checks that the hold ends when all replicas are running. Only a marker that is its producer's last batch may stay.
func (h *randomHistory) settle() {
	h.compactWith(h.followers()...)
	for _, r := range h.replicas {
		h.check(r)
		keys := strings.Join(r.keys(), " ")
		if strings.Contains(keys, "-") || strings.Count(keys, "|") > len(randomProducers) {
			h.t.Errorf("broker %d keeps tombstones or markers: %q", r.env.nodeID, r.keys())
		}
	}
}

// restart is a shutdown, a power cut during a clean or a fetch, or a new disk.
func (h *randomHistory) restart(r *compactedReplica) {
	mem, cfg := r.mem, r.log.Load().Config()
	switch h.rng.IntN(6) {
	case 0:
		h.note(r, "restarts")
	case 1:
		h.note(r, "gets an empty disk")
		mem = vfs.NewMem()
	case 2, 3:
		mem = h.cutPowerDuring(r, 80, func() { h.clean(r) })
	default:
		mem = h.cutPowerDuring(r, 10, func() { r.fetch(h.leader) })
	}
	closeLogs(h.t, r.logs)
	r.open(mem)
	log, err := r.logs.CreateLogIn("/d", r.TopicPartition(), r.id, cfg)
	if err != nil {
		h.t.Fatal(err)
	}
	log.SetConfig(cfg)
	r.start(r.env.nodeID)
	enableRules(r)
	h.assign(r, []int32{1, 2, 3})
}

// cutPowerDuring returns what a power cut leaves before one of the first file operations of an activity, or else after the activity.
func (h *randomHistory) cutPowerDuring(r *compactedReplica, operations int32, activity func()) *vfs.Mem {
	h.note(r, "loses power")
	var (
		picture atomic.Pointer[vfs.Mem]
		count   atomic.Int32
	)
	at, seed := 1+h.rng.Int32N(operations), h.rng.Uint64()
	r.logs.AwaitIdle()
	r.faulty.SetRule(func(vfs.Op) *vfs.Fault {
		if count.Add(1) == at {
			picture.Store(r.mem.CrashClone(seed))
		}
		return nil
	})
	activity()
	r.logs.AwaitIdle()
	r.faulty.SetRule(nil)
	picture.CompareAndSwap(nil, r.mem.CrashClone(seed))
	return picture.Load()
}

// check compares what a read_committed consumer gets from a replica that has all committed batches with what was written.
func (h *randomHistory) check(r *compactedReplica) {
	want, open := contentsOf(h.written)
	got := valuesOf(r.consume(readCommitted))
	if s := r.Snapshot(); !maps.Equal(got, want) || (s.LastStable < s.LogEnd) != (len(open) > 0) {
		h.t.Fatalf("broker %d shows %v below %d of %d, want %v with open transactions of %v", r.env.nodeID, got, s.LastStable, s.LogEnd, want, open)
	}
}

const (
	readUncommitted int8 = iota
	readCommitted
)

// consume returns the batches that a consumer gets. With readCommitted it acts on the broker's list of aborted transactions, and
// returns no markers. A replica outside the ISR is read as if it had just joined.
func (r *compactedReplica) consume(isolation int8) (batches []protocol.Batch) {
	if isr := r.state.isr; !slices.Contains(isr, r.env.nodeID) {
		r.state.isr = append(slices.Clone(isr), r.env.nodeID)
		defer func() { r.state.isr = isr }()
	}
	for offset := int64(0); ; {
		res, err := r.Read(ReadOptions{
			Offset: offset, MaxBytes: 1 << 20, MinOneBatch: true, Isolation: isolation, AllowFollower: true,
			ReplicaID: -1, CurrentLeaderEpoch: NoEpoch, LastFetchedEpoch: NoEpoch,
		})
		var data []byte
		if err == nil {
			data, offset, err = appendWhole(nil, &res.Slice, offset)
		}
		if err != nil {
			r.t.Fatal(err)
		}
		if len(data) == 0 {
			return batches
		}
		slices.SortFunc(res.Aborted, func(a, b storage.AbortedTxn) int { return cmp.Compare(a.FirstOffset, b.FirstOffset) })
		aborting := map[int64]bool{}
		for b, rest, err := protocol.NextBatch(data); err == nil; b, rest, err = protocol.NextBatch(rest) {
			for ; len(res.Aborted) > 0 && res.Aborted[0].FirstOffset <= b.LastOffset(); res.Aborted = res.Aborted[1:] {
				aborting[res.Aborted[0].ProducerID] = true
			}
			switch {
			case isolation == readUncommitted:
				batches = append(batches, b)
			case isMarker(b, protocol.ControlAbort):
				delete(aborting, b.ProducerID())
			case !b.IsControl() && (!b.IsTransactional() || !aborting[b.ProducerID()]):
				batches = append(batches, b)
			}
		}
	}
}

func isMarker(b protocol.Batch, want protocol.ControlType) bool {
	if !b.IsControl() || b.Count() == 0 {
		return false
	}
	kind, _, err := protocol.ParseControlBatch(b)
	return err == nil && kind == want
}

// contentsOf returns the values that are committed before the first open transaction, and the producers of the open transactions.
func contentsOf(batches []protocol.Batch) (values map[string]string, open []int64) {
	pending, aborted, stable := map[int64][]int{}, map[int]bool{}, len(batches)
	for i, b := range batches {
		switch id := b.ProducerID(); {
		case isMarker(b, protocol.ControlAbort):
			for _, j := range pending[id] {
				aborted[j] = true
			}
			delete(pending, id)
		case isMarker(b, protocol.ControlCommit):
			delete(pending, id)
		case b.IsTransactional() && !b.IsControl():
			pending[id] = append(pending[id], i)
		}
	}
	for _, indexes := range pending {
		stable = min(stable, indexes[0])
	}
	var committed []protocol.Batch
	for i, b := range batches[:stable] {
		if !b.IsControl() && !aborted[i] {
			committed = append(committed, b)
		}
	}
	return valuesOf(committed), slices.Sorted(maps.Keys(pending))
}

func valuesOf(batches []protocol.Batch) map[string]string {
	values := map[string]string{}
	for _, b := range batches {
		records := protocol.NewRecordReader(b.Payload(), b.Count())
		for rec, ok := records.Next(); ok; rec, ok = records.Next() {
			if values[string(rec.Key)] = string(rec.Value); rec.Value == nil {
				delete(values, string(rec.Key))
			}
		}
	}
	return values
}

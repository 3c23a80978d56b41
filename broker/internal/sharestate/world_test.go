package sharestate

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/coordinator/group"
	"github.com/gregor-broker/gregor/coordinator/records"
	"github.com/gregor-broker/gregor/coordinator/runtime"
	"github.com/gregor-broker/gregor/coordinator/share"
	"github.com/gregor-broker/gregor/coordinator/share/persister"
	"github.com/gregor-broker/gregor/metadata"
)

var topicID, stateTopicID = metadata.ID{1}, metadata.ID{2}

// statePartitions gives each share partition a partition of __share_group_state to itself, although
// one shard serves them all. Requests that are sent at the same instant then get different delays, so
// the seed decides their order and the scheduler does not.
const statePartitions = 5

// maxPartitions is how far the topic grows.
const maxPartitions = 4

// coordinator is a real shard with its log, as a list of appends.
type coordinator[S runtime.Shard] struct {
	newShard func() S
	shard    S
	appends  [][]runtime.Record
	end      int64
	// skew is how far the clock of the shard is ahead.
	skew time.Duration
}

// failOver loads a new shard from the log without its last appends.
func (c *coordinator[S]) failOver(t *testing.T, lost int) {
	kept := c.appends[:max(0, len(c.appends)-lost)]
	c.shard, c.appends, c.end = c.newShard(), nil, 0
	for _, batch := range kept {
		c.append(t, batch, true)
	}
}

func (c *coordinator[S]) append(t *testing.T, batch []runtime.Record, replay bool) {
	for _, r := range batch {
		if replay {
			if err := c.shard.Replay(c.end, nil, r); err != nil {
				t.Error(err)
			}
		}
		c.end++
	}
	if len(batch) > 0 {
		c.appends = append(c.appends, batch)
	}
}

func (c *coordinator[S]) apply(t *testing.T, r runtime.Result) (any, error) {
	if r.Refused != nil {
		return nil, r.Refused
	}
	c.append(t, r.Records, !r.SkipReplay)
	return r.Replies[0].Response, r.Replies[0].Err
}

type record struct {
	leaderEpoch int32
	// settled reports that the record was delivered, or that an administrator chose to skip it.
	settled bool
}

// partition is a partition's log and its leader.
type partition struct {
	leaderEpoch int32
	log         []record
	// skipBelow is the offset of a reset beyond the end of the log.
	skipBelow int64
	// copied is the leader's copy of the state, and invalidations counts how often it was dropped.
	copied        *stateCopy
	invalidations int
}

type stateCopy struct {
	stateEpoch, leaderEpoch int32
	start                   int64
	accepted                map[int64]bool
}

// world has the real coordinators, driver and persister around a model of the network and the leaders.
type world struct {
	t    *testing.T
	seed uint64

	mu         sync.Mutex
	img        *metadata.Image
	groups     coordinator[*group.Shard]
	states     coordinator[*share.Shard]
	stateLead  int32 // the leader epoch of __share_group_state
	partitions []*partition
	// stormy makes requests slow, late or lost. lossy reports that a coordinator's log lost its end.
	stormy, lossy bool
	// usedEpochs has the state epochs that each partition ever had.
	usedEpochs map[[2]int32]bool
	late       sync.WaitGroup

	persister *persister.Persister
}

func newWorld(t *testing.T, seed uint64) *world {
	w := &world{t: t, seed: seed, usedEpochs: map[[2]int32]bool{}, partitions: []*partition{{}, {}}}
	w.publish()
	taken := map[int32]bool{}
	for index := range int32(maxPartitions) {
		taken[persister.Partition(w.img, keyOf(index))] = true
	}
	if len(taken) != maxPartitions {
		t.Fatalf("%d share partitions are in only %d state partitions", maxPartitions, len(taken))
	}
	locked := func() *metadata.Image { return w.img } // shards run under mu
	always := func(d time.Duration) func(map[string]string) time.Duration {
		return func(map[string]string) time.Duration { return d }
	}
	cfg := &group.Config{Share: group.ShareConfig{MaxSize: 10, Session: always(time.Minute), Heartbeat: always(time.Second), Assignment: always(0)}}
	w.groups.newShard = func() *group.Shard { return group.NewShard(cfg, nil, locked, func() error { return nil }) }
	w.states.newShard = func() *share.Shard { return share.NewShard(&share.Config{UpdatesPerSnapshot: 3}, locked) }
	w.groups.failOver(t, 0)
	w.states.failOver(t, 0)
	w.states.shard.Loaded(time.Now())
	w.persister = persister.New(persister.Options{NodeID: 1, Image: w.image, Local: w, Patience: time.Minute})
	return w
}

func (w *world) locked(do func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	do()
}

func (w *world) image() (img *metadata.Image) {
	w.locked(func() { img = w.img })
	return img
}

// publish rebuilds the metadata. The caller holds mu.
func (w *world) publish() {
	revision := int64(1)
	if w.img != nil {
		revision = w.img.Revision + 1
	}
	var kvs []metadata.KV
	put := func(key, format string, args ...any) {
		kvs = append(kvs, metadata.KV{Key: key, Value: fmt.Appendf(nil, format, args...), CreateRevision: 1, ModRevision: revision})
	}
	topic := func(name string, id metadata.ID, epochs ...int32) {
		for p, epoch := range epochs {
			put(fmt.Sprintf("parts/%s/%d", metadata.FormatID(id), p), `{"v":1,"leader":1,"leaderEpoch":%d,"replicas":[1],"isr":[1]}`, epoch)
		}
		put("topics/"+name, `{"v":1,"id":%q,"partitions":%d}`, metadata.FormatID(id), len(epochs))
	}
	var epochs []int32
	for _, p := range w.partitions {
		epochs = append(epochs, p.leaderEpoch)
	}
	topic("jobs", topicID, epochs...)
	topic(metadata.ShareStateTopic, stateTopicID, slices.Repeat([]int32{w.stateLead}, statePartitions)...)
	img, err := metadata.FromKVs(kvs, revision)
	if err != nil {
		panic(err)
	}
	w.img = img
}

// roll draws a number from the seed and the time, so that it does not depend on the scheduler.
func (w *world) roll(salt string, n uint64) uint64 {
	h := fnv.New64a()
	fmt.Fprint(h, salt, time.Now().UnixNano(), w.seed)
	return h.Sum64() >> 8 % n
}

// send carries a request over the network. In a storm, the sender may give up on a request that still
// arrives, seconds later.
func (w *world) send(salt string, serve func() (any, error)) (v any, err error) {
	var stormy bool
	w.locked(func() { stormy = w.stormy })
	if stormy && w.roll(salt+"late", 10) == 0 {
		delay := time.Duration(w.roll(salt, uint64(4*time.Second)))
		w.late.Go(func() {
			time.Sleep(delay)
			w.locked(func() { _, _ = serve() })
		})
		// Without a pause, the sender's next request would draw the same delay and race with this one.
		time.Sleep(time.Duration(1 + w.roll(salt+"give up", uint64(time.Millisecond))))
		return nil, kerr.CoordinatorNotAvailable
	}
	pause := func() {
		longest := 20 * time.Millisecond
		if stormy && w.roll(salt+"slow", 8) == 0 {
			longest = 2 * time.Second
		}
		time.Sleep(time.Duration(1 + w.roll(salt, uint64(longest))))
	}
	pause()
	w.locked(func() { v, err = serve() })
	pause()
	return v, err
}

func (w *world) callGroup(h runtime.Handler[*group.Shard]) (any, error) {
	return w.send("group", func() (any, error) { return w.groups.apply(w.t, h(w.groups.shard, time.Now(), 1)) })
}

// Partitions implements runtime.Caller.
func (w *world) Partitions() map[int32]bool {
	all := map[int32]bool{}
	for p := range int32(statePartitions) {
		all[p] = true
	}
	return all
}

// Call implements runtime.Caller for the share coordinator.
func (w *world) Call(_ context.Context, partition int32, h runtime.Handler[*share.Shard]) (any, error) {
	return w.send(fmt.Sprint("share", partition), func() (any, error) {
		r := h(w.states.shard, time.Now().Add(w.states.skew), 1)
		if len(r.Records) > 0 {
			w.judgeRecord(r.Records[0])
		}
		return w.states.apply(w.t, r)
	})
}

// judgeRecord checks a record before the share coordinator applies it. The caller holds mu.
func (w *world) judgeRecord(r runtime.Record) {
	decoded, err := records.ShareStates.Decode(r.Key, r.Value)
	key, isSnapshot := decoded.Key.(*records.ShareSnapshotKey)
	if err != nil || !isSnapshot {
		return
	}
	if r.Value == nil {
		made := w.groups.shard.ShareOffsets(time.Now(), 1, "g").Replies[0].Response.(map[metadata.ID][]int32)
		if len(made) > 0 && !w.lossy {
			w.t.Errorf("the state of partition %d is deleted while the group uses %v", key.Partition, made)
		}
		return
	}
	next := decoded.Value.(*records.ShareSnapshotValue)
	old := w.states.shard.ReadSummary(time.Now(), 1, keyOf(key.Partition)).Replies[0].Response.(*share.Summary)
	if old.StateEpoch == next.StateEpoch {
		return
	}
	if w.usedEpochs[[2]int32{key.Partition, next.StateEpoch}] {
		w.t.Errorf("partition %d gets the state epoch %d again", key.Partition, next.StateEpoch)
	}
	w.usedEpochs[[2]int32{key.Partition, next.StateEpoch}] = true
	p := w.partitions[key.Partition]
	p.skipBelow = max(p.skipBelow, next.StartOffset)
	for offset := range min(next.StartOffset, int64(len(p.log))) {
		p.log[offset].settled = true
	}
}

func keyOf(partition int32) share.Key {
	return share.Key{Group: "g", Topic: topicID, Partition: partition}
}

func (w *world) driver() *Driver {
	return &Driver{
		Group: "g", CallGroup: w.callGroup, Persister: w.persister, Image: w.image,
		Invalidate: func(_ context.Context, _ int32, _ string, partitions []metadata.PartitionID) error {
			_, err := w.send("leader", func() (any, error) {
				for _, id := range partitions {
					w.partitions[id.Partition].drop()
				}
				return nil, nil
			})
			return err
		},
	}
}

func (w *world) timeout() (context.Context, context.CancelFunc) {
	return context.WithTimeout(w.t.Context(), 5*time.Second)
}

// heartbeat joins (epoch 0) or leaves (-1), does the work that this asks for, and returns the assignment.
func (w *world) heartbeat(member string, epoch int32) (assigned []int32) {
	ctx, cancel := w.timeout()
	defer cancel()
	req := &kmsg.ShareGroupHeartbeatRequest{GroupID: "g", MemberID: member, MemberEpoch: epoch, SubscribedTopicNames: []string{"jobs"}}
	for progress := true; progress && ctx.Err() == nil; {
		h, err := callGroup[*group.ShareHeartbeat](w.driver(), func(s *group.Shard, now time.Time, t runtime.Ticket) runtime.Result {
			return s.ShareGroupHeartbeat(now, t, req, group.Sender{})
		})
		if err != nil {
			break
		}
		if assigned = nil; h.Assignment != nil && len(h.Assignment.TopicPartitions) > 0 {
			assigned = h.Assignment.TopicPartitions[0].Partitions
		}
		progress, _ = w.driver().Prepare(ctx, h)
	}
	return assigned
}

// watchedCaller notes whether one request has written a state. wrote is under the world's mu.
type watchedCaller struct {
	*world
	wrote bool
}

func (c *watchedCaller) Call(ctx context.Context, partition int32, h runtime.Handler[*share.Shard]) (any, error) {
	return c.world.Call(ctx, partition, func(s *share.Shard, now time.Time, t runtime.Ticket) runtime.Result {
		r := h(s, now, t)
		c.wrote = c.wrote || len(r.Records) > 0 && r.Records[0].Value != nil
		return r
	})
}

func (w *world) reset(partition int32, start int64) error {
	ctx, cancel := w.timeout()
	defer cancel()
	d, caller := w.driver(), &watchedCaller{world: w}
	d.Persister = persister.New(persister.Options{NodeID: 1, Image: w.image, Local: caller, Patience: time.Minute})
	errs, err := d.Reset(ctx, []group.ShareState{{Topic: topicID, Partition: partition, Start: start}})
	w.locked(func() {
		if errors.Is(err, kerr.NonEmptyGroup) && caller.wrote {
			w.t.Errorf("the reset of partition %d was rejected, and has changed the state", partition)
		}
	})
	if err != nil {
		return err
	}
	return errs[0]
}

func (w *world) delete(wholeGroup bool) error {
	ctx, cancel := w.timeout()
	defer cancel()
	deleted, err := w.driver().Delete(ctx, nil)
	if err == nil {
		err = deleted[topicID]
	}
	if err == nil && wholeGroup {
		_, err = w.callGroup(func(s *group.Shard, now time.Time, t runtime.Ticket) runtime.Result {
			return s.DeleteGroup(now, t, "g")
		})
	}
	return err
}

func (p *partition) drop() {
	p.copied = nil
	p.invalidations++
}

// elect begins a leader epoch in a log that has lost its last records. The caller holds mu.
func (w *world) elect(p *partition, lost int) {
	p.leaderEpoch++
	p.log, p.skipBelow = p.log[:max(0, len(p.log)-lost)], 0
	p.drop()
	w.publish()
}

func (p *partition) produce(n int) {
	for range n {
		p.log = append(p.log, record{leaderEpoch: p.leaderEpoch, settled: int64(len(p.log)) < p.skipBelow})
	}
}

func (p *partition) ends(storedEpoch int32) share.LogEnds {
	ends := share.LogEnds{LeaderEpoch: storedEpoch, LogEnd: int64(len(p.log))}
	for ends.EpochEnd < ends.LogEnd && p.log[ends.EpochEnd].leaderEpoch <= storedEpoch {
		ends.EpochEnd++
	}
	return ends
}

// load has the leader read the state unless it has a copy. The group begins with the earliest record.
func (w *world) load(ctx context.Context, index int32) error {
	var p *partition
	var before partition
	w.locked(func() { p, before = w.partitions[index], *w.partitions[index] })
	if before.copied != nil {
		return nil
	}
	state, err := w.persister.Load(ctx, keyOf(index), before.leaderEpoch, func(storedEpoch int32) (ends share.LogEnds, err error) {
		w.locked(func() {
			if ends = p.ends(storedEpoch); p.leaderEpoch != before.leaderEpoch {
				err = kerr.FencedLeaderEpoch
			}
		})
		return ends, err
	})
	if err != nil {
		return err
	}
	copied := &stateCopy{state.StateEpoch, before.leaderEpoch, max(state.Start, 0), map[int64]bool{}}
	for _, b := range state.Batches {
		for offset := b.First; offset <= b.Last; offset++ {
			copied.accepted[offset] = true
		}
	}
	w.locked(func() {
		if p.invalidations == before.invalidations && p.copied == nil {
			p.copied = copied
		}
	})
	return nil
}

// consume delivers and accepts the first free record from skip records after the start on. It returns
// the offset, or -1.
func (w *world) consume(index int32, skip int64) (offset int64, _ error) {
	ctx, cancel := w.timeout()
	defer cancel()
	if err := w.load(ctx, index); err != nil {
		return -1, err
	}
	var u *share.Update
	w.locked(func() {
		p := w.partitions[index]
		c := p.copied
		if c == nil {
			return
		}
		for offset = c.start + skip; c.accepted[offset]; {
			offset++
		}
		if offset >= int64(len(p.log)) {
			return
		}
		for p.log[offset].settled, c.accepted[offset] = true, true; c.accepted[c.start]; {
			c.start++
		}
		u = &share.Update{LeaderEpoch: c.leaderEpoch, StateEpoch: c.stateEpoch, Start: c.start, Batches: []share.Batch{{First: offset, Last: offset, State: 2, Count: 1}}}
	})
	if u == nil {
		return -1, nil
	}
	err := w.persister.Write(ctx, keyOf(index), u)
	if err != nil {
		w.locked(w.partitions[index].drop)
	}
	return offset, err
}

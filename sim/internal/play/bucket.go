package main

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/replication/tier/object"
	"github.com/gregor-broker/gregor/sim/internal/excuse"
	"github.com/gregor-broker/gregor/sim/internal/judge"
	"github.com/gregor-broker/gregor/sim/internal/world"
	"github.com/gregor-broker/gregor/storage/remote"
	"github.com/gregor-broker/gregor/tests/kit/flakystore"
)

// bucketPlan is the part of a scenario that concerns the bucket.
type bucketPlan struct {
	// Backup is remote.backup.enable, and Keep is remote.storage.keep.ms.
	Backup bool
	Keep   time.Duration
	// SlowHolds lets the brokers begin their holds far apart.
	SlowHolds bool
}

// String keeps the address of the plan out of the trace, where it would differ between runs of a seed.
func (b *bucketPlan) String() string { return fmt.Sprintf("%+v", *b) }

const (
	pointInterval = 10 * time.Second
	// bucketTimeout is how long a broker waits for the response to a call of less than a MiB.
	bucketTimeout = 31 * time.Second
	// bucketReadTime is how long the few requests for some records may take while the bucket has no fault, with their retries.
	bucketReadTime = 2 * time.Second
)

// bucket is an object store that all clusters of a seed share.
type bucket struct {
	// objects is the bucket as the judges see it, without delays or faults.
	objects *remote.Memory
	// lost has the objects that a fault has taken from the bucket.
	lost *remote.Memory
	// troubles has an entry for each fault that lasts.
	troubles []*bucketTrouble
	// written has every name that was ever put, with the checksum of its content.
	written map[string]remote.Checksum
	// kept are the restore points whose objects must stay.
	kept []keptPoint
	// accesses counts the processes that have opened the bucket.
	accesses int
	// hadFaults says that a call may have failed at some time.
	hadFaults bool
	// hadDamage says that an object may have arrived damaged at some time, so that a broker took it for lost.
	hadDamage bool
	// wasFull says that the bucket has been full since the newest restore point.
	wasFull bool
	// hangsUntil is when the last call that got no response times out.
	hangsUntil time.Time
}

type bucketTrouble struct {
	fault remote.Fault
	oneIn int
	// only is the id of the one node that has the trouble, or 0 if all have it.
	only int32
}

func drawTrouble(m *machine) *bucketTrouble {
	return &bucketTrouble{pick(
		remote.Unavailable, remote.NoAnswer, remote.Full, remote.NotStored, remote.ResponseLost, remote.ShortRange, remote.Damaged,
	), pick(1, 3), pick(0, 0, m.id)}
}

// strikes decides whether a machine's next call has the trouble.
func (t *bucketTrouble) strikes(m *machine) bool {
	return (t.only == 0 || t.only == m.id) && oneIn(t.oneIn)
}

// disturbBucket fails some or all calls in one way, at one node or everywhere. Writes must go on meanwhile (T5).
func disturbBucket(m *machine) func() {
	if m.s.bucket == nil {
		return func() {}
	}
	trouble := drawTrouble(m)
	if oneIn(2) {
		m.cluster.loseObject()
	}
	return m.s.beginTrouble(trouble)
}

func (s *simulation) beginTrouble(trouble *bucketTrouble) (end func()) {
	b := s.bucket
	s.tracef("the bucket has the trouble %+v", *trouble)
	b.troubles, b.hadFaults = append(b.troubles, trouble), true
	b.hadDamage = b.hadDamage || trouble.fault == remote.Damaged
	return func() {
		b.troubles = slices.DeleteFunc(b.troubles, func(t *bucketTrouble) bool { return t == trouble })
	}
}

// cutCoordinatorFromBucket is an episode in which one broker cannot use the bucket, mostly the backup coordinator. Another broker
// must then write the restore points.
func (s *simulation) cutCoordinatorFromBucket() {
	m := s.machine(cmp.Or(s.image().Backup().Deputy, 1))
	cut := fault{"cut-from-bucket", unnoticed, losesNothing, func(m *machine) func() {
		return s.beginTrouble(&bucketTrouble{remote.Unavailable, 1, m.id})
	}}
	defer s.begin(cut, m)()
	begun := s.image().Backup().Number
	s.within(recoveryBound, "T6", func() error {
		if state := s.image().Backup(); state.Newest < fmt.Sprintf("%012d", begun+1) {
			return fmt.Errorf("no restore point has been written while %v cannot use the bucket: %+v", m, state)
		}
		return nil
	})
}

// bucketSettings give a process its own access to the bucket, which ends when the process does.
func (m *machine) bucketSettings(p *world.Process) []string {
	s, b := m.s, m.s.bucket
	if b == nil {
		return nil
	}
	access := remote.NewFaulty(b.objects)
	access.SetRule(func(call remote.Call) remote.Fault {
		m.cluster.observe(step{stepKind: stepKind{onDisk, "bucket " + call.Op.String(), kindOfObject(call.Name)}, at: m})
		world.Sleep(flakystore.Latency + world.UpTo(2*s.Latency))
		p.Now() // a process that is paused or dead stops here
		m.judgeCall(call)
		m.mayStretchHold(call)
		for _, t := range b.troubles {
			if t.strikes(m) {
				if t.fault == remote.NoAnswer {
					b.hangsUntil = time.Now().Add(bucketTimeout)
				}
				b.wasFull = b.wasFull || t.fault == remote.Full
				return t.fault
			}
		}
		return flakystore.Draw(rand.IntN)
	})
	b.accesses++
	url, _ := remote.Publish(fmt.Sprint("access-", b.accesses), access)
	return []string{
		setting("remote.storage.url", url), setting("remote.storage.keep.ms", s.Bucket.Keep.Milliseconds()),
		setting("remote.backup.enable", s.Bucket.Backup), setting("remote.backup.interval.ms", millis(pointInterval)),
		setting("remote.log.manager.task.interval.ms", 1000, 5000), setting("remote.storage.cache.bytes", 4<<20, 256<<20),
		setting("remote.backup.hold.ms", 25, 1000),
	}
}

// mayStretchHold delays one broker's messages when a restore point begins. Otherwise the brokers begin their holds so close together
// that hardly any commit falls between them. The delay is a fault of the network, so it is left out where no such fault may be.
func (m *machine) mayStretchHold(call remote.Call) {
	if m.s.Bucket.SlowHolds && call.Op == remote.OpList && kindOfObject(call.Name) == "points" && !m.s.calm && !m.s.timesWrites {
		time.AfterFunc(2*time.Second, slowDown(&pick(m.cluster.brokers()...).host.Latency, 400*time.Millisecond))
	}
}

// kindOfObject is "topics", "bundles", "points" or "id".
func kindOfObject(name string) string {
	_, rest, _ := strings.Cut(name, "/")
	kind, _, _ := strings.Cut(rest, "/")
	return kind
}

// judgeCall wants no object to be written over with other bytes (T1), and no write from a cluster that has lost the bucket or
// never had it.
func (m *machine) judgeCall(call remote.Call) {
	if call.Op != remote.OpPut && call.Op != remote.OpDelete {
		return
	}
	m.s.tracef("    %v: bucket %v %s", m, call.Op, call.Name)
	if since := m.cluster.readOnlySince; !since.IsZero() && !time.Now().Before(since) {
		m.s.failf("T4: %v may not write to the bucket, and has sent %v %s", m, call.Op, call.Name)
	}
	if call.Op == remote.OpDelete {
		m.judgeDeletion(call.Name)
		return
	}
	if call.Checksum == (remote.Checksum{}) {
		m.s.failf("T1: %v has uploaded %s without a checksum", m, call.Name)
	}
	if before, used := m.s.bucket.written[call.Name]; used && before != call.Checksum {
		m.s.failf("T1: %v has used the name %s twice", m, call.Name)
	}
	m.s.bucket.written[call.Name] = call.Checksum
}

// drawTiering makes most topics tiered that can be, with so short a local retention that readers need the bucket.
func (s *simulation) drawTiering(t *topic) {
	if s.Bucket == nil || t.kind == compacted || t.kind == purged && oneIn(2) || oneIn(4) {
		return
	}
	local := setting("local.retention.ms", 1, 500, 1000)
	if t.retention == 0 {
		local = pick(setting("local.retention.ms", 1000, 10_000), setting("local.retention.bytes", 1, 10_000))
	}
	t.tiered, t.settings = true, append(t.settings, "remote.storage.enable=true", local)
	t.settings[0] = setting("internal.segment.bytes", 8192, 8192, 30_000)
}

// judgeTierKey wants the object that a key names to be in the bucket, and to have only committed records (T1).
func (c *cluster) judgeTierKey(id metadata.PartitionID, old *metadata.Tier) {
	s, key := c.sim, c.image().Tier(id.Topic, id.Partition)
	h, _ := c.historyOf(id)
	if h == nil || key == nil {
		return
	}
	s.tracef("    %v: tier key %+v", h, *key)
	if old.IsTiered() && key.Tiered && (key.End < old.End || key.Start < old.Start) {
		s.failf("T3: the tier key of %v went back from %+v to %+v", h, *old, *key)
	}
	if key.Tiered {
		h.inBucket = key.End
	}
	if key.Start == key.End || c.restoring || old != nil && old.Object == key.Object {
		return
	}
	name := object.Folder(c.image().ClusterID, key.Folder, id.Partition) + key.Object.Name
	batches, err := s.bucket.objects.Get(context.Background(), name, 0, key.Object.Bytes)
	s.check("T1: the tier key of "+h.String(), err)
	stored := judge.Stored{End: key.End}
	for b := range protocol.Batches(batches) {
		stored.Batches = append(stored.Batches, spanOf(b))
	}
	agreed := h.Agreed(stored, key.End)
	if excuse.Check("T1 objects are committed").Unless("loss", !key.Tiered && h.losses > 0).Unless("starting node", !c.watchesAll()).Fails(agreed < key.End) {
		s.failf("T1: the bucket has %v up to offset %d, and that is committed only up to %d", h, key.End, agreed)
	}
	if s.count("objects in the bucket"); old != nil && old.Series == key.Series && old.End == key.End {
		s.count("objects that were stored again without erased records")
	}
}

// watchesAll is false while a node may commit records that the judges have not seen.
func (c *cluster) watchesAll() bool {
	return !slices.ContainsFunc(c.machines, func(m *machine) bool { return m.life != nil && !m.life.watched })
}

// judgeLocalStart wants a replica of a tiered topic to have deleted only what the bucket has (T2).
func (m *machine) judgeLocalStart(h *history, t *metadata.Topic, start int64) {
	if t.Configs["remote.storage.enable"] == "true" && start > h.inBucket {
		m.s.failf("T2: %v begins at offset %d at %v, and the bucket has it up to %d", h, start, m, h.inBucket)
	}
}

// backupCatchesUp wants a healthy cluster to write a restore point that has all partitions as of one moment, and needs no lost
// object.
func (s *simulation) backupCatchesUp() error {
	if s.bucket == nil || !s.readOnlySince.IsZero() {
		return nil
	}
	if s.wholePointAt.Before(s.calmChanged) {
		return fmt.Errorf("T6: no complete restore point has been written: %+v", s.image().Backup())
	}
	if name := s.bucket.lostObjectOf(s.image().Backup().Newest); name != "" {
		return fmt.Errorf("T4: the newest restore point still needs the lost object %s", name)
	}
	return nil
}

func drawBucket() *bucketPlan {
	return &bucketPlan{Backup: rand.N(4) > 0, Keep: pick(30*time.Second, 72*time.Hour), SlowHolds: oneIn(2)}
}

package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/sim/internal/world"
	"github.com/gregor-broker/gregor/storage/remote"
)

// zonesPlan is the part of a scenario that concerns replication through a bucket.
type zonesPlan struct {
	// Interval is bucket.replication.interval.ms. A call takes between a quarter of Latency and all of it.
	Interval, Latency time.Duration
	// Flaky says that a few calls fail even without a fault.
	Flaky bool
}

func (z *zonesPlan) String() string { return fmt.Sprintf("%+v", *z) }

// delay is what the bucket may add to a write while it has no fault. A response ends with its segment, so a record may need two
// responses. Without a fetch session, each of them waits for the interval.
func (z *zonesPlan) delay() time.Duration {
	if z == nil {
		return 0
	}
	delay := 2 * (z.Interval + 2*z.Latency)
	if z.Flaky {
		delay += 2 * time.Second // B6
	}
	return delay
}

const (
	bucketReplicationKey = "bucket.replication.enable"
	// cleanupBound is how long an object may stay in the bucket of a healthy cluster (B8).
	cleanupBound = 3 * time.Minute
)

// replicationBucket is the store behind bucket.replication.url.
type replicationBucket struct {
	objects  *remote.Memory
	troubles []*bucketTrouble
	// slowness is the most that faults add to the latency.
	slowness time.Duration
	// flawless suspends zonesPlan.Flaky.
	flawless bool
	// accesses counts the processes that have opened the bucket.
	accesses int
	// downloadedAt is when each broker last got a response from the bucket.
	downloadedAt map[int32]time.Time
}

var (
	replicationBucketFaults = fault{"replication-bucket-faults", unnoticed, losesNothing, disturbReplicationBucket}
	bucketSwitch            = chore{"switch-bucket-replication", (*client).switchBucketReplication, false}
)

// addZones gives each broker a rack. No rack has three brokers, so each partition with three replicas crosses racks.
func (sc *scenario) addZones() {
	sc.Zones = &zonesPlan{
		Interval: pick[time.Duration](100, 250, 250, 1000) * time.Millisecond,
		Latency:  pick[time.Duration](40, 200, 400) * time.Millisecond, Flaky: oneIn(2),
	}
	racks := pick(3, 3, (sc.Brokers+1)/2)
	for i := range sc.Racks {
		sc.Racks[i] = []string{"a", "b", "c"}[i%racks]
	}
	sc.Chores = append(sc.Chores, bucketSwitch.name)
}

// drawBucketReplication gives most topics the setting.
func (s *simulation) drawBucketReplication(t *topic) {
	if s.Zones == nil {
		return
	}
	if t.kind == plain {
		t.replicas = replicas // for judgeBucketUse
	}
	if !oneIn(5) {
		t.alwaysThroughBucket, t.settings = oneIn(2), append(t.settings, setting(bucketReplicationKey, true))
	}
}

func (c *client) switchBucketReplication() error {
	t := pick(c.s.partitions()...).topic
	line := setting(bucketReplicationKey, t.alwaysThroughBucket || !oneIn(3))
	c.s.tracef("CHORE setting %s of %s", line, t.name)
	return c.configure(kmsg.ConfigResourceTypeTopic, t.name, line)
}

// disturbReplicationBucket slows the calls down to around their time limit, loses objects, or fails calls at one node or everywhere.
func disturbReplicationBucket(m *machine) func() {
	b := &m.s.replicationBucket
	switch {
	case oneIn(5):
		m.s.tracef("the replication bucket is slow")
		return slowDown(&b.slowness, 2*time.Second)
	case oneIn(5):
		m.s.tracef("the replication bucket loses its objects")
		over := false
		go func() {
			for ; !over; world.Sleep(world.UpTo(time.Second)) {
				for _, o := range m.s.replicationObjects() {
					m.s.check(o.Name, b.objects.Delete(context.Background(), o.Name))
				}
			}
		}()
		return func() { over = true }
	}
	trouble := drawTrouble(m)
	m.s.tracef("the replication bucket has the trouble %+v", *trouble)
	b.troubles = append(b.troubles, trouble)
	return func() {
		b.troubles = slices.DeleteFunc(b.troubles, func(t *bucketTrouble) bool { return t == trouble })
	}
}

func (s *simulation) replicationObjects() []remote.Object {
	objects, err := s.replicationBucket.objects.List(context.Background(), "", "", remote.MaxList)
	s.check("the replication bucket", err)
	return objects
}

// zonesSettings give a process its own access to the replication bucket, which ends when the process does.
func (m *machine) zonesSettings(p *world.Process) []string {
	s, b := m.s, &m.s.replicationBucket
	if s.Zones == nil {
		return nil
	}
	access := remote.NewFaulty(b.objects)
	access.SetRule(func(call remote.Call) remote.Fault {
		p.Now() // a process that is paused or dead stops here
		m.cluster.observe(step{stepKind: stepKind{onNetwork, "bucket " + call.Op.String(), "replication"}, at: m})
		world.Sleep(s.Zones.Latency/4 + world.UpTo(s.Zones.Latency*3/4+b.slowness))
		p.Now()
		for _, t := range b.troubles {
			if t.strikes(m) {
				return t.fault
			}
		}
		if s.Zones.Flaky && !b.flawless && oneIn(200) {
			return drawTrouble(m).fault
		}
		if call.Op == remote.OpGet && !strings.Contains(call.Name, fmt.Sprintf("/%d-", m.id)) { // a broker's own object is its test of the bucket
			s.count("responses that went through the bucket")
			b.downloadedAt[m.id] = time.Now()
		}
		return remote.NoFault
	})
	b.accesses++
	url, _ := remote.Publish(fmt.Sprint("replication-", b.accesses), access)
	return []string{setting("bucket.replication.url", url), setting("bucket.replication.interval.ms", millis(s.Zones.Interval))}
}

// judgeBucketUse wants a partition's followers in other racks to use the bucket, whatever has failed before (B2, B7).
func (s *simulation) judgeBucketUse() {
	p, began := pick(s.partitions(plain)...), time.Now()
	writer := &producer{client: s.inspector, version: produceByID, id: -1}
	s.within(recoveryBound, "rule B7", func() error {
		if err := s.inspector.configure(kmsg.ConfigResourceTypeTopic, p.topic.name, setting(bucketReplicationKey, true)); err != nil {
			return err
		}
		err, state := writer.send(writer.drawBatch(p), acksAll), s.metadataOf(p)
		for _, id := range state.Replicas {
			if err == nil && s.Racks[id-1] != s.Racks[state.Leader-1] && s.replicationBucket.downloadedAt[id].Before(began) {
				return fmt.Errorf("no response for %v has reached broker %d through the bucket", p, id)
			}
		}
		return err
	})
}

// judgeReplicationBucket is called while no client writes. The bucket must still be in use, and then become empty (B8).
func (s *simulation) judgeReplicationBucket() {
	if s.Zones == nil {
		return
	}
	s.replicationBucket.flawless = true
	s.judgeBucketUse()
	s.within(cleanupBound, "rule B8", func() error {
		if left := s.replicationObjects(); len(left) > 0 {
			return fmt.Errorf("the bucket still has %d objects, such as %s", len(left), left[0].Name)
		}
		return nil
	})
	s.replicationBucket.flawless = false
}

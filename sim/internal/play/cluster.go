package main

import (
	"fmt"
	"time"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/sim/internal/judge"
	"github.com/gregor-broker/gregor/sim/internal/world"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// cluster is some machines with their metadata store.
type cluster struct {
	sim *simulation
	// noun is what the trace calls its machines.
	noun     string
	settings []string
	store    *world.Store
	ledger   ledger
	metadataWatch
	balancerWatch
	backupWatch
	triggers
	// disaster is nil unless faults may go beyond what the cluster has to survive without a loss.
	disaster *disaster
	// electedUnproven says that a leader was elected without proof of a complete log, which a lost clean-shutdown marker can cause.
	electedUnproven bool
	// lastBurst is when a change of a partition last met a burst of writes by chance.
	lastBurst time.Time
	// machines are the brokers, and behind them the controllers that are no brokers.
	machines []*machine
	// inspector is the client of the judges.
	inspector *client
}

// newCluster makes machines with empty disks, and starts none.
func (s *simulation) newCluster(noun string) *cluster {
	c := &cluster{sim: s, noun: noun, settings: drawSettings(), store: world.NewStore(s.network.AddHost(s.Latency))}
	c.ledger.Ledger = judge.NewLedger(s.OffsetsRetention)
	s.tracef("each %s has %v", noun, c.settings)
	c.watchMetadata()
	for i := range s.Brokers + s.Controllers {
		disk := &world.Disk{Files: vfs.NewMem(), Latency: pick(time.Millisecond, 10*time.Millisecond, 30*time.Millisecond)}
		m := &machine{s: s, cluster: c, id: int32(i + 1), host: s.network.AddHost(s.Latency), disk: disk, release: today}
		m.damagesAtStart = map[*world.Process]int{}
		c.machines = append(c.machines, m)
		m.watchSteps()
		disk.Inject(m.watchTruncations())
	}
	c.inspector = c.newClient(noun + "-inspector")
	c.inspector.timeout = 10 * time.Second
	return c
}

// formCluster starts the nodes in any order, while the first client already looks for coordinators.
func (s *simulation) formCluster(noun string) *cluster {
	c, spread := s.newCluster(noun), pick(time.Millisecond, 10*time.Second)
	for _, m := range c.machines {
		time.AfterFunc(world.UpTo(spread), m.start)
	}
	if formerRelease != nil {
		s.planRollout(c.machines)
	}
	s.eventually(func() error {
		_, err := c.inspector.coordinator(coordinatorKey{pick(ofGroup, ofTransaction), "first"})
		return err
	})
	s.eventually(c.healthy)
	if s.WithoutELR {
		s.eventually(c.inspector.switchOffELR)
	}
	return c
}

func (s *simulation) adoptFeatures() {
	if s.OldFeatures {
		s.lowerFeatures()
		world.Sleep(newsTime)
	}
	s.settledLevels = s.image().Features()
}

func (c *cluster) brokers() []*machine { return c.machines[:c.sim.Brokers] }

func (c *cluster) hosts() (all []*world.Host) {
	for _, m := range c.machines {
		all = append(all, m.host)
	}
	return all
}

// replicasOf is the replication factor that a topic should have. A shadow gets the follower's default.
func (s *simulation) replicasOf(t *metadata.Topic) int {
	if known := s.topicByName(t.Name); known != nil && t.Link == "" {
		return known.replicas
	}
	return replicas
}

// healthy wants every node to serve, and every partition to have a leader and all its replicas in sync.
func (c *cluster) healthy() error {
	s, img := c.sim, c.image()
	for i, m := range c.machines {
		if b := img.Broker(m.id); !m.serves() || i < s.Brokers && (b == nil || !b.Active()) {
			return fmt.Errorf("%v does not serve", m)
		} else if b != nil && (b.Failed || b.Marked.Or(b.Reported.Worst()) != metadata.Healthy) {
			return fmt.Errorf("%v is still degraded or declared failed: %+v", m, *b)
		}
	}
	for _, t := range img.Topics() {
		if s.topicByID(t.ID) == nil && !t.Internal && t.Name != sideName {
			continue
		}
		for i, p := range t.Partitions {
			want := max(s.replicasOf(t), len(p.Replicas)-len(p.Removing)) // operators add replicas
			if t.Internal && img.DeletionPaused() {
				want = len(p.Replicas) - len(p.Removing) // a restore point may be older than the completion, and the balancer waits for the operator
			}
			if p.Leader < 0 || len(p.ISR) != want || len(p.Replicas) != want || len(p.Adding) > 0 {
				return fmt.Errorf("%s-%d should have %d replicas in sync: %+v", t.Name, i, want, *p)
			}
		}
	}
	return nil
}

package node

import (
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/service"
)

// registered is the readiness of the metadata: this broker is in the image and
// takes part.
func (n *Node) registered() error {
	img := n.controller.Image()
	switch b := img.Broker(n.id); {
	case !n.quorum.broker && img.ControllerID() < 0:
		return errors.New("no controller is elected")
	case n.quorum.broker && (b == nil || !b.Active()):
		return errors.New("this broker is not registered in the cluster")
	case n.turnsAway.Load():
		return errors.New("this broker is fenced or stalled, and its metadata is out of date; check its link to etcd and its disks")
	case n.controller.Isolated(): // only a warning: records are still written and read
		return service.Warning("this node has lost its session with the metadata store, so its metadata may be outdated")
	}
	return nil
}

// brokerWarnings has the warnings about the metadata that matter less than those of the services.
func (n *Node) brokerWarnings() error {
	img := n.controller.Image()
	switch b := img.Broker(n.id); {
	case img.DeletionPaused():
		return service.Warning("log.deletion.paused is set, and the logs grow without limit")
	case b != nil && (b.Marked != metadata.Healthy || b.Mode == metadata.ModeMaintenance):
		return service.Warning("the replicas of this broker are degraded: " + string(b.Degradation()))
	}
	return nil
}

// metadataSpace warns of a database that is full or nearly full. It never fails: the database is full for all
// brokers at once, and they still serve records, so they must not all vanish from a load balancer.
func (n *Node) metadataSpace() error {
	var s metadata.Space
	if store, ok := n.store.(interface{ Space() metadata.Space }); ok {
		s = store.Space()
	}
	switch {
	case n.quorum.external && n.controller.StoreFull():
		return service.Warning("the external etcd is full; compact and defragment it or raise its --quota-backend-bytes, then run etcdctl alarm disarm")
	case s.Full || n.controller.StoreFull():
		return service.Warning("the metadata's database is full; raise metadata.etcd.quota.bytes of all controllers and restart them")
	case s.Crowded():
		return service.Warning(fmt.Sprintf("the metadata's database has %d of %d bytes; raise metadata.etcd.quota.bytes of all controllers", s.Used, s.Quota))
	}
	return nil
}

// logDirsReady warns of a log directory that is offline or short of space. The broker stays ready while one is online.
func (n *Node) logDirsReady() error {
	if err := n.anyDirOnline(); err != nil {
		return err
	}
	for _, dir := range n.logs.DirPaths() {
		if n.logs.DirErr(dir) != nil {
			return service.Warning("the log directory " + dir + " is offline")
		}
		if n.partitions == nil {
			continue
		}
		if d := n.partitions.DirDegradation(dir); d == metadata.Stalled || d == metadata.OnProbation {
			return service.Warning("the log directory " + dir + " is stalled, or was a short time ago")
		}
	}
	if warning := n.logs.SpaceWarning(); warning != "" {
		return service.Warning(warning)
	}
	return nil
}

// anyDirOnline leaves the cause to the log, because the path of a file names a topic, and /readyz needs no login.
func (n *Node) anyDirOnline() error {
	if slices.ContainsFunc(n.logs.DirPaths(), func(dir string) bool { return n.logs.DirErr(dir) == nil }) {
		return nil
	}
	return errors.New("every log directory is offline; the log has the cause")
}

// electionGrace is how long a broker that starts waits for its partitions to get a leader. After
// that they may be waiting for an operator, which must not keep clients from all other partitions.
const electionGrace = 10 * time.Second

// caughtUp makes the check that this broker's replicas are in sync, which paces a rolling restart.
// Once it has held it always holds: overloaded brokers must not all vanish from a load balancer.
func (n *Node) caughtUp(now func() time.Time) func() error {
	var held atomic.Bool
	began := now()
	return func() error {
		if !n.quorum.broker || held.Load() {
			return nil
		}
		img := n.controller.Image()
		if b := img.Broker(n.id); b == nil || !b.Active() {
			return errors.New("this broker does not follow its leaders yet")
		}
		if !img.Broker(n.id).Degradation().KeepsUp() {
			return nil // leaders do not let its replicas join
		}
		electing := now().Sub(began) < electionGrace
		if count := countPartitions(img, func(p *metadata.Partition) bool { return catchingUp(p, n.id, electing) }); count > 0 {
			return fmt.Errorf("replicas that are not in sync yet: %d", count)
		}
		held.Store(true)
		return nil
	}
}

// catchingUp reports whether a broker's replica is out of sync and can be expected to get in.
func catchingUp(p *metadata.Partition, id int32, electing bool) bool {
	switch {
	case !slices.Contains(p.Replicas, id), slices.Contains(p.Adding, id), slices.Contains(p.OfflineReplicas, id), p.LogsLost:
		return false
	case p.Leader == metadata.NoLeader:
		return electing
	}
	return !slices.Contains(p.ISR, id)
}

// allRestored warns of the partitions that a restore has left offline. They wait for an operator, so the node stays ready.
func allRestored(img *metadata.Image) error {
	if count := countPartitions(img, func(p *metadata.Partition) bool { return p.LogsLost }); count > 0 {
		return service.Warning(fmt.Sprintf("partitions that could not be restored, because no disk has their records: %d; "+
			"restore from the bucket, with --skip-missing if it has lost objects. An unclean leader election that names them serves them as empty", count))
	}
	return nil
}

func countPartitions(img *metadata.Image, counts func(*metadata.Partition) bool) (count int) {
	for _, t := range img.Topics() {
		for _, p := range t.Partitions {
			if counts(p) {
				count++
			}
		}
	}
	return count
}

// stillNeeded says why this node should not stop now, or returns nil.
func (n *Node) stillNeeded() error {
	if count := countPartitions(n.controller.Image(), func(p *metadata.Partition) bool { return reliesOn(p, n.id) }); count > 0 {
		return fmt.Errorf("partitions of this broker with another replica that is not in sync: %d", count)
	}
	store, ok := n.store.(memberStore)
	if !ok || !n.quorum.controller || n.quorum.external || n.quorum.alone() {
		return nil
	}
	members, err := store.Members(n.ctx)
	if err != nil {
		return fmt.Errorf("the controllers do not respond: %w", err)
	}
	for _, m := range members {
		if !m.Learner && m.Revision < 0 {
			return fmt.Errorf("the controller at %s does not respond", m.Address)
		}
	}
	return nil
}

// reliesOn reports whether a broker is in sync while another replica is not. A replica whose broker
// is down counts too, as its pod may only be moving to another machine.
func reliesOn(p *metadata.Partition, id int32) bool {
	return slices.Contains(p.ISR, id) && slices.ContainsFunc(p.Replicas, func(other int32) bool {
		return !slices.Contains(p.ISR, other) && !slices.Contains(p.Adding, other)
	})
}

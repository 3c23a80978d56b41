package main

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/gregor-broker/gregor/sim/internal/thresholds"
)

const (
	replicas       = 3
	sessionTimeout = 9 * time.Second
	replicaLag     = 10 * time.Second
	memberSession  = 10 * time.Second
	memberBeat     = 2 * time.Second

	defaultRecoveryTimeout = 5 * time.Minute
)

const timestampsAhead = "log.message.timestamp.after.max.ms"

// scenario is what stays the same during a run. Each seed leaves out some faults and chores, so that the others meet
// each other more often.
type scenario struct {
	Focus   *focus
	Brokers int
	// Racks has broker.rack of each broker, which may be empty.
	Racks []string
	// Controllers counts the nodes that are only controllers. Without any, each broker is one.
	Controllers int
	LogDirs     []string
	Latency     time.Duration
	// Stalls says that some messages are late even without a fault.
	Stalls bool
	MinISR int
	// By default a leader syncs its records before it commits them. With WriteCaching it does not. With Flush every replica does.
	WriteCaching, Flush bool
	// RecoveryTimeout is unclean.recovery.timeout.ms.
	RecoveryTimeout time.Duration
	// Lossy permits faults that lose a broker's data. All topics are replicated then.
	Lossy bool
	// Disasters permits episodes in which several faults lose data at once.
	Disasters bool
	// Unclean permits unclean elections. Faults then come one at a time, which must lose nothing.
	Unclean    bool
	WithoutELR bool
	// OldFeatures begins without the newer protocols of groups, transactions and compaction. An operator switches them on.
	OldFeatures      bool
	OffsetsRetention time.Duration
	// Balancer is balancer.mode, HealAfter is balancer.heal.after.ms, and Reserve is log.dir.min.free.bytes.
	Balancer  string
	HealAfter time.Duration
	Reserve   int64
	// HardMemoryLimit is 0 unless a careless application fills the brokers' memory.
	HardMemoryLimit int64
	// Tiny has the settings of the brokers that are far below their defaults.
	Tiny thresholds.Values
	// ControllerSettings are those of nodes that are no brokers.
	ControllerSettings []string
	Faults, Chores     []string
	// Bucket is nil unless the cluster has one.
	Bucket *bucketPlan
	// Zones is nil unless topics are replicated through a bucket, which is another one.
	Zones *zonesPlan
	// Link is nil unless a second cluster follows the first.
	Link *linkPlan
}

const defaultOffsetsRetention = 168 * time.Hour

func drawScenario(f *focus, follows, withBucket, withZones bool) scenario {
	sc := scenario{
		Focus:   f,
		Brokers: pick(3, 3, 3, 4, 5), Controllers: pick(0, 0, 1, 2), LogDirs: []string{"/a", "/b"}[:pick(1, 2)],
		MinISR: pick(1, 2, 2), Unclean: oneIn(6), WithoutELR: oneIn(4), OldFeatures: oneIn(6), Stalls: oneIn(2),
		WriteCaching: oneIn(5), Flush: oneIn(6), RecoveryTimeout: pick(20*time.Second, defaultRecoveryTimeout, defaultRecoveryTimeout, defaultRecoveryTimeout),
		OffsetsRetention:   pick(time.Minute, defaultOffsetsRetention),
		Tiny:               thresholds.Draw(pick(0, 0.1, 0.3, 0.6), f.thresholds...),
		ControllerSettings: pick(nil, []string{"min.insync.replicas=2", "default.replication.factor=3"}),
		Latency:            pick(time.Millisecond, 5*time.Millisecond, 20*time.Millisecond),
	}
	sc.Racks = drawRacks(sc.Brokers)
	sc.Balancer, sc.HealAfter, sc.Reserve = pick("off", "heal", "full", "full"), pick(15*time.Second, time.Minute), pick[int64](0, 20_000, 100_000)
	if follows || formerRelease == nil && !withBucket && !withZones && sc.Focus == onEverything && oneIn(3) {
		sc.Link, sc.Unclean = drawLink(), false // the side topic has the unclean elections
	}
	if sc.Link != nil || formerRelease != nil {
		sc.Balancer = "off"
	} else if withBucket || oneIn(4) {
		sc.Bucket = drawBucket()
	}
	sc.Disasters = sc.Link == nil && formerRelease == nil && inPercent(sc.Focus.disasters)
	if (sc.Disasters || sc.Focus == onTransactions) && oneIn(2) { // an absence of a minute then is like one of days
		sc.Tiny["log.cleaner.delete.retention.ms"], sc.Tiny["log.cleaner.backoff.ms"], sc.Tiny["log.roll.ms"] = "1000", "2000", "5000"
	}
	if sc.Tiny.Has("log.cleaner.delete.retention.ms") && oneIn(2) { // otherwise every compacted log counts as old
		sc.Tiny[timestampsAhead] = "0"
	}
	sc.Lossy = sc.MinISR > 1 && !sc.WithoutELR && !sc.Unclean && !oneIn(3)
	for _, f := range some(slices.DeleteFunc(slices.Clone(faults), func(f fault) bool { return sc.loses(f) && !sc.Lossy })) {
		sc.Faults = append(sc.Faults, f.name)
	}
	if sc.bearsPowerCuts() && !slices.Contains(sc.Faults, clusterCrash.name) && oneIn(2) {
		sc.Faults = append(sc.Faults, clusterCrash.name)
	}
	if sc.Bucket != nil && !slices.Contains(sc.Faults, bucketFaults.name) {
		sc.Faults = append(sc.Faults, bucketFaults.name)
	}
	sc.Chores = slices.Clone(sc.Focus.chores)
	for _, c := range some(chores) {
		if !slices.Contains(sc.Chores, c.name) {
			sc.Chores = append(sc.Chores, c.name)
		}
	}
	if sc.Balancer == "full" && sc.Brokers > replicas && oneIn(2) { // an operator's reassignment stops the balancer for a day
		sc.Chores = slices.DeleteFunc(sc.Chores, func(name string) bool { return name == "reassign" || name == "move-leaders" })
	}
	if sc.OldFeatures && !slices.Contains(sc.Chores, "raise-feature") {
		sc.Chores = append(sc.Chores, "raise-feature")
	}
	if withZones || sc.Link == nil && formerRelease == nil && oneIn(6) {
		sc.addZones()
	}
	if sc.Link == nil && sc.Bucket == nil && !sc.Flush && formerRelease == nil && oneIn(8) {
		sc.limitMemory()
	}
	return sc
}

// drawSettings are those of a cluster's brokers that the models need not know.
func drawSettings() []string {
	return []string{
		setting("replica.fetch.max.bytes", 500, 1<<20),
		setting("replica.fetch.response.max.bytes", 2000, 10<<20),
		setting("replica.fetch.wait.max.ms", 500, 3000, 3000),
		setting("num.replica.fetchers", 1, 1, 2),
		setting("max.incremental.fetch.session.cache.slots", 2, 1000, 1000, 1000),
		setting("log.retention.check.interval.ms", 1000, 10_000),
		setting("log.cleaner.backoff.ms", 2000, 15_000),
		setting("log.segment.delete.delay.ms", 0, 60_000),
		setting("log.index.interval.bytes", 100, 4096),
		setting("log.roll.ms", 30_000, 1<<30),
		setting("offsets.topic.num.partitions", 1, 3),
		setting("transaction.state.log.num.partitions", 1, 2),
		setting("share.coordinator.state.topic.num.partitions", 1, 3),
		setting("group.initial.rebalance.delay.ms", 0, 3000),
		setting("leader.imbalance.check.interval.seconds", 10, 300),
		"offsets.retention.check.interval.ms=5000", "producer.id.expiration.check.interval.ms=5000",
		"log.cleaner.dedupe.buffer.size=3000000", "group.share.min.record.lock.duration.ms=1000",
	}
}

func setting[T any](key string, among ...T) string { return fmt.Sprint(key, "=", pick(among...)) }

// period is the value of a broker key that counts milliseconds, and that only Tiny sets.
func (sc *scenario) period(key string) time.Duration {
	return time.Duration(sc.Tiny.Number(key)) * time.Millisecond
}

// untilDeadline is a pause that ends about when the broker may forget something of an idle client: its offsets, its producer id,
// its transactional id or its place in a group.
func (sc *scenario) untilDeadline() time.Duration {
	deadlines := []time.Duration{memberSession, sc.OffsetsRetention, sc.period("producer.id.expiration.ms"), sc.period("transactional.id.expiration.ms")}
	deadline := slices.MaxFunc(some(slices.DeleteFunc(deadlines, func(d time.Duration) bool { return d > time.Minute })), cmp.Compare)
	return deadline*9/10 + rand.N(deadline/5)
}

// loses tells whether a fault may take acknowledged records from a broker.
func (sc *scenario) loses(f fault) bool {
	return f.loss == losesFiles || f.loss == losesUnsynced && !sc.bearsPowerCuts()
}

// commitsUnsynced tells whether a committed record may be on no disk at all.
func (sc *scenario) commitsUnsynced() bool {
	return !sc.Flush && sc.WriteCaching
}

// bearsPowerCuts tells whether power cuts must lose nothing, however they overlap with other faults.
func (sc *scenario) bearsPowerCuts() bool {
	return sc.Flush || !sc.commitsUnsynced()
}

// syncing names the setting that decides who syncs.
func (sc *scenario) syncing() string {
	switch {
	case sc.Flush:
		return "flush.messages=1"
	case sc.commitsUnsynced():
		return "write.caching=true"
	}
	return "the default"
}

// properties is the configuration file of a machine.
func (sc *scenario) properties(m *machine) []string {
	lines := []string{
		setting("node.id", m.id), setting("log.dirs", strings.Join(sc.LogDirs, ",")), "metadata.store=memory",
		"http.address=", "schema.registry.address=", setting("broker.session.timeout.ms", millis(sessionTimeout)),
		setting("unclean.leader.election.enable", sc.Unclean),
	}
	if slices.Contains(sc.Chores, "manage-access") {
		lines = append(lines, "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS")
	}
	forClients, forNodes := "PLAINTEXT://"+m.address(), fmt.Sprintf("CONTROLLER://%s:9093", m.host.IP)
	switch {
	case int(m.id) > sc.Brokers:
		return slices.Concat(lines, sc.ControllerSettings, []string{"process.roles=controller", "listeners=" + forNodes})
	case sc.Controllers > 0: // a controller need not know the name of the brokers' listener
		lines = append(lines, "process.roles=broker", "listeners=INTERNAL://"+m.address(), "inter.broker.listener.name=INTERNAL",
			"listener.security.protocol.map=INTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT")
	default:
		lines = append(lines, "listeners="+forClients+","+forNodes)
	}
	lines = slices.Concat(lines, m.cluster.settings, sc.Tiny.Lines(), m.ownSettings()) // of two lines with one key, the later one counts
	minISR := sc.MinISR
	if sc.minISRsDiffer() {
		minISR = pick(1, 2)
	}
	if sc.HardMemoryLimit > 0 { // see limitMemory
		lines = append(lines, "replica.fetch.max.bytes=1048576", "replica.fetch.response.max.bytes=10485760")
	}
	if sc.Flush {
		lines = append(lines, "log.flush.interval.messages=1")
	}
	for _, group := range []string{"group.consumer.", "group.consumer.min.", "group.share.", "group.share.min.", "group.streams.", "group.streams.min."} {
		lines = append(lines, setting(group+"session.timeout.ms", millis(memberSession)), setting(group+"heartbeat.interval.ms", millis(memberBeat)))
	}
	if sc.OffsetsRetention != defaultOffsetsRetention { // any value in the file changes the rule
		lines = append(lines, setting("offsets.retention.minutes", sc.OffsetsRetention.Minutes()))
	}
	return append(lines,
		setting("min.insync.replicas", minISR), setting("default.replication.factor", replicas),
		setting("replica.lag.time.max.ms", millis(replicaLag)),
	)
}

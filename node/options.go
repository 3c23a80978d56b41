package node

import (
	"slices"
	"time"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/broker"
	"github.com/gregor-broker/gregor/broker/handler"
	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/config/dynamic"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/controller"
	"github.com/gregor-broker/gregor/node/internal/datadir"
	"github.com/gregor-broker/gregor/storage"
	"github.com/gregor-broker/gregor/storage/vfs"
)

func serverOptions(options *Options, h *handler.Broker, log zerolog.Logger, m *broker.Metrics) broker.Options {
	v := options.Config
	return broker.Options{
		Handler: h, Log: log, Metrics: m,
		MaxRequestBytes:      v.Int("socket.request.max.bytes"),
		RequestMemory:        requestMemory(v.Int64("queued.max.request.bytes"), options.MemoryLimit),
		MaxIdle:              v.Duration("connections.max.idle.ms"),
		MaxDescriptor:        descriptorsForClients(vfs.MaxOpen()),
		SendBuffer:           systemDefault(v, "socket.send.buffer.bytes"),
		ReceiveBuffer:        systemDefault(v, "socket.receive.buffer.bytes"),
		QuotaWindows:         v.Int("quota.window.num"),
		QuotaWindow:          time.Duration(v.Int("quota.window.size.seconds")) * time.Second,
		MutationQuotaWindows: v.Int("controller.quota.window.num"),
		MutationQuotaWindow:  time.Duration(v.Int("controller.quota.window.size.seconds")) * time.Second,
	}
}

// leastRequestMemory has room for a few requests of the size that producers send.
const leastRequestMemory = 16 << 20

// requestMemory is what the requests of clients may take at a time: what is configured,
// or else three sixteenths of what the process may have. The broker adds nearly as much for
// other requests and for sending, which makes about a third. The rest is for what lasts, for garbage until it
// is collected, and for the kernel's buffers and cached files. 0 is the broker's default.
func requestMemory(configured, process int64) int64 {
	switch {
	case configured > 0:
		return configured
	case process > 0:
		return max(process/16*3, leastRequestMemory)
	}
	return 0
}

// descriptorsForClients is what connections may take of the process's file
// descriptors: the rest stays free for the logs, so that a flood of connections
// cannot keep the broker from writing its files.
func descriptorsForClients(limit uint64) uint64 {
	return limit - min(max(limit/8, 64), 1024, limit/2)
}

// systemDefault leaves a socket's buffer to the operating system unless the key
// is set: Kafka's default of 100 KiB is smaller than what Linux grows to, and
// -1 says the same.
func systemDefault(v *config.Values, key string) int {
	if n := v.Int(key); v.IsSet(key) && n > 0 {
		return n
	}
	return 0
}

// storageOptions takes the clock, the disk and the keys of the logs.
func storageOptions(o Options, dirs *datadir.Directories, onDirFailure func(string, error)) storage.Options {
	v := o.Config
	return storage.Options{
		FS: o.FS, Dirs: v.LogDirs(), Log: o.Log, Now: o.Now, MemoryLimit: o.MemoryLimit,
		ClusterID: dirs.Cluster, NodeID: v.NodeID(),
		Locks: dirs.HandOver(v.LogDirs()), Mend: dirs.Unnamed, Replaced: dirs.Replaced,
		RecoveryThreads:            v.Int("num.recovery.threads.per.data.dir"),
		RetentionCheckInterval:     v.Duration("log.retention.check.interval.ms"),
		InitialTaskDelay:           initialTaskDelay(v),
		FlushCheckInterval:         flushCheckInterval(v),
		RecoveryCheckpointInterval: v.Duration("log.flush.offset.checkpoint.interval.ms"),
		StartCheckpointInterval:    v.Duration("log.flush.start.offset.checkpoint.interval.ms"),
		HighWatermarkInterval:      v.Duration("replica.high.watermark.checkpoint.interval.ms"),
		ProducerIDExpirationMs:     v.Int64("producer.id.expiration.ms"),
		ProducerIDExpirationCheck:  v.Duration("producer.id.expiration.check.interval.ms"),
		Cleaner:                    cleanerConfig(v, o.MemoryLimit),
		Space:                      spaceLimits(v),
		OnDirFailure:               onDirFailure,
	}
}

// initialTaskDelay is the time from the start to the first retention check. The default delay never postpones a check that
// a shorter log.retention.check.interval.ms asks for.
func initialTaskDelay(v *config.Values) time.Duration {
	const key = "log.initial.task.delay.ms"
	delay := max(v.Duration(key), time.Millisecond) // zero would be storage's default
	if v.IsSet(key) {
		return delay
	}
	return min(delay, v.Duration("log.retention.check.interval.ms"))
}

// dedupeBufferBytes follows the memory limit unless the buffer is set, because the cleaner rewrites a log once for each full buffer of
// keys. The buffer exists only during a cleaning. A small node gets less than Kafka's default, which would take half of its memory.
func dedupeBufferBytes(v *config.Values, memoryLimit int64) int64 {
	const key = "log.cleaner.dedupe.buffer.size"
	if v.IsSet(key) || memoryLimit <= 0 {
		return v.Int64(key)
	}
	return max(memoryLimit/16, min(v.Int64(key), memoryLimit/4))
}

// cleanerConfig takes the keys of log compaction as they are now.
func cleanerConfig(v *config.Values, memoryLimit int64) storage.CleanerConfig {
	c := storage.CleanerConfig{
		Disabled: !v.Bool("log.cleaner.enable"), Threads: v.Int("log.cleaner.threads"),
		DedupeBufferBytes: dedupeBufferBytes(v, memoryLimit),
		LoadFactor:        v.Float("log.cleaner.io.buffer.load.factor"),
		IOBufferBytes:     int64(v.Int("log.cleaner.io.buffer.size")),
		MaxBytesPerSecond: v.Float("log.cleaner.io.max.bytes.per.second"),
		Backoff:           max(v.Duration("log.cleaner.backoff.ms"), time.Millisecond),
	}
	if c.Threads == 0 {
		c.Disabled = true // zero would be the default
	}
	return c
}

func spaceLimits(v *config.Values) storage.SpaceLimits {
	return storage.SpaceLimits{MinFreeBytes: v.Int64("log.dir.min.free.bytes"), HighPercent: v.Int("log.dir.high.percent")}
}

// followCleaner gives the logs the keys of compaction and of disk space when the cluster changes them.
func (n *Node) followCleaner(v *config.Values, memoryLimit int64) func(*metadata.Delta, *metadata.Image) {
	return func(d *metadata.Delta, _ *metadata.Image) {
		if len(d.Configs) > 0 {
			n.logs.SetCleaner(cleanerConfig(v, memoryLimit))
			n.logs.SetSpaceLimits(spaceLimits(v))
		}
	}
}

// flushCheckInterval is how often flush.ms is looked at. Kafka's default is
// never, which leaves a topic's flush.ms without effect; here it is storage's
// own unless the key is set.
func flushCheckInterval(v *config.Values) time.Duration {
	if !v.IsSet("log.flush.scheduler.interval.ms") {
		return 0
	}
	return v.Duration("log.flush.scheduler.interval.ms")
}

// laterStamps is metadata.Registration.LaterStamps.
func laterStamps(logs *storage.Manager) map[int64][]metadata.PartitionID {
	replicas := map[int64][]metadata.PartitionID{}
	for epoch, stamped := range logs.LogsByStamp() {
		for _, l := range stamped {
			replicas[epoch] = append(replicas[epoch], metadata.PartitionID{Topic: metadata.ID(l.ID()), Partition: l.TopicPartition().Partition})
		}
	}
	return replicas
}

// controllerOptions describes this broker to the cluster.
func controllerOptions(o Options, n *Node, endpoints []metadata.Endpoint) controller.Options {
	v := o.Config
	topic := config.TopicDefaults(v)
	previous := n.logs.PreviousBrokerEpoch()
	if previous < 0 {
		previous = 0 // no clean shutdown
	}
	var rebalance time.Duration
	if v.Bool("auto.leader.rebalance.enable") {
		rebalance = time.Duration(v.Int64("leader.imbalance.check.interval.seconds")) * time.Second
	}
	var logEnds func([]metadata.PartitionID) []controller.ReplicaEnd
	var writeStamp func(int64) error
	if n.partitions != nil {
		logEnds, writeStamp = n.logEnds, n.logs.StampBrokerEpoch
	}
	var stamp controller.Stamp
	if v.String("metadata.store") != "memory" {
		stamp = n.logs
	}
	return controller.Options{
		Stamp:             stamp,
		Cordoned:          v.AllCordoned,
		TopicDefaults:     v.AllTopicDefaults,
		Retention:         new(metadata.Retention(v.FileRetention())),
		CommonSettings:    v.CommonSettings(),
		InternalSettings:  metadata.ReadInternalSettings(v.IntIfSet),
		IgnoresGroups:     slices.Contains(n.security.groupsClaims(), ""),
		ACLLimits:         n.security.aclLimits,
		RebalanceInterval: rebalance,
		LogEnds:           logEnds,
		Store:             n.store, NodeID: n.id, Rack: v.String("broker.rack"), Endpoints: endpoints,
		BrokerOnly: !n.quorum.controller, ControllerOnly: !n.quorum.broker,
		ClusterID: n.clusterID, PreviousBrokerEpoch: previous, LostRecords: n.logs.LostRecords(),
		StampedEpoch: n.logs.Stamp().BrokerEpoch, LaterStamps: laterStamps(n.logs), StampEpoch: writeStamp,
		RecoveryTimeout: v.Duration("unclean.recovery.timeout.ms"),
		// A store that another process can reach may know a former process of
		// this node that still runs.
		Exclusive:             n.quorum.alone() && !o.Shared,
		Address:               n.controllerAddress(),
		Listener:              v.InterBrokerListener(),
		Certificate:           &n.security.certificate,
		Call:                  n.call,
		Incarnation:           n.incarnation,
		Dead:                  n.dead,
		SessionTimeout:        v.Duration("broker.session.timeout.ms"),
		AlterPartitionTimeout: alterPartitionTimeout(v),
		Settings:              ownSettings(v),
		UncleanLeaderElection: topic.UncleanElection,
		FoldedNames:           n.logs.FoldsNames(),
		ReusesSchemaIDs:       o.isTestBroker(),
		UndoneByUsersDir:      n.undoneByUsersDir(v),
		Rules:                 dynamic.Rules(v),
		Features:              features(),
		Fail:                  n.fail,
		Served:                served(),
		Log:                   n.log,
	}
}

// alterPartitionTimeout is how long a leader waits for the controller's word on its
// in-sync sets until it asks again. Kafka's leaders wait for
// controller.socket.timeout.ms, and only where it is late by half a session, with
// heartbeats, for that; a follower that died holds up producers no less.
func alterPartitionTimeout(v *config.Values) time.Duration {
	return max(time.Millisecond, min(v.Duration("controller.socket.timeout.ms"), v.Duration("broker.session.timeout.ms")/2))
}

// features are the levels of features that a cluster begins with.
func features() map[string]int16 {
	out := map[string]int16{}
	for _, f := range handler.DefaultFeatures() {
		out[f.Name] = f.Finalized
	}
	return out
}

// served are the levels of features that this node can work with.
func served() (out []metadata.FeatureRange) {
	for _, f := range handler.DefaultFeatures() {
		out = append(out, metadata.FeatureRange{Name: f.Name, Min: f.Min, Max: f.Max})
	}
	return out
}

// isTestBroker is true for the brokers of brokertest and gregor dev, and with testing.enable.
func (o *Options) isTestBroker() bool { return o.Faults != nil || o.Config.Bool("testing.enable") }

// Package metrics has the Prometheus collectors behind /metrics. A collector keeps no state: it reads
// the counters of the node's parts at each scrape.
package metrics

import (
	"math"
	"net/http"
	"runtime"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/gregor-broker/gregor/internal/background"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/service"
	"github.com/gregor-broker/gregor/replication"
	"github.com/gregor-broker/gregor/storage"
)

// Handler serves the metrics of one node from a registry of its own, so
// that several nodes in a process do not meet.
func Handler(version string, parts ...prometheus.Collector) http.Handler {
	r := prometheus.NewRegistry()
	build := prometheus.NewGauge(prometheus.GaugeOpts{
		Name: "gregor_build_info", Help: "1, with the version as labels.",
		ConstLabels: prometheus.Labels{"version": version, "goversion": runtime.Version()},
	})
	build.Set(1)
	r.MustRegister(build, collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	r.MustRegister(inTurn(parts))
	page := promhttp.HandlerFor(r, promhttp.HandlerOpts{Registry: r})
	return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) { background.Run(func() { page.ServeHTTP(w, req) }) })
}

// inTurn runs collectors one after another. The registry would run them in parallel, and leave no processor for requests.
type inTurn []prometheus.Collector

// Describe sends nothing, because some of the collectors cannot list their series in advance.
func (inTurn) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (all inTurn) Collect(ch chan<- prometheus.Metric) {
	for _, c := range all {
		c.Collect(ch)
	}
}

// Cluster reads what the node knows when it is asked; nothing is
// counted in between.
type Cluster struct {
	Image               func() *metadata.Image
	Partitions          func() replication.Stats
	Dirs                func() []storage.DirInfo
	Throttles           func() (asLeader, asFollower replication.ThrottleStats) // nil without partitions
	Moves               func() replication.MoveStats                            // nil without partitions
	Degraded            func() map[metadata.Degradation]int                     // nil without partitions
	Cleaner             func() storage.CleanerStats
	Now                 func() time.Time
	UncleanElections    func() int64
	IncompleteElections func() int64
	Space               func() metadata.Space // nil where the metadata is kept elsewhere
	LeaderChanges       func() int64          // nil where the metadata is kept elsewhere
	// StoreFull and Isolated are the methods of controller.Controller.
	StoreFull, Isolated func() bool
}

// Describe sends nothing: which series there are depends on the log
// directories.
func (c *Cluster) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (c *Cluster) Collect(ch chan<- prometheus.Metric) {
	gauge := func(name, help string, value float64) {
		ch <- prometheus.MustNewConstMetric(service.Desc(name, help), prometheus.GaugeValue, value)
	}
	img := c.Image()
	gauge("cluster_topics", "Topics in the cluster.", float64(img.TopicCount()))
	gauge("cluster_brokers", "Brokers registered in the cluster.", float64(len(img.Brokers())))
	gauge("metadata_revision", "Last metadata revision that this node applied.", float64(img.Revision))
	full := c.StoreFull()
	if c.Space != nil {
		space := c.Space()
		full = full || space.Full
		gauge("metadata_bytes", "Size of the metadata database on this controller.", float64(space.Used))
		gauge("metadata_quota_bytes", "Size at which the metadata database rejects new resources (metadata.etcd.quota.bytes).", float64(space.Quota))
	}
	gauge("metadata_full", "1 while a metadata database has reached its quota.", service.OneIf(full))
	gauge("metadata_isolated", "1 while this node has lost its session with the metadata store and cannot start a new session.", service.OneIf(c.Isolated()))
	ch <- prometheus.MustNewConstMetric(service.Desc("unclean_elections_total", "Elections of leaders that may lack acknowledged records, counted while this node was the active controller."),
		prometheus.CounterValue, float64(c.UncleanElections()))
	ch <- prometheus.MustNewConstMetric(service.Desc("incomplete_elections_total", "Elections by log comparison that were held while a replica was down, counted while this node was the active controller. Acknowledged records may be lost."),
		prometheus.CounterValue, float64(c.IncompleteElections()))

	s := c.Partitions()
	gauge("partitions", "Partitions with a replica on this broker.", float64(s.Partitions))
	gauge("partitions_led", "Partitions that this broker leads.", float64(s.Leaders))
	gauge("partitions_under_replicated", "Partitions led by this broker whose ISR is smaller than their set of replicas.", float64(s.UnderReplicated))
	gauge("partitions_under_min_isr", "Partitions led by this broker whose ISR is smaller than min.insync.replicas.", float64(s.UnderMinISR))
	gauge("partitions_at_min_isr", "Partitions led by this broker whose ISR has exactly min.insync.replicas members.", float64(s.AtMinISR))
	gauge("partitions_leaderless", "Partitions with a replica on this broker that have no leader.", float64(s.Leaderless))
	gauge("partitions_offline", "Replicas in a log directory that failed.", float64(s.OfflineReplicas))
	if c.Degraded != nil {
		counts, desc := c.Degraded(), service.Desc("replicas_degraded", "Replicas on this broker that are degraded, by reason.", "reason")
		for _, reason := range metadata.Degradations() {
			ch <- prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, float64(counts[reason]), string(reason))
		}
	}

	if c.Throttles != nil {
		asLeader, asFollower := c.Throttles()
		collectThrottle(ch, "leader", asLeader)
		collectThrottle(ch, "follower", asFollower)
	}
	if c.Moves != nil {
		moves := c.Moves()
		gauge("replicas_moving", "Replicas that are moving between log directories of this broker.", float64(moves.Moving))
		ch <- prometheus.MustNewConstMetric(service.Desc("replica_moved_bytes_total", "Bytes copied from one log directory of this broker to another."),
			prometheus.CounterValue, float64(moves.Bytes))
	}
	for _, d := range c.Dirs() {
		dir := func(name, help string, value float64) {
			ch <- prometheus.MustNewConstMetric(service.Desc(name, help, "dir"), prometheus.GaugeValue, value, d.Path)
		}
		online := 1.0
		if d.Err != nil {
			online = 0
		}
		dir("log_dir_online", "1 while the log directory works.", online)
		full := 0.0
		if d.Space.Full {
			full = 1
		}
		dir("log_dir_full", "1 while the log directory is full and rejects producers.", full)
		dir("log_dir_volume_bytes", "Size of the volume that holds the log directory.", float64(d.TotalBytes))
		dir("log_dir_usable_bytes", "Bytes that can still be written to the log directory.", float64(d.UsableBytes))
		dir("log_dir_strays", "Directories ending in -stray: logs and truncated records that were set aside.", float64(d.Strays.Strays))
		dir("log_dir_stray_bytes", "Bytes in -stray directories. gregor deletes only those that the balancer has made obsolete.", float64(d.Strays.Bytes))
		ch <- prometheus.MustNewConstMetric(service.Desc("log_committed_truncations_total", "Truncations that removed committed records and set them aside.", "dir"),
			prometheus.CounterValue, float64(d.Strays.Truncations), d.Path)
	}
	c.collectCleaner(ch)
	c.collectQuorum(ch)
}

// collectThrottle tells of a throttle of replication what Kafka tells as
// LeaderReplication and FollowerReplication.
func collectThrottle(ch chan<- prometheus.Metric, side string, t replication.ThrottleStats) {
	ch <- prometheus.MustNewConstMetric(service.Desc("replication_throttled_bytes_total", "Bytes replicated for throttled replicas. side is leader or follower.", "side"),
		prometheus.CounterValue, float64(t.Bytes), side)
	if t.Limit != math.MaxInt64 {
		ch <- prometheus.MustNewConstMetric(service.Desc("replication_throttle_bytes_per_second", "Replication throttle for the throttled replicas, while one is set.", "side"),
			prometheus.GaugeValue, float64(t.Limit), side)
	}
}

// collectCleaner tells of log compaction what Kafka tells under kafka.log.
func (c *Cluster) collectCleaner(ch chan<- prometheus.Metric) {
	s := c.Cleaner()
	send := func(kind prometheus.ValueType, name, help string, value float64) {
		ch <- prometheus.MustNewConstMetric(service.Desc("log_cleaner_"+name, help), kind, value)
	}
	gauge, counter := prometheus.GaugeValue, prometheus.CounterValue
	send(gauge, "max_dirty_percent", "Dirty ratio of the log that needs compaction most.", float64(s.MaxDirtyPercent))
	send(gauge, "max_buffer_utilization_percent", "How full the map of keys became in the last compaction.", float64(s.MaxBufferUtilization))
	send(gauge, "last_clean_seconds", "Duration of the last compaction.", s.LastCleanTime.Seconds())
	if !s.LastRun.IsZero() {
		send(gauge, "seconds_since_last_run", "Time since the log cleaner last looked for a log to compact.", c.Now().Sub(s.LastRun).Seconds())
	}
	send(counter, "cleanings_total", "Completed compactions of a log.", float64(s.Cleanings))
	send(counter, "read_bytes_total", "Bytes read by compaction.", float64(s.BytesRead))
	send(counter, "written_bytes_total", "Bytes written by compaction.", float64(s.BytesWritten))
	send(counter, "read_records_total", "Records read by compaction.", float64(s.RecordsRead))
	send(counter, "retained_records_total", "Records retained by compaction.", float64(s.RecordsRetained))
	send(counter, "unreadable_batches_total", "Batches that compaction left unchanged because their records cannot be read. Each compaction counts them again.", float64(s.UnreadableBatches))
	for path, u := range s.Uncleanable {
		dir := func(name, help string, value float64) {
			ch <- prometheus.MustNewConstMetric(service.Desc("log_cleaner_"+name, help, "dir"), gauge, value, path)
		}
		dir("uncleanable_partitions", "Logs whose compaction failed.", float64(u.Logs))
		dir("uncleanable_bytes", "Bytes that await compaction in logs whose compaction failed.", float64(u.Bytes))
	}
}

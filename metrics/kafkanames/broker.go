package kafkanames

import (
	"net"
	"strconv"

	"github.com/gregor-broker/gregor/broker/lag"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/replication"
)

// controller tells of the cluster what only one node may tell, or a sum over the brokers would
// count it several times. The others tell 0.
func (c *Collector) controller(out *series, img *metadata.Image) {
	active := img.ControllerID() == c.s.NodeID
	gauge := func(name, help string, value int) {
		if !active {
			value = 0
		}
		out.gauge("kafka_controller_kafkacontroller_"+name, help, float64(value), nil)
	}
	var partitions, offline, imbalanced, fenced int
	for _, t := range img.Topics() {
		partitions += len(t.Partitions)
		for _, p := range t.Partitions {
			switch {
			case p.Leader < 0:
				offline++
			case len(p.Replicas) > 0 && p.Leader != p.Replicas[0]:
				imbalanced++
			}
		}
	}
	for _, b := range img.Brokers() {
		if b.Fenced {
			fenced++
		}
	}
	gauge("activecontrollercount", "1 on the controller.", 1)
	gauge("activebrokercount", "Brokers that are up.", len(img.Brokers())-fenced)
	gauge("fencedbrokercount", "Brokers that are registered and not up.", fenced)
	gauge("globaltopiccount", "Topics in the cluster.", img.TopicCount())
	gauge("globalpartitioncount", "Partitions in the cluster.", partitions)
	gauge("offlinepartitionscount", "Partitions without a leader.", offline)
	gauge("preferredreplicaimbalancecount", "Partitions that another replica leads than the preferred one.", imbalanced)
	out.counter("kafka_controller_controllerstats_uncleanleaderelections_total", "Elections of leaders that may lack acknowledged records.", c.s.UncleanElections(), nil)
	if active {
		out.gauge("kafka_brokers", "Brokers in the cluster.", float64(len(img.Brokers())-fenced), nil)
		for _, b := range img.Brokers() {
			if !b.Fenced && len(b.Endpoints) > 0 {
				out.gauge("kafka_broker_info", "1 for each broker.", 1, []string{"id", "address"}, itoa(b.ID), net.JoinHostPort(b.Endpoints[0].Host, strconv.Itoa(int(b.Endpoints[0].Port))))
			}
		}
	}
}

// broker tells of this broker as a whole.
func (c *Collector) broker(out *series) {
	s := c.s.Partitions.Stats()
	gauge := func(name, help string, value int) {
		out.gauge("kafka_server_replicamanager_"+name, help, float64(value), nil)
	}
	gauge("partitioncount", "Partitions with a replica on this broker.", s.Partitions)
	gauge("leadercount", "Partitions that this broker leads.", s.Leaders)
	gauge("underreplicatedpartitions", "Partitions led here with replicas that are not in sync.", s.UnderReplicated)
	gauge("underminisrpartitioncount", "Partitions led here with fewer in-sync replicas than min.insync.replicas.", s.UnderMinISR)
	gauge("atminisrpartitioncount", "Partitions led here with just min.insync.replicas in sync.", s.AtMinISR)
	gauge("offlinereplicacount", "Replicas in a log directory that failed.", s.OfflineReplicas)
	isr := c.s.Partitions.ISRChanges()
	out.counter("kafka_server_replicamanager_isrshrinks_total", "In-sync sets that shrank.", isr.Shrinks.Load(), nil)
	out.counter("kafka_server_replicamanager_isrexpands_total", "In-sync sets that grew.", isr.Expansions.Load(), nil)

	offline := 0
	for _, d := range c.s.Logs.Dirs() {
		if d.Err != nil {
			offline++
		}
	}
	out.gauge("kafka_log_logmanager_offlinelogdirectorycount", "Log directories that failed.", float64(offline), nil)
	for listener, n := range c.s.Connections() {
		out.gauge("kafka_server_socket_server_metrics_connection_count", "Connections open now.", float64(n), []string{"listener"}, listener)
	}
	for api, n := range c.s.Requests {
		out.counter("kafka_network_requestmetrics_requests_total", "Requests served, by API.", n, []string{"request"}, api)
	}
	// There are no pools of threads that could be idle. What people want to know of them is
	// how much room is left, and that is the processors'.
	if idle, ok := c.load.idle(); ok {
		const help = "Share of its processors' time that this process left, in the last minute or so."
		out.gauge("kafka_server_kafkarequesthandlerpool_requesthandleravgidle_percent", help, idle, nil)
		out.gauge("kafka_network_socketserver_networkprocessoravgidle_percent", help, idle, nil)
	}
	if read, written, ok := diskBytes(); ok {
		out.gauge("kafka_server_kafkaserver_linux_disk_read_bytes", "Bytes that this process had read from disks.", read, nil)
		out.gauge("kafka_server_kafkaserver_linux_disk_write_bytes", "Bytes that this process had written to disks.", written, nil)
	}
}

// traffic tells what clients wrote and read, in all and by topic. Topics without any are left
// out, as Kafka does.
func (c *Collector) traffic(out *series) {
	topics, all := c.s.Partitions.Volumes()
	send := func(v *replication.Volume, labels []string, values ...string) {
		count := func(name, help string, n int64) {
			out.counter("kafka_server_brokertopicmetrics_"+name+"_total", help, n, labels, values...)
		}
		count("messagesin", "Records that clients wrote.", v.RecordsIn.Load())
		count("bytesin", "Bytes that clients wrote.", v.BytesIn.Load())
		count("bytesout", "Bytes that clients read.", v.BytesOut.Load())
		count("totalproducerequests", "Requests to write, counted for each partition.", v.Produced.Load())
		count("totalfetchrequests", "Requests to read, counted for each partition with an answer.", v.Fetched.Load())
		count("failedproducerequests", "Requests to write that failed, counted for each partition.", v.ProduceFailed.Load())
		count("failedfetchrequests", "Requests to read that failed, counted for each partition.", v.FetchFailed.Load())
	}
	send(all, nil)
	out.counter("kafka_server_brokertopicmetrics_replicationbytesin_total", "Bytes fetched from leaders.", all.ReplicatedIn.Load(), nil)
	out.counter("kafka_server_brokertopicmetrics_replicationbytesout_total", "Bytes sent to followers.", all.ReplicatedOut.Load(), nil)
	for name, v := range topics {
		if v.Produced.Load()+v.Fetched.Load() > 0 {
			send(v, []string{"topic"}, name)
		}
	}
}

// partitions tells of the partitions that this broker leads, and returns the bounds of those without a delay.
func (c *Collector) partitions(out *series, img *metadata.Image) lag.Bounds {
	bounds := lag.Bounds{}
	labels := []string{"topic", "partition"}
	for p, s := range c.s.Partitions.Snapshots {
		if s.Err != nil {
			continue
		}
		tp := p.TopicPartition()
		out.gauge("kafka_log_log_logstartoffset", "First offset of this broker's replica.", float64(s.LogStart), labels, tp.Topic, itoa(tp.Partition))
		out.gauge("kafka_log_log_logendoffset", "Offset after the last record of this broker's replica.", float64(s.LogEnd), labels, tp.Topic, itoa(tp.Partition))
		if !s.IsLeader {
			continue
		}
		if !hasDelay(img, tp.Topic) { // an autoscaler must not start consumers for records that wait
			bounds[lag.EndOf(tp.Topic, tp.Partition)] = lag.Unread{Start: s.LogStart, End: s.HighWatermark}
		}
		if tp.Partition == 0 {
			if t := img.Topic(tp.Topic); t != nil {
				out.gauge("kafka_topic_partitions", "Partitions of the topic.", float64(len(t.Partitions)), []string{"topic"}, tp.Topic)
			}
		}
		index := itoa(tp.Partition)
		gauge := func(name, help string, value float64) { out.gauge(name, help, value, labels, tp.Topic, index) }
		topic := func(name, help string, value float64) { gauge("kafka_topic_partition_"+name, help, value) }
		topic("current_offset", "Offset that the next record gets.", float64(s.HighWatermark))
		topic("oldest_offset", "First offset of the partition.", float64(s.LogStart))
		topic("leader", "Id of the leader.", float64(s.Leader))
		topic("replicas", "Replicas of the partition.", float64(len(s.Replicas)))
		topic("in_sync_replica", "Replicas in sync.", float64(len(s.ISR)))
		topic("leader_is_preferred", "1 if the preferred replica leads.", number(len(s.Replicas) > 0 && s.Replicas[0] == s.Leader))
		topic("under_replicated_partition", "1 if a replica is not in sync.", number(len(s.ISR) < len(s.Replicas)))

		need := int(s.RequiredISR)
		gauge("kafka_cluster_partition_underminisr", "1 if fewer replicas are in sync than min.insync.replicas.", number(len(s.ISR) < need))
		gauge("kafka_cluster_partition_atminisr", "1 if just min.insync.replicas are in sync.", number(len(s.ISR) == need && need < len(s.Replicas)))
	}
	for _, l := range c.s.Logs.Logs() {
		tp := l.TopicPartition()
		out.gauge("kafka_log_log_size", "Bytes of this broker's replica.", float64(l.Size()), labels, tp.Topic, itoa(tp.Partition))
	}
	return bounds
}

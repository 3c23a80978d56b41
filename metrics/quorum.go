package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/gregor-broker/gregor/metadata/service"
)

// etcdHistograms are our names for what etcd measures. It does so for the whole process, in Prometheus's default registry.
var etcdHistograms = map[string]*prometheus.Desc{
	"etcd_disk_wal_fsync_duration_seconds": service.Desc("metadata_quorum_fsync_seconds",
		"Duration of the fsyncs of this controller's metadata log. It should stay below 10 ms."),
	"etcd_network_peer_round_trip_time_seconds": service.Desc("metadata_quorum_round_trip_seconds",
		"Round-trip time to the other controllers. It should stay below a tenth of metadata.etcd.election.timeout.ms."),
}

func (c *Cluster) collectQuorum(s sink) {
	if c.LeaderChanges == nil {
		return
	}
	s.counter("metadata_quorum_leader_changes_total", "Times that this controller has found a new leader of the metadata quorum, or a leader that it had lost.", c.LeaderChanges())
	families, _ := prometheus.DefaultGatherer.Gather() // After an error in another collector, the result still has etcd's.
	for name, desc := range etcdHistograms {
		count, sum, buckets := uint64(0), 0.0, map[float64]uint64{}
		for _, family := range families {
			if family.GetName() != name {
				continue
			}
			for _, series := range family.GetMetric() {
				h := series.GetHistogram()
				count, sum = count+h.GetSampleCount(), sum+h.GetSampleSum()
				for _, b := range h.GetBucket() {
					buckets[b.GetUpperBound()] += b.GetCumulativeCount()
				}
			}
		}
		s <- prometheus.MustNewConstHistogram(desc, count, sum, buckets)
	}
}

package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/service"
	"github.com/gregor-broker/gregor/replication/tier"
)

// Tier reports what a broker copies to the bucket, and reads from it.
type Tier struct {
	Copier *tier.Copier
	Reader *tier.Reader
	Image  func() *metadata.Image
}

// Describe sends nothing: without a bucket there are no series.
func (Tier) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (c Tier) Collect(ch chan<- prometheus.Metric) {
	if c.Copier == nil {
		return
	}
	send := func(kind prometheus.ValueType, name, help string, value float64) {
		ch <- prometheus.MustNewConstMetric(service.Desc("tier_"+name, help), kind, value)
	}
	s := c.Copier.Stats()
	send(prometheus.GaugeValue, "uncopied_seconds", "Longest time for which the copy of a partition to the bucket has been due without catching up.", s.Uncopied.Seconds())
	send(prometheus.GaugeValue, "bucket_bytes", "Bytes of records in the bucket, of the partitions that this broker leads.", float64(s.All.BucketBytes))
	send(prometheus.CounterValue, "copied_bytes_total", "Bytes of records that this broker has stored in the bucket.", float64(s.All.CopiedBytes))
	send(prometheus.CounterValue, "copy_errors_total", "Failed attempts to copy records to the bucket, or to expire them there.", float64(s.All.Errors))
	r := c.Reader.Stats(c.Image())
	send(prometheus.CounterValue, "read_bytes_total", "Bytes that this broker has read from the bucket for clients.", float64(r.All.Bytes))
	send(prometheus.CounterValue, "read_errors_total", "Failed reads from the bucket, which clients see as KAFKA_STORAGE_ERROR.", float64(r.All.Errors))
	send(prometheus.CounterValue, "damaged_reads_total", "Reads that found an object of the bucket missing or damaged.", float64(r.Damaged))
	send(prometheus.GaugeValue, "cache_bytes", "Memory that is used or reserved for what is read from the bucket.", float64(r.CacheBytes))
	send(prometheus.GaugeValue, "waiting_chunks", "Chunks of records that wait for their turn to be read from the bucket.", float64(r.Waiting))
}

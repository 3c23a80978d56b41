package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/gregor-broker/gregor/replication/tier"
)

// Tier reports what a broker copies to the bucket.
type Tier struct {
	Copier *tier.Copier
}

// Describe sends nothing: without a bucket there are no series.
func (Tier) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (c Tier) Collect(ch chan<- prometheus.Metric) {
	if c.Copier == nil {
		return
	}
	send := func(kind prometheus.ValueType, name, help string, value float64) {
		ch <- prometheus.MustNewConstMetric(gaugeDesc("tier_"+name, help), kind, value)
	}
	s := c.Copier.Stats()
	send(prometheus.GaugeValue, "uncopied_seconds", "Longest time for which the copy of a partition to the bucket has been due without catching up.", s.Uncopied.Seconds())
	send(prometheus.GaugeValue, "bucket_bytes", "Bytes of records in the bucket, of the partitions that this broker leads.", float64(s.All.BucketBytes))
	send(prometheus.CounterValue, "copied_bytes_total", "Bytes of records that this broker has stored in the bucket.", float64(s.All.CopiedBytes))
	send(prometheus.CounterValue, "copy_errors_total", "Failed attempts to copy records to the bucket, or to expire them there.", float64(s.All.Errors))
}

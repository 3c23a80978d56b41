package relay

import (
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/gregor-broker/gregor/storage/remote"
)

// Path says how a response has reached its follower: through the bucket, or directly for one of four reasons.
type Path int

const (
	Bucket Path = iota
	// Small responses are cheaper without the bucket.
	Small
	// Behind means that more records were waiting, or that the leader was short of memory.
	Behind
	// Urgent means that more than producers waited for the response, such as a change of leader.
	Urgent
	// Failed means that the leader or the follower could not use the bucket.
	Failed
)

var pathNames = [...]string{"bucket", "small", "behind", "urgent", "failed"}

type metrics struct {
	bytes     [len(pathNames)]atomic.Int64
	calls     *prometheus.CounterVec
	durations *prometheus.HistogramVec
}

var bytesDesc = prometheus.NewDesc("gregor_bucket_replication_bytes_total",
	"Bytes of topics with bucket.replication.enable that this broker has sent to ISR members in other racks, by the path that they took.", []string{"path"}, nil)

func newMetrics() metrics {
	return metrics{
		calls: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "gregor_bucket_replication_calls_total", Help: "Calls to bucket.replication.url.",
		}, []string{"operation", "outcome"}),
		durations: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "gregor_bucket_replication_call_duration_seconds", Help: "The duration of calls to bucket.replication.url.",
			Buckets: []float64{.025, .05, .1, .15, .25, .5, .75, 1},
		}, []string{"operation"}),
	}
}

// Count counts the records of a response.
func (m *metrics) Count(path Path, bytes int) { m.bytes[path].Add(int64(bytes)) }

func (m *metrics) countCall(op remote.Op, took time.Duration, err error) {
	// Both series exist from the first call on, so that the first failure shows as an increase.
	outcome, failed := m.calls.WithLabelValues(op.String(), "ok"), m.calls.WithLabelValues(op.String(), "failed")
	if err != nil {
		outcome = failed
	}
	outcome.Inc()
	m.durations.WithLabelValues(op.String()).Observe(took.Seconds())
}

// Report describes a broker's use of the bucket since its start.
type Report struct {
	Broker int32 `json:"broker"`
	// Bytes has the name of each path. It is nil if the broker has no bucket and has never been asked for one.
	Bytes map[string]int64 `json:"bytes"`
	// Problem says why the broker does not use the bucket now.
	Problem string `json:"problem,omitempty"`
}

// Report returns the counters and the state.
func (r *Relay) Report() Report {
	report := Report{Broker: r.o.Broker}
	if problem := r.problem.Load(); problem != nil {
		report.Problem = (*problem).Error()
	}
	if r.transfers != nil || r.bytes[Failed].Load() > 0 {
		report.Bytes = map[string]int64{}
		for path, name := range pathNames {
			report.Bytes[name] = r.bytes[path].Load()
		}
	}
	return report
}

// Describe implements prometheus.Collector.
func (r *Relay) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (r *Relay) Collect(ch chan<- prometheus.Metric) {
	for path, bytes := range r.Report().Bytes {
		ch <- prometheus.MustNewConstMetric(bytesDesc, prometheus.CounterValue, float64(bytes), path)
	}
	r.calls.Collect(ch)
	r.durations.Collect(ch)
}

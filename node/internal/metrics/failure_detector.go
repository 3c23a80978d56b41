package metrics

import (
	"strconv"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/gregor-broker/gregor/node/internal/liveness"
)

// FailureDetector shows what this node observes of the others, and what it has declared.
type FailureDetector struct{ Of *liveness.Monitor }

// Describe sends nothing: which series there are depends on the nodes.
func (FailureDetector) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (f FailureDetector) Collect(ch chan<- prometheus.Metric) {
	silences, declared := f.Of.Figures()
	age := gaugeDesc("failure_detector_silence_seconds", "Time since a node last responded to a heartbeat of this node. The controller watches the brokers, and standby controllers watch the controller.", "node")
	limit := gaugeDesc("failure_detector_limit_seconds", "Silence at which a node is declared failed: failure.detector.timeout.ms, or twice the node's longest recent pause.", "node")
	longest := gaugeDesc("failure_detector_longest_silence_seconds", "Longest silence after which a node responded again, since this node began to watch that process.", "node")
	for _, s := range silences {
		node := strconv.Itoa(int(s.Node))
		ch <- prometheus.MustNewConstMetric(age, prometheus.GaugeValue, s.Length.Seconds(), node)
		ch <- prometheus.MustNewConstMetric(limit, prometheus.GaugeValue, s.Limit.Seconds(), node)
		ch <- prometheus.MustNewConstMetric(longest, prometheus.GaugeValue, s.Longest.Seconds(), node)
	}
	total := gaugeDesc("failure_detector_failures_total", "Times that this node declared another node failed. reason is silent or metadata_stalled.", "reason")
	for reason, count := range declared {
		ch <- prometheus.MustNewConstMetric(total, prometheus.CounterValue, float64(count), reason)
	}
	ch <- prometheus.MustNewConstMetric(gaugeDesc("failure_detector_cut_off", "1 while this broker may have been declared failed, and acknowledges only records that its followers confirm."),
		prometheus.GaugeValue, oneIf(f.Of.CutOff()))
}
